/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/copy.h"

#include "base/alloc.h"
#include "keyspace/meter/open_meter.h"
#include "keyspace/meter/recent_ids.h"
#include "keyspace/meter/record.h"
#include "keyspace/receipts/duplicates.h"

#define STEP_WORK 32768

static enum err copy_recent_ids(void **state, const struct open_key *from, struct open_key *to, uint32_t cursor)
{
    struct id_selection selection = { .after_address = cursor, .deferred_ms = UINT64_MAX };
    struct id_write w = { .epoch = NO_EPOCH };
    if (!*state) *state = mem_alloc_zero(1, sizeof(struct id_transfer));
    struct id_transfer *t = *state;
    if (!t) return ERR_NOMEM;
    t->left = UINT32_MAX;
    const enum err err = id_transfer_step(t, from, &selection, to, &w, STEP_WORK);
    if (err != ERR_OK) return err;
    recent_ids_read_pending(from, &selection, &t->batch);
    return id_transfer_step(t, from, &selection, to, &w, INT64_MAX);
}

static void free_transfer(void *state)
{
    id_transfer_release(state);
    mem_free(state);
}

static enum err copy_block(const struct open_key *from, const struct key_member *m, struct open_key *to)
{
    struct id_block block;
    struct id_write w = { .epoch = NO_EPOCH };
    struct buffer events = { 0 };
    if (!id_block_decode(m, &block)) return ERR_NOT_FOUND;
    id_block_read(from, m, &events);
    enum err err = buffer_end(&events);
    if (err == ERR_OK) err = id_block_merge(to, &w, block, (void *)events.ptr, events.len / sizeof(struct event_hash));
    buffer_release(&events);
    return err;
}

const struct metadata_hooks meter_id_hooks = { ANCHOR_NAME, recent_ids_count, copy_recent_ids, free_transfer,
                                               copy_block };

static bool adds_up(const struct open_key *o, const struct meter_times *floors)
{
    struct key_member m;
    struct bucket b;
    uint128 difference = 0;
    uint64_t commit = 0;
    bool exists;
    for (uint32_t cursor = 0; meter_next(o, &cursor, &m, &b);)
        difference += bucket_imbalance(floors, b, meter_amount(o, &m, &exists, &commit));
    return difference == 0;
}

enum err meter_may_copy(const struct open_key *o)
{
    const struct meter_times floors = meter_floors(o);
    return adds_up(o, &floors) && !meter_has_duplicates(o, &meter_witness_hooks, 0, METER_TIME_MAX) ? ERR_OK
                                                                                                    : ERR_STALE;
}
