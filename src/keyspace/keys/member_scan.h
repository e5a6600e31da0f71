/* SPDX-License-Identifier: Apache-2.0 */
/* member_scan: key_member_scan for a reader that visits many members without writing or releasing the lock. It searches
 * the collection's list once for each batch instead of each member. Private to the keyspace. */
#ifndef QUIPU_KEYSPACE_KEYS_MEMBER_SCAN_H
#define QUIPU_KEYSPACE_KEYS_MEMBER_SCAN_H

#include "keyspace/keys/open_key.h"
#include "keyspace/store/cell_prefetch.h"

#define MEMBER_SCAN_BATCH 64u

struct member_scan {
    const struct open_key *o;
    const struct cell_set *members; /* NULL: there are no batches */
    enum key_type type;
    uint32_t at, count;
    uint32_t cells[MEMBER_SCAN_BATCH];
};

/* It is fast for the members of this type, but returns all. */
static inline void member_scan_init(struct member_scan *scan, const struct open_key *o, enum key_type type)
{
    const struct collection *coll = key_collection(o);
    scan->o = o;
    scan->members = coll && !coll->is_ungrouped ? &coll->members : NULL;
    scan->type = type;
    scan->at = scan->count = 0;
}

/* As key_member_scan. Nothing else may change *cursor during the scan. */
static inline bool member_scan_next(struct member_scan *scan, uint32_t *cursor, struct key_member *ret_member)
{
    const struct stripe *s = scan->o->s;
    if (scan->at == scan->count && scan->members) {
        scan->at = 0;
        scan->count = cell_set_copy_visible(scan->members, *cursor, MEMBER_SCAN_BATCH, scan->cells);
    }
    if (scan->at == scan->count) return key_member_scan(scan->o, cursor, ret_member);
    const uint32_t number = scan->cells[scan->at++];
    const struct cell *c = stripe_cell(s, number);
    if (scan->at < scan->count) cell_prefetch_heap(s, stripe_cell(s, scan->cells[scan->at]));
    if (cell_generation(c).kind == HOLDS_NOTHING || cell_name_kind(c) != key_types[scan->type].member_kind)
        return key_member_scan(scan->o, cursor, ret_member); /* it returns this member, and hides a deleted one */
    *cursor = number;
    *ret_member = (struct key_member){ .type = scan->type, .name = cell_stored_bytes(c), .cell = number };
    return true;
}

#endif
