/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/id_copy.h"

#include "base/alloc.h"
#include "keyspace/meter/recent_ids.h"

#define STEP_WORK 32768

static enum err copy_recent_ids(void **state, const struct open_key *from, struct open_key *to, uint32_t after_cell)
{
    struct id_selection selection = { .after_cell = after_cell, .deferred_ms = UINT64_MAX };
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
    buffer_release(&((struct id_transfer *)state)->batch);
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
