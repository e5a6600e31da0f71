/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/ops/tombstones.h"

#include "keyspace/store/cell_tombstone.h"
#include "keyspace/store/runs.h"

#define SAMPLE_STRIDE UINT64_C(2654435761) /* a prime: visits cells without following a pattern in their use */

static void sample_stripe(const struct stripe *s, struct tombstones *sample)
{
    for (uint32_t i = 0; i < SLICE_ITEMS && i < s->cells.used; i++) {
        const uint32_t number = 1 + (uint32_t)(i * SAMPLE_STRIDE % s->cells.used);
        const struct cell *c = stripe_cell(s, number);
        if (cell_is_free(c) || !cell_is_tombstone(s, c)) continue;
        sample->count++;
        sample->bytes += stripe_counter_bytes(s, number);
    }
}

struct tombstones keyspace_tombstones(const struct keyspace *k)
{
    struct tombstones sample = { 0 };
    uint64_t count = 0;
    for (struct stripe *s = k->stripes; s < k->stripes + k->count; s++) {
        spinlock_take(&s->lock);
        const uint64_t packed = stripe_runs(s) ? stripe_runs(s)->packed_count : 0;
        const uint64_t here =
            s->cells.used + packed - stripe_gc_queue(k, s)->free_count - s->existing - stripe_index(k, s)->live_heads;
        if (here > 0) sample_stripe(s, &sample);
        spinlock_give(&s->lock);
        count += here;
    }
    const uint64_t each = sample.count > 0 ? sample.bytes / sample.count : sizeof(struct cell);
    return (struct tombstones){ count, count * each };
}
