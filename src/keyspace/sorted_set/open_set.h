/* SPDX-License-Identifier: Apache-2.0 */
/* open_set: what the operations on an open sorted set share. Private to the keyspace. */
#ifndef QUIPU_KEYSPACE_SORTED_SET_OPEN_SET_H
#define QUIPU_KEYSPACE_SORTED_SET_OPEN_SET_H

#include "keyspace/keys/open_key.h"
#include "keyspace/sorted_set/score_index.h"
#include "keyspace/sorted_set/sorted_set.h"

MUST_USE static inline enum err sorted_set_assign(struct open_key *o, struct key_member *m, enum assign_kind kind,
                                                  double score)
{
    struct score_text room;
    return key_member_assign(o, m, &(struct assign_request){ .kind = kind, .value = value_of_score(score, &room) });
}

/* Sets member->exists, and raises *commit. The score of a missing member is 0. */
struct key_member sorted_set_look_up(const struct open_key *o, struct member_value *member, uint64_t *commit,
                                     double *ret_score);
/* Applies a CHANGE_SET or CHANGE_ADD whose conditions hold, or clears member->is_written if its direction forbids it.
 * An increment that score_to_decimal rejects, or of such a score, assigns the sum. */
MUST_USE enum err sorted_set_write_score(struct open_key *o, struct key_member *m, const struct member_write *write,
                                         double old, struct member_value *member, uint64_t *commit);

/* The members in a range, or NULL if there are none. It keeps the lock, so it always defers. Raises *commit. */
MUST_USE enum err sorted_set_snapshot(struct open_key *o, const struct sorted_range *range, uint64_t *commit,
                                      struct range_snapshot **ret_snapshot);

#endif
