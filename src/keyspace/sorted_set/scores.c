/* SPDX-License-Identifier: Apache-2.0 */
/* Reading and writing single members of a sorted set. */
#include "keyspace/sorted_set/open_set.h"

struct key_member sorted_set_look_up(const struct open_key *o, struct member_value *member, uint64_t *commit,
                                     double *ret_score)
{
    const struct key_member m = key_member_find(o, KEY_SORTED_SET, member->name);
    *ret_score = 0;
    member->exists = m.cell > 0 && member_score(o->s, m.cell, o->by, ret_score, commit);
    return m;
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

enum err sorted_set_write_score(struct open_key *o, struct key_member *m, const struct member_write *write, double old,
                                struct member_value *member, uint64_t *commit)
{
    const double wanted = write->kind == CHANGE_ADD ? old + member->score : member->score;
    if (__builtin_isnan(wanted)) return ERR_NOT_NUMBER;
    if (member->exists && write->direction != SCORE_ANY_WAY)
        member->is_written = write->direction == SCORE_ONLY_UP ? wanted > old : wanted < old;
    if (!member->is_written) return ERR_OK;
    member->has_new_score = !member->exists || wanted != old;
    if (write->kind == CHANGE_ADD) return add_score(o, m, old, &member->score, commit);
    /* An unchanged score is written too, so that the member survives a concurrent removal. */
    return sorted_set_assign(o, m, write->conditions & IF_ABSENT ? ASSIGN_IF_ABSENT : ASSIGN_KEEPING_TTL, wanted);
}
