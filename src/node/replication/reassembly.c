/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/reassembly.h"

#include "node/context.h"

static void remove_delta(struct reassembly *r, struct partial_delta *delta)
{
    buffer_release(&delta->blocks);
    *delta = r->items[--r->count];
}

void reassembly_prune(const struct node *n, struct peer_link *l)
{
    struct reassembly *r = &l->reassembly;
    for (uint32_t i = r->count; i-- > 0;) {
        struct partial_delta *delta = &r->items[i];
        const uint64_t end = delta->is_catching_up ? delta->boundary : delta->to;
        if (n->syncs[delta->replica].accepted >= end) remove_delta(r, delta);
    }
}

static struct partial_delta *find_delta(const struct reassembly *r, uint32_t replica)
{
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->items[i].replica == replica) return &r->items[i];
    }
    return NULL;
}

/* NULL if the node has failed. */
static struct partial_delta *add_delta(struct node *n, struct reassembly *r, const struct received_block *block,
                                       uint64_t arrived_ms, uint64_t held_ms)
{
    struct partial_delta *items = node_grow(n, r->items, r->count, &r->cap, sizeof *items);
    if (!items) return NULL;
    r->items = items;
    items[r->count] = (struct partial_delta){
        .replica = block->replica, .to = block->header.from, .arrived_ms = arrived_ms, .held_ms = held_ms
    };
    return &items[r->count++];
}

/* Rule (3), when a block has been added. */
static bool may_hold(const struct node *n, const struct reassembly *r, struct partial_delta *delta)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < r->count; i++) bytes += r->items[i].blocks.len;
    delta->held_ms += lesser(n->now_ms - delta->arrived_ms, n->config.held_ms_max / 2);
    delta->arrived_ms = n->now_ms;
    return bytes <= n->config.held_bytes_max && delta->held_ms < n->config.held_ms_max;
}

/* Rule (2). */
static enum err join(struct partial_delta *delta, const struct received_block *block)
{
    const struct block_header *header = &block->header;
    struct block_writer *writer = &delta->writer;
    const uint64_t incarnation_id = writer->header.incarnation_id;
    REQUIRE(header->from == delta->to);
    writer->out = &delta->blocks; /* the delta may have moved */
    if (delta->blocks.len == 0 || header->incarnation_id != incarnation_id ||
        header->prev_incarnation_id != incarnation_id) {
        buffer_u32(&delta->blocks, 0);
        block_begin(writer, &delta->blocks, header);
    }
    block_put_delta(writer, header, block->bytes, block->seq_last);
    block_end(writer, header->to);
    buffer_patch_u32(&delta->blocks, writer->at - sizeof(uint32_t), (uint32_t)(delta->blocks.len - writer->at));
    delta->to = header->to;
    return buffer_end(&delta->blocks);
}

bool reassembly_take(struct node *n, struct peer_link *l, const struct received_block *block, struct buffer *ret_ready)
{
    struct reassembly *r = &l->reassembly;
    const struct block_header *header = &block->header;
    const uint64_t accepted = n->syncs[block->replica].accepted;
    if (header->to <= accepted) return false;
    reassembly_prune(n, l);
    struct partial_delta *delta = find_delta(r, block->replica);
    uint64_t arrived_ms = n->now_ms, held_ms = 0;
    if (delta && !delta->is_catching_up && header->from != delta->to) { /* the sender has started again */
        arrived_ms = delta->arrived_ms;
        held_ms = delta->held_ms;
        remove_delta(r, delta);
        delta = NULL;
    }
    if (!delta && header->from <= accepted && header->to < block->boundary)
        delta = add_delta(n, r, block, arrived_ms, held_ms);
    if (!delta) return false;
    if (block->boundary > delta->boundary) delta->boundary = block->boundary;
    if (delta->is_catching_up) return false;
    node_fail(n, join(delta, block));
    sync_note_held_block(n, block->replica);
    *ret_ready = (struct buffer){ 0 };
    if (n->failed || (delta->to < delta->boundary && may_hold(n, r, delta))) return true;
    *ret_ready = delta->blocks;
    delta->blocks = (struct buffer){ 0 };
    delta->is_catching_up = true;
    if (delta->to >= delta->boundary) remove_delta(r, delta);
    return true;
}
