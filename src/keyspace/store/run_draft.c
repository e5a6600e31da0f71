/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/run_draft.h"

#include "base/alloc.h"
#include "base/force.h"

#define LATE_EVENTS_MS (3 * MINUTE_MS) /* clients that send events in batches still write to such buckets */

void run_draft_release(struct run_draft *d)
{
    mem_free(d->rows);
}

bool run_draft_add(struct run_draft *d, const struct replicas *replicas, struct packed_place place,
                   struct counter_view view, uint32_t packed_count)
{
    if (mem_reserve(&d->rows, &d->cap, greater(d->count + view.count, RUN_SLOTS), sizeof *d->rows) != ERR_OK) {
        mem_tolerate_failure();
        return false;
    }
    struct bit_row *rows = d->rows + d->count;
    if (!packed_rows_write(replicas, place, view, rows)) return false;
    if (packed_count > 0) memmove(rows, rows + packed_count, (view.count - packed_count) * sizeof *rows);
    d->count += view.count - packed_count;
    d->slots |= UINT64_C(1) << place.slot;
    return true;
}

/* A counting sort by slot, of the rows that are still packed and then the new ones. NULL without memory. */
static struct bit_row *merge_rows(const struct run_draft *d, uint32_t *ret_count)
{
    const uint64_t packed = run_at(d->runs, d->run)->packed;
    const struct bit_table *t = packed != 0 ? packed_table(d->runs, d->run) : &(struct bit_table){ .rows = 0 };
    uint32_t starts[RUN_SLOTS + 1] = { 0 };
    for (uint32_t row = 0; row < t->rows; row++) {
        const uint32_t slot = packed_table_slot(t, row);
        starts[slot + 1] += (uint32_t)(packed >> slot & 1);
    }
    for (uint32_t row = 0; row < d->count; row++) starts[packed_row_slot(&d->rows[row]) + 1]++;
    for (uint32_t slot = 0; slot < RUN_SLOTS; slot++) starts[slot + 1] += starts[slot];
    struct bit_row *rows = mem_alloc(starts[RUN_SLOTS] * sizeof *rows);
    if (!rows) return NULL;
    for (uint32_t row = 0; row < t->rows; row++) {
        const uint32_t slot = packed_table_slot(t, row);
        if (packed >> slot & 1) bit_table_read(t, row, &rows[starts[slot]++]);
    }
    for (uint32_t row = 0; row < d->count; row++) rows[starts[packed_row_slot(&d->rows[row])]++] = d->rows[row];
    *ret_count = starts[RUN_SLOTS];
    return rows;
}

enum err run_draft_install(struct run_draft *d)
{
    REQUIRE(d->count > 0);
    uint8_t *table;
    uint32_t count, table_len;
    struct bit_row *rows = merge_rows(d, &count);
    const enum err err = rows ? bit_table_encode(rows, count, &table, &table_len) : ERR_NOMEM;
    mem_free(rows);
    if (err == ERR_OK) run_set_table(d->runs, d->run, run_at(d->runs, d->run)->packed | d->slots, table, table_len);
    return err;
}

uint64_t run_closed_slots(const struct stripe *s, const struct bucket_run *run)
{
    const struct keyspace *k = s->keyspace;
    const struct bucket first = run_bucket(run, 0);
    /* The clock is not set before recovery has ended. */
    const uint64_t now_ms = greater(view_ms(keyspace_view(k, s)), k->has_recovered ? 0 : k->recovered_ms);
    const uint64_t open = (now_ms - lesser(now_ms, LATE_EVENTS_MS)) / resolution_ms(first.resolution);
    if (open >= (uint64_t)first.number + RUN_SLOTS || FORCE(PACK)) return UINT64_MAX;
    return open > first.number ? (UINT64_C(1) << (open - first.number)) - 1 : 0;
}
