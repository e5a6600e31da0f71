/* SPDX-License-Identifier: Apache-2.0 */
/* The visitor runs under a stripe's lock, where the sink must not be called. So each replica has an open block, and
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

static enum err slots_grow(struct snapshot_blocks *builder, uint32_t count)
{
    if (count <= builder->slots_count) return ERR_OK;
    uint32_t grown_count = 2 * builder->slots_count > count ? 2 * builder->slots_count : count;
    return mem_extend(&builder->slots, &builder->slots_count, grown_count, sizeof(struct slot *));
}

enum err snapshot_blocks_new(struct keyspace *keyspace, const struct replicas *replicas, uint32_t block_bytes,
                             struct snapshot_blocks **ret_builder)
{
    struct snapshot_blocks *builder = mem_alloc_zero(1, sizeof *builder);
    if (!builder) return ERR_NOMEM;
    builder->keyspace = keyspace;
    builder->replicas = replicas;
    builder->block_bytes = block_bytes;
    *ret_builder = builder;
    return ERR_OK;
}

void snapshot_blocks_free(struct snapshot_blocks *builder)
{
    if (!builder) return;
    for (uint32_t i = 0; i < builder->slots_count; i++) {
        if (builder->slots[i]) buffer_release(&builder->slots[i]->block);
        mem_free(builder->slots[i]);
    }
    for (uint32_t i = 0; i < builder->finished_count; i++) buffer_release(&builder->finished[i].bytes);
    mem_free(builder->slots);
    mem_free(builder->finished);
    mem_free(builder);
}

/* Ends the replica's block and queues it. */
static enum err slot_finish(struct snapshot_blocks *builder, uint32_t replica)
{
    struct slot *slot = builder->slots[replica];
    block_end(&slot->writer, slot->writer.seq_max);
    enum err err = buffer_end(&slot->block);
    if (err != ERR_OK) return err;
    if (mem_reserve(&builder->finished, &builder->finished_cap, builder->finished_count + 1,
                    sizeof *builder->finished) != ERR_OK)
        return ERR_NOMEM;
    builder->finished[builder->finished_count++] = (struct finished_block){ replica, slot->block };
    builder->finished_bytes += slot->block.len;
    slot->block = (struct buffer){ 0 };
    return ERR_OK;
}

static enum err collect(struct snapshot_blocks *builder, const struct visit *visit, const struct replica_entry *writer)
{
    struct entry images[BEFORE_IMAGES_MAX];
    uint32_t image_count = visit_before_images(visit, writer, images);
    if (slots_grow(builder, writer->replica + 1) != ERR_OK) return ERR_NOMEM;
    if (!builder->slots[writer->replica]) builder->slots[writer->replica] = mem_alloc_zero(1, sizeof **builder->slots);
    struct slot *slot = builder->slots[writer->replica];
    if (!slot) return ERR_NOMEM;
    if (slot->block.len == 0) {
        const struct block_header header = { .kind = BLOCK_SNAPSHOT,
                                             .replica = *replicas_id(builder->replicas, writer->replica) };
        block_begin(&slot->writer, &slot->block, &header);
    }
    block_put_with_images(&slot->writer, builder->replicas, visit->name, &writer->entry, images, image_count);
    return slot->block.len >= builder->block_bytes ? slot_finish(builder, writer->replica) : buffer_end(&slot->block);
}

static void visit_entries(void *context, const struct visit *visit)
{
    struct snapshot_blocks *builder = context;
    for (uint32_t i = 0; i < visit->count && !builder->has_failed; i++) {
        builder->has_failed = collect(builder, visit, &visit->entries[i]) != ERR_OK;
    }
}

static enum err deliver_blocks(struct snapshot_blocks *builder, snapshot_blocks_sink *sink, void *context)
{
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < builder->finished_count; i++) {
        struct finished_block *finished = &builder->finished[i];
        if (err == ERR_OK) err = sink(context, finished->replica, buffer_view(&finished->bytes));
        buffer_release(&finished->bytes);
    }
    builder->finished_count = 0;
    builder->finished_bytes = 0;
    return err;
}

enum err snapshot_blocks_step(struct snapshot_blocks *builder, uint32_t cells_max, snapshot_blocks_sink *sink,
                              void *context, bool *ret_done)
{
    REQUIRE(!builder->is_done && !builder->has_failed);
    bool has_more = true;
    while (has_more && cells_max > 0 && builder->finished_bytes < STEP_BYTES_GOAL) {
        const uint32_t cells = cells_max < STRIDE_CELLS ? cells_max : STRIDE_CELLS;
        has_more = keyspace_walk(builder->keyspace, &builder->walk, cells, visit_entries, builder);
        cells_max -= cells;
    }
    enum err err = builder->has_failed ? ERR_NOMEM : ERR_OK;
    for (uint32_t i = 0; !has_more && err == ERR_OK && i < builder->slots_count; i++) {
        if (builder->slots[i] && builder->slots[i]->block.len > 0) err = slot_finish(builder, i);
    }
    if (err == ERR_OK) err = deliver_blocks(builder, sink, context);
    if (err != ERR_OK) return err;
    builder->is_done = !has_more;
    *ret_done = builder->is_done;
    return ERR_OK;
}
