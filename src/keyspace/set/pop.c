/* SPDX-License-Identifier: Apache-2.0 */
/* Removing random members of a set. It takes a sample and removes those members. If another client has removed some of
 * them in between, it takes a further sample, so no two clients of this node get the same member. */
#include "base/alloc.h"
#include "keyspace/keys/admission.h"
#include "keyspace/keys/sample.h"
#include "keyspace/set/set.h"

struct pop {
    struct keyspace *k;
    struct key_ref key;
    struct random *random;
    uint32_t wanted;
    struct member_page *popped;
    enum { POP_SAMPLING, POP_REMOVING } phase;
    struct member_sample sample;
    struct member_page chosen;
    uint8_t name[];
};

static void begin_sample(struct pop *p)
{
    p->phase = POP_SAMPLING;
    p->sample = (struct member_sample){ KEY_SET, p->wanted - p->popped->count, .random = p->random };
}

static enum err remove_member(struct pop *p, struct open_key *o, struct bytes name, uint64_t *commit)
{
    struct read_result reading;
    struct key_member m = key_member_look_up(o, KEY_SET, name, commit, &reading);
    if (!reading.exists) return ERR_OK;
    member_page_add(p->popped, o, &m, &reading);
    return p->popped->bytes.failed ? ERR_NOMEM : key_member_delete(o, &m);
}

static enum err remove_chosen(struct pop *p, uint32_t members_max, uint64_t *commit)
{
    struct open_key o = key_lock(p->k, &p->key);
    enum err err = ERR_OK;
    for (struct member_value member; err == ERR_OK && members_max > 0 && member_page_next(&p->chosen, &member);
         members_max--)
        err = remove_member(p, &o, member.name, commit);
    struct read_result set;
    key_read(&o, &set);
    key_unlock(&o);
    if (set.commit > *commit) *commit = set.commit;
    if (err != ERR_OK || p->popped->count == p->wanted || !set.exists || set.type != KEY_SET) return err;
    if (p->chosen.read == p->chosen.bytes.len) begin_sample(p);
    return ERR_PARTIAL;
}

static enum err pop_step(void *state, uint32_t members_max, uint64_t *commit)
{
    struct pop *p = state;
    if (p->phase == POP_SAMPLING) {
        struct read_result set;
        enum err err = keyspace_sample_members(p->k, &p->key, &p->sample, &p->chosen, &set);
        if (set.commit > *commit) *commit = set.commit;
        if (err == ERR_WRONG_TYPE) return ERR_OK; /* another client has replaced the set */
        if (err == ERR_OK) err = key_admit_pop(p->k, &p->popped->bytes, p->chosen.count, p->chosen.bytes.len);
        if (err != ERR_OK) return err;
        p->phase = POP_REMOVING;
    }
    return remove_chosen(p, members_max, commit);
}

static void pop_free(void *state)
{
    struct pop *p = state;
    buffer_release(&p->chosen.bytes);
    mem_free(p);
}

enum err keyspace_set_pop(struct keyspace *k, const struct key_ref *key, const struct set_pop *pop,
                          uint64_t *ret_commit, struct key_job **ret_job)
{
    static const struct job_work work = { pop_step, pop_free, NULL };
    struct read_result set;
    const struct open_key o = key_lock(k, key);
    enum err err = key_read_as(&o, KEY_SET, &set);
    const uint64_t count = set.exists ? lesser(pop->count, (uint64_t)set.value) : 0;
    if (err == ERR_OK) err = keyspace_may_write(k);
    if (err == ERR_OK && count > 0) err = key_admit_removal(&o, count);
    key_unlock(&o);
    *ret_commit = set.commit;
    *ret_job = NULL;
    if (err != ERR_OK || count == 0) return err;
    struct pop *p = mem_alloc(sizeof *p + key->name.len);
    if (!p) return ERR_NOMEM;
    const uint32_t wanted = pop->count < UINT32_MAX ? (uint32_t)pop->count : UINT32_MAX;
    *p = (struct pop){ k, *key, pop->random, wanted, pop->popped, .chosen.omits_values = true };
    p->key.name.ptr = memcpy(p->name, key->name.ptr, key->name.len);
    p->popped->omits_values = true;
    begin_sample(p);
    err = pop_step(p, KEY_ATOMIC_MEMBERS_MAX, ret_commit);
    if (err == ERR_PARTIAL) *ret_job = key_job_new(k, &p->key, &work, p);
    if (*ret_job) return ERR_OK;
    pop_free(p);
    return err == ERR_PARTIAL ? ERR_NOMEM : err;
}
