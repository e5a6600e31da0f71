/* SPDX-License-Identifier: Apache-2.0 */
/* cell_tombstone: whether a cell in use holds only deleted or expired data. Call under the stripe's lock. */
#ifndef QUIPU_KEYSPACE_STORE_CELL_TOMBSTONE_H
#define QUIPU_KEYSPACE_STORE_CELL_TOMBSTONE_H

#include "keyspace/store/collection.h"

static inline bool cell_is_tombstone(const struct stripe *s, const struct cell *c)
{
    if (!cell_is_in_collection(c)) return !cell_exists(c);
    const struct collection *coll = collection_of(s, c);
    return cell_is_member(c) ? collection_group(coll, c).state >= GROUP_ENDED : coll->length == 0;
}

#endif
