/* SPDX-License-Identifier: Apache-2.0 */
/* Reading and writing single members of a sorted set. */
#include "keyspace/keys/admission.h"
#include "keyspace/sorted_set/open_set.h"

/* Sets member->exists. */
static struct key_member read_member(const struct open_key *o, struct scored_member *member, double *ret_score,
                                     uint64_t *commit)
{
    const struct key_member m = key_member_find(o, KEY_SORTED_SET, member->name);
    *ret_score = 0;
    member->exists = m.cell > 0 && member_score(o->s, m.cell, o->by, ret_score, commit);
    return m;
}

enum err keyspace_scores_get(struct keyspace *k, const struct key_ref *key, struct scored_member *members,
                             uint32_t count, struct read_result *ret_set)
{
    const struct open_key o = key_lock(k, key);
    const enum err err = key_read_as(&o, KEY_SORTED_SET, ret_set);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++)
        (void)read_member(&o, &members[i], &members[i].score, &ret_set->commit);
    key_unlock(&o);
    return err;
}

static struct planned_write plan_member(const void *context, const void *members, uint32_t index)
{
    const struct score_write *write = context;
    return (struct planned_write){ KEY_SORTED_SET, ((const struct scored_member *)members)[index].name,
                                   .creates = write->kind != CHANGE_DELETE && !(write->conditions & IF_PRESENT) };
}

static enum err admit_write(const struct open_key *o, const struct score_write *write, bool sets_ttl,
                            struct scored_member *members, uint32_t count)
{
    const enum err err = keyspace_may_write(o->k);
    if (err != ERR_OK) return err;
    if (sets_ttl && keyspace_ttls_refused(o->k) && !keyspace_in_section()) return ERR_SKEWED;
    return key_admit_members(o, &(struct member_writes){ members, count, plan_member, write });
}

/* Replaces *score, which is the increment, with the sum. */
static enum err add_score(struct open_key *o, struct key_member *m, double old, double *score, uint64_t *commit)
{
    decimal delta;
    if (!score_to_decimal(*score, &delta) || !score_takes_increments(old)) {
        *score += old;
        return sorted_set_assign(o, m, ASSIGN_KEEPING_TTL, *score);
    }
    struct read_result reading;
    const enum err err = key_member_add_decimal(o, m, delta, &reading);
    if (err == ERR_OK) (void)member_score(o->s, m->cell, o->by, score, commit);
    return err;
}

static enum err write_member(struct open_key *o, const struct score_write *write, struct scored_member *member,
                             uint64_t *commit)
{
    double old;
    struct key_member m = read_member(o, member, &old, commit);
    member->is_written = member->is_changed = false;
    if (write->conditions & (member->exists ? IF_ABSENT : IF_PRESENT)) return ERR_OK;
    if (write->kind == CHANGE_DELETE) {
        member->is_written = member->is_changed = member->exists;
        return member->exists ? key_member_delete(o, &m) : ERR_OK;
    }
    const double wanted = write->kind == CHANGE_ADD ? old + member->score : member->score;
    if (__builtin_isnan(wanted)) return ERR_NOT_NUMBER;
    if (member->exists && write->direction == SCORE_ONLY_UP && wanted <= old) return ERR_OK;
    if (member->exists && write->direction == SCORE_ONLY_DOWN && wanted >= old) return ERR_OK;
    member->is_written = true;
    member->is_changed = !member->exists || wanted != old;
    if (write->kind == CHANGE_ADD) return add_score(o, &m, old, &member->score, commit);
    /* An unchanged score is written too, so that the member survives a concurrent removal. */
    return sorted_set_assign(o, &m, write->conditions & IF_ABSENT ? ASSIGN_IF_ABSENT : ASSIGN_KEEPING_TTL, wanted);
}

enum err keyspace_scores_write(struct keyspace *k, const struct key_ref *key, const struct score_write *write,
                               struct scored_member *members, uint32_t count, struct read_result *ret_set)
{
    struct open_key o = key_lock(k, key);
    enum err err = key_read_as(&o, KEY_SORTED_SET, ret_set);
    const bool sets_ttl = write->ttl_ms > 0 && !(write->keeps_ttl && ret_set->expires_ms > 0);
    uint64_t commit = ret_set->commit;
    bool has_written = false;
    if (err == ERR_OK) err = admit_write(&o, write, sets_ttl, members, count);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) {
        err = write_member(&o, write, &members[i], &commit);
        has_written |= members[i].is_written;
    }
    key_read(&o, ret_set);
    if (err == ERR_OK && sets_ttl && has_written && ret_set->exists) {
        err = key_set_ttl(&o, (struct ttl_request){ TTL_AFTER, write->ttl_ms });
        key_read(&o, ret_set);
    }
    if (commit > ret_set->commit) ret_set->commit = commit;
    key_unlock(&o);
    return err;
}
