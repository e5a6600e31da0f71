/* SPDX-License-Identifier: Apache-2.0 */
/* The visitor runs under a shard's lock, where the sink must not be called. So each replica has an open block, and
 * finished blocks are queued until the end of the step. */
#include "keyspace/ops/snapshot_blocks.h"

#include "base/alloc.h"
#include "crdt/block.h"
#include "crdt/replicas.h"

#define STRIDE_CELLS 32u
#define STEP_BYTES_GOAL (1u << 20) /* with large values, a step ends early */

struct slot {
    struct buffer block;
    struct block_writer writer; /* in use unless the block is empty */
};

struct finished_block {
    uint32_t replica;
    struct buffer bytes;
};

struct snapshot_blocks {
    struct keyspace *keyspace;
    const struct replicas *replicas;
    uint32_t block_bytes;
    bool has_failed; /* an allocation failed during a visit */
    bool is_done;
    struct walk walk;
    struct slot **slots; /* by replica; NULL until it has an entry */
    uint32_t slots_count;
    struct finished_block *finished;
    uint32_t finished_count, finished_cap;
    size_t finished_bytes;
};

static enum err slots_grow(struct snapshot_blocks *c, uint32_t count)
{
    if (count <= c->slots_count) return ERR_OK;
    uint32_t grown_count = 2 * c->slots_count > count ? 2 * c->slots_count : count;
    struct slot **grown = mem_resize(c->slots, grown_count * sizeof *grown);
    if (!grown) return ERR_NOMEM;
    for (uint32_t i = c->slots_count; i < grown_count; i++) grown[i] = NULL;
    c->slots = grown;
    c->slots_count = grown_count;
    return ERR_OK;
}

enum err snapshot_blocks_new(struct keyspace *keyspace, const struct replicas *replicas, uint32_t block_bytes,
                             struct snapshot_blocks **ret_builder)
{
    struct snapshot_blocks *c = mem_alloc_zero(1, sizeof *c);
    if (!c) return ERR_NOMEM;
    c->keyspace = keyspace;
    c->replicas = replicas;
    c->block_bytes = block_bytes;
    *ret_builder = c;
    return ERR_OK;
}

void snapshot_blocks_free(struct snapshot_blocks *c)
{
    if (!c) return;
    for (uint32_t i = 0; i < c->slots_count; i++) {
        if (c->slots[i]) buffer_release(&c->slots[i]->block);
        mem_free(c->slots[i]);
    }
    for (uint32_t i = 0; i < c->finished_count; i++) buffer_release(&c->finished[i].bytes);
    mem_free(c->slots);
    mem_free(c->finished);
    mem_free(c);
}

/* Ends the replica's block and queues it. */
static enum err slot_finish(struct snapshot_blocks *c, uint32_t replica)
{
    struct slot *slot = c->slots[replica];
    block_end(&slot->writer, slot->writer.seq_max);
    enum err err = buffer_end(&slot->block);
    if (err != ERR_OK) return err;
    if (c->finished_count == c->finished_cap) {
        uint32_t cap = c->finished_cap > 0 ? 2 * c->finished_cap : 8;
        struct finished_block *grown = mem_resize(c->finished, cap * sizeof *grown);
        if (!grown) return ERR_NOMEM;
        c->finished = grown;
        c->finished_cap = cap;
    }
    c->finished[c->finished_count++] = (struct finished_block){ replica, slot->block };
    c->finished_bytes += slot->block.len;
    slot->block = (struct buffer){ 0 };
    return ERR_OK;
}

static enum err collect(struct snapshot_blocks *c, const struct visit *visit, const struct replica_entry *re)
{
    struct entry images[BEFORE_IMAGES_MAX];
    uint32_t image_count = visit_before_images(visit, re, images);
    if (slots_grow(c, re->replica + 1) != ERR_OK) return ERR_NOMEM;
    if (!c->slots[re->replica]) c->slots[re->replica] = mem_alloc_zero(1, sizeof **c->slots);
    struct slot *slot = c->slots[re->replica];
    if (!slot) return ERR_NOMEM;
    if (slot->block.len == 0) {
        const struct block_header header = { .kind = BLOCK_SNAPSHOT,
                                             .replica = *replicas_id(c->replicas, re->replica) };
        block_begin(&slot->writer, &slot->block, &header);
    }
    block_put_with_images(&slot->writer, c->replicas, visit->name, &re->entry, images, image_count);
    return slot->block.len >= c->block_bytes ? slot_finish(c, re->replica) : buffer_end(&slot->block);
}

static void visit_entries(void *context, const struct visit *visit)
{
    struct snapshot_blocks *c = context;
    for (uint32_t i = 0; i < visit->count && !c->has_failed; i++) {
        c->has_failed = collect(c, visit, &visit->entries[i]) != ERR_OK;
    }
}

static enum err deliver_blocks(struct snapshot_blocks *c, snapshot_blocks_sink *sink, void *context)
{
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < c->finished_count; i++) {
        struct finished_block *finished = &c->finished[i];
        if (err == ERR_OK) err = sink(context, finished->replica, buffer_view(&finished->bytes));
        buffer_release(&finished->bytes);
    }
    c->finished_count = 0;
    c->finished_bytes = 0;
    return err;
}

enum err snapshot_blocks_step(struct snapshot_blocks *c, uint32_t cells_max, snapshot_blocks_sink *sink, void *context,
                              bool *ret_done)
{
    REQUIRE(!c->is_done && !c->has_failed);
    bool has_more = true;
    while (has_more && cells_max > 0 && c->finished_bytes < STEP_BYTES_GOAL) {
        const uint32_t cells = cells_max < STRIDE_CELLS ? cells_max : STRIDE_CELLS;
        has_more = keyspace_walk(c->keyspace, &c->walk, cells, visit_entries, c);
        cells_max -= cells;
    }
    enum err err = c->has_failed ? ERR_NOMEM : ERR_OK;
    for (uint32_t i = 0; !has_more && err == ERR_OK && i < c->slots_count; i++) {
        if (c->slots[i] && c->slots[i]->block.len > 0) err = slot_finish(c, i);
    }
    if (err == ERR_OK) err = deliver_blocks(c, sink, context);
    if (err != ERR_OK) return err;
    c->is_done = !has_more;
    *ret_done = c->is_done;
    return ERR_OK;
}
