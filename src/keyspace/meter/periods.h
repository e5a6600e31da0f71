/* SPDX-License-Identifier: Apache-2.0 */
/* periods: compares a meter's hours with their minutes, or its days with their hours. Private to the keyspace. */
#ifndef QUIPU_KEYSPACE_METER_PERIODS_H
#define QUIPU_KEYSPACE_METER_PERIODS_H

#include "keyspace/meter/open_meter.h"

/* The version vector of this node before a poll of all members. After the poll it has every write that accompanied
 * those entries. */
struct settled_seqs {
    const uint64_t *seqs;
    uint32_t count;
};

struct period {
    decimal stored, finer; /* its own bucket, and the sum of the finer ones */
    struct bucket bucket;
    bool has_finer, has_deleted_finer;
    bool is_settled;      /* all entries of these buckets are within settled_seqs */
    bool is_being_filled; /* one was assigned a moment ago, so an import or a copy may be under way */
};

/* One period, an hour or a day, found by the names of its buckets. */
struct period period_read(const struct open_key *o, struct bucket bucket, struct settled_seqs settled);
/* Examines one member's entries, which may clear is_settled and set is_being_filled. */
void period_examine(struct period *p, const struct open_key *o, uint32_t cell, struct settled_seqs settled);

/* Whether its finer buckets have been freed under a floor that this node has not received. */
static inline bool period_lacks_floor(const struct period *p, uint64_t now_ms)
{
    return p->stored != p->finer && p->has_deleted_finer && bucket_end_ms(p->bucket) <= now_ms;
}

#endif
