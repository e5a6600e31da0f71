/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/periods.h"

#define FILLING_MS (10 * MINUTE_MS)

static bool is_recent(const struct assignment *a, uint64_t now_ms)
{
    const uint64_t written_ms = (a->created > 0 ? a->created : a->timestamp.time) / 1000;
    return a->has_value && written_ms + FILLING_MS > now_ms && written_ms < now_ms + FILLING_MS;
}

void period_examine(struct period *p, const struct open_key *o, uint32_t cell, struct settled_seqs settled)
{
    struct counter_room room;
    const struct counter_view view = stripe_view(o->s, cell, &room);
    p->is_settled &= !stripe_is_pending(o->s, cell);
    for (const struct replica_entry *re = view.entries; re < view.entries + view.count; re++) {
        p->is_settled &= re->replica < settled.count && re->entry.seq <= settled.seqs[re->replica];
        p->is_being_filled |= re->entry.extras && is_recent(&re->entry.extras->assigned, view_ms(o->by));
    }
}

static void add_bucket(struct period *p, const struct open_key *o, struct bucket b, struct settled_seqs settled)
{
    struct bucket_name room;
    const struct key_member m = meter_find(o, b, &room);
    if (m.cell == 0) return;
    period_examine(p, o, m.cell, settled);
    uint64_t commit = 0;
    bool exists;
    const bool is_finer = b.resolution != p->bucket.resolution;
    *(is_finer ? &p->finer : &p->stored) += meter_amount(o, &m, &exists, &commit);
    p->has_finer |= is_finer && exists;
    p->has_deleted_finer |= is_finer && !stripe_holds(o->s, m.cell);
}

struct period period_read(const struct open_key *o, struct bucket bucket, struct settled_seqs settled)
{
    REQUIRE(bucket.resolution > RESOLUTION_MINUTE);
    struct period p = { .bucket = bucket, .is_settled = true };
    add_bucket(&p, o, bucket, settled);
    struct bucket finer = bucket_at(bucket.resolution - 1, bucket_start_ms(bucket));
    for (; bucket_start_ms(finer) < bucket_end_ms(bucket); finer.number++) add_bucket(&p, o, finer, settled);
    return p;
}
