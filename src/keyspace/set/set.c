/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/set/set.h"

#include "keyspace/change.h"
#include "keyspace/keys/admission.h"

static struct key_member look_up(const struct open_key *o, struct member_value *member, uint64_t *commit)
{
    struct key_member m = { .type = KEY_SET };
    struct read_result reading;
    if (member->name.len <= NAME_BYTES_MAX) m = key_member_find(o, KEY_SET, member->name);
    key_member_read(o, &m, &reading);
    member->exists = reading.exists;
    if (reading.commit > *commit) *commit = reading.commit;
    return m;
}

enum err keyspace_set_contains(struct keyspace *k, const struct key_ref *key, struct member_value *members,
                               uint32_t count, struct read_result *ret_set)
{
    const struct open_key o = key_lock(k, key);
    const enum err err = key_read_as(&o, KEY_SET, ret_set);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) (void)look_up(&o, &members[i], &ret_set->commit);
    key_unlock(&o);
    return err;
}

static struct planned_write plan_member(const void *write, const void *members, uint32_t index)
{
    return (struct planned_write){ KEY_SET, ((const struct member_value *)members)[index].name,
                                   .creates = ((const struct set_write *)write)->kind == SET_ADD };
}

static enum err admit(const struct open_key *o, const struct set_write *write, const struct member_value *members,
                      uint32_t count)
{
    for (uint32_t i = 0; i < count && write->kind == SET_ADD; i++) {
        if (members[i].name.len > NAME_BYTES_MAX) return ERR_TOO_LONG;
    }
    return key_admit_members(o, &(struct member_writes){ members, count, plan_member, write });
}

static enum err write_member(struct open_key *o, const struct set_write *write, struct member_value *member,
                             uint64_t *commit)
{
    struct key_member m = look_up(o, member, commit);
    if (write->kind == SET_REMOVE) return member->exists ? key_member_delete(o, &m) : ERR_OK;
    struct read_result added = { 0 };
    const enum err err = key_member_add(o, &m, 0, &added);
    if (added.commit > *commit) *commit = added.commit;
    return err;
}

enum err keyspace_set_write(struct keyspace *k, const struct key_ref *key, const struct set_write *write,
                            struct member_value *members, uint32_t count, struct read_result *ret_set)
{
    struct open_key o = key_lock(k, key);
    enum err err = key_read_as(&o, KEY_SET, ret_set);
    const bool adds = write->kind == SET_ADD && count > 0;
    const bool sets_ttl = adds && write->ttl_ms > 0 && !(write->keeps_ttl && ret_set->expires_ms > 0);
    uint64_t commit = ret_set->commit;
    if (err == ERR_OK) err = keyspace_may_write(k);
    if (err == ERR_OK && sets_ttl && keyspace_ttls_refused(k) && !keyspace_in_section()) err = ERR_SKEWED;
    if (err == ERR_OK) err = admit(&o, write, members, count);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) err = write_member(&o, write, &members[i], &commit);
    if (err == ERR_OK && sets_ttl) err = key_set_ttl(&o, (struct ttl_request){ TTL_AFTER, write->ttl_ms });
    key_read(&o, ret_set);
    if (commit > ret_set->commit) ret_set->commit = commit;
    key_unlock(&o);
    return err;
}

static enum err read_sets(const struct key_pair *pair, uint64_t *commit)
{
    struct read_result from, to = { 0 };
    enum err err = key_read_as(&pair->from, KEY_SET, &from);
    if (err == ERR_OK && from.exists) err = key_read_as(&pair->to, KEY_SET, &to);
    if (from.commit > *commit) *commit = from.commit;
    if (to.commit > *commit) *commit = to.commit;
    return err;
}

enum err keyspace_set_move(struct keyspace *k, const struct key_ref *from, const struct key_ref *to,
                           struct member_value *member, uint64_t *ret_commit)
{
    struct key_pair pair = pair_lock(k, from, to);
    *ret_commit = 0;
    enum err err = read_sets(&pair, ret_commit);
    if (err == ERR_OK) err = keyspace_may_write(k);
    if (err == ERR_OK) (void)look_up(&pair.from, member, ret_commit);
    if (err == ERR_OK && member->exists && !(from->db == to->db && bytes_equal(from->name, to->name))) {
        struct member_value added = { .name = member->name };
        const struct set_write add = { .kind = SET_ADD };
        err = admit(&pair.to, &add, &added, 1);
        if (err == ERR_OK) err = write_member(&pair.to, &add, &added, ret_commit);
        if (err == ERR_OK)
            err = write_member(&pair.from, &(struct set_write){ .kind = SET_REMOVE }, member, ret_commit);
        if (err == ERR_OK) err = read_sets(&pair, ret_commit);
    }
    pair_unlock(&pair);
    return err;
}
