/* SPDX-License-Identifier: Apache-2.0 */
/* score_index: the order of a sorted set's members. It is derived from their cells, and is never stored or replicated.
 * Private to the keyspace; call under the stripe's lock.
 *
 *  (1) It holds exactly the members that exist, with their scores, unless the collection is marked `is_unranked`.
 *  (2) The mark is set when a generation ends or returns, or an allocation fails. score_index_repair clears it.
 *  (3) Even then, it holds no cell that holds nothing, so all its names can be read. */
#ifndef QUIPU_KEYSPACE_SORTED_SET_SCORE_INDEX_H
#define QUIPU_KEYSPACE_SORTED_SET_SCORE_INDEX_H

#include "keyspace/keys/open_key.h"
#include "keyspace/store/order_tree.h"

/* Its items are scores and cell numbers. */
const struct order_tree *score_index_tree(const struct stripe *s, const struct collection *coll);
/* The memo of sorted_set.h. NULL if there is none, or no memory for it. */
void *score_index_memo(struct stripe *s, const struct collection *coll, bool creates);
/* For searching that tree. */
struct order_key score_index_key(const struct stripe *s, enum order_by by, double score, struct bytes name);
/* False if the member does not exist. Raises *commit to cover that result. */
bool member_score(struct stripe *s, uint32_t number, struct reader_view by, double *ret_score, uint64_t *commit);
/* The hook of key_type.h: makes the value one that reads as the member's score. */
void member_refine_value(const struct open_key *o, const struct key_member *m, struct value *value,
                         struct decimal_text *room);

/* Looks at up to members_max members. ERR_OK: (1) holds. ERR_PARTIAL: call again. ERR_NOMEM. */
MUST_USE enum err score_index_repair(struct stripe *s, struct collection *coll, struct reader_view by,
                                     uint32_t members_max);

extern const struct derived_index score_index_hooks;

#endif
