/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/merge_queue.h"

#include "base/alloc.h"
#include "base/force.h"
#include "node/gc/discards.h"
#include "node/internal.h"
#include "node/replication/apply.h"

#define UNMERGED_BYTES_MAX (INCOMING_BYTES_MAX / 4)

void merge_queue_add(struct node *n, struct incoming_list *blocks)
{
    struct merge_queue *q = &n->merge_queue;
    if (blocks->bytes == 0) return;
    struct queued_blocks *item = mem_alloc(sizeof *item);
    if (!item) {
        n->failed = true;
        return;
    }
    *item = (struct queued_blocks){ .append = n->commits.written, .blocks = *blocks };
    *blocks = (struct incoming_list){ 0 };
    *(q->first ? &q->last->next : &q->first) = item;
    q->last = item;
    if (!q->unmerged) q->unmerged = item;
    q->bytes += item->blocks.bytes;
    q->unmerged_bytes += item->blocks.bytes;
}

static void remove_first(struct merge_queue *q)
{
    struct queued_blocks *item = q->first;
    q->first = item->next;
    q->bytes -= item->blocks.bytes;
    incoming_release(&item->blocks);
    mem_free(item);
}

void merge_queue_release(struct merge_queue *q)
{
    while (q->first) remove_first(q);
}

bool merge_queue_refuses(struct merge_queue *q)
{
    const bool is_full = q->unmerged && (q->unmerged_bytes >= UNMERGED_BYTES_MAX || FORCE(INCOMING_FULL));
    q->has_dropped |= is_full;
    return is_full;
}

static void request_dropped(struct node *n)
{
    n->merge_queue.has_dropped = false;
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[i];
        const uint32_t replica = l->stage == LINK_TALKING ? link_replica(n, l) : REPLICA_NONE;
        if (replica != REPLICA_NONE && replica != n->own) sync_request_missing(n, l, replica);
    }
}

static void merge_next(struct node *n)
{
    struct merge_queue *q = &n->merge_queue;
    struct incoming_list *blocks = &q->unmerged->blocks;
    n->commits.merged = q->unmerged->append;
    for (uint32_t i = 0; i < blocks->count; i++) node_fail(n, apply_block(n, &blocks->items[i]));
    if (blocks->discards.len > 0) node_fail(n, discards_remove(n, buffer_view(&blocks->discards)));
    q->unmerged_bytes -= blocks->bytes;
    q->unmerged = q->unmerged->next;
}

/* Whatever is left afterwards has either the gate or a request for it, so another step will follow. */
static void merge_slice(struct node *n)
{
    struct merge_queue *q = &n->merge_queue;
    struct merge_gate *gate = keyspace_merge_gate(n->keyspace);
    const uint64_t before = q->unmerged_bytes;
    while (q->unmerged && merge_gate_close(gate)) {
        if (q->merging_to == 0) q->merging_to = n->commits.written;
        if (before - q->unmerged_bytes >= INCOMING_BYTES_GOAL) return;
        merge_next(n);
        if (q->unmerged && q->unmerged->append <= q->merging_to) continue;
        q->merging_to = 0;
        merge_gate_open(gate);
        if (q->has_dropped) request_dropped(n);
    }
}

static void mark_durable(struct node *n, const struct queued_blocks *queued)
{
    for (uint32_t i = 0; i < queued->blocks.count; i++) {
        const struct incoming *item = &queued->blocks.items[i];
        const uint64_t known = replicas_known(n->replicas, item->replica)->known;
        replicas_raise_durable(n->replicas, item->replica, item->head.to < known ? item->head.to : known);
        if (!item->claims) replicas_note_filling(n->replicas, item->replica, true);
    }
    for (uint32_t i = 0; i < queued->blocks.count; i++) apply_synced(n, &queued->blocks.items[i]);
    if (queued->blocks.discards.len > 0) discards_synced(n, queued->append);
}

void merge_queue_step(struct node *n)
{
    struct merge_queue *q = &n->merge_queue;
    merge_slice(n);
    n->commits.merged = q->unmerged ? q->unmerged->append - 1 : n->commits.written;
    while (q->first != q->unmerged && q->first->append <= n->commits.synced) {
        mark_durable(n, q->first);
        remove_first(q);
    }
}
