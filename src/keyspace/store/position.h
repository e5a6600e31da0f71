/* SPDX-License-Identifier: Apache-2.0 */
/* position: the order in which the fields of a small hash were created. Under the stripe's lock.
 *
 *  (1) A field's position is the highest among its entries that hold something live, so all nodes agree on it.
 *  (2) A new field goes after all that its node knows. The first of a hash has position 0, which is not stored, and so
 *      has one that is added to a hash of ORDERED_FIELDS_MAX or more.
 *  (3) An assignment repeats the position, since it hides the other entries. So does a replica's first increment,
 *      since a peer may receive it before the entry that created the field. */
#ifndef QUIPU_KEYSPACE_STORE_POSITION_H
#define QUIPU_KEYSPACE_STORE_POSITION_H

#include "keyspace/store/collection.h"

#define ORDERED_FIELDS_MAX 128u

static inline bool cell_is_field(const struct cell *c)
{
    return cell_is_member(c) && cell_name_kind(c) == NAME_FIELD;
}

/* Rule (2), after collection_update. */
uint32_t position_of_new_field(struct collection *coll);
/* After an aborted TTL: a hash that seemed to have expired has started its positions again. Restores rule (2), unless
 * the collection exceeds a slice. */
void positions_recount(const struct stripe *s, struct collection *coll);
/* Rule (1) for a field that exists. */
uint32_t position_of_field(const struct stripe *s, const struct cell *field, struct reader_view by);

/* The position that the own entry, the last of the view, carries after the write. */
enum field_write_kind { FIELD_IS_ASSIGNED, FIELD_IS_INCREMENTED };
uint32_t position_after_write(const struct stripe *s, const struct cell *field, struct counter_view view,
                              const struct lifetime *l, enum field_write_kind kind);

#endif
