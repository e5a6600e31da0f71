/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/unsynced.h"

#include "keyspace/replica.h"
#include "node/context.h"
#include "node/staging.h"

#define REPORT_DELAY_MS 8u /* on a busy link, the next announcement comes sooner */
#define HELD_BYTES_MAX (2 * FRAME_BODY_BYTES_MAX)

/* The entries up to here may be on no disk, as far as they are above `durable`. */
static uint64_t unsynced_to(const struct node *n, uint32_t replica)
{
    const uint64_t known = replicas_version(n->replicas, replica)->known;
    if (replica == n->own) return known;
    return replica < n->syncs_count ? lesser(known, n->syncs[replica].unsynced_to) : 0;
}

bool unsynced_includes(const struct node *n, uint32_t replica)
{
    return unsynced_to(n, replica) > replicas_version(n->replicas, replica)->durable;
}

/* --- Replies --- */

void unsynced_delay_replies(struct node *n, uint64_t append)
{
    keyspace_expect_unsynced(n->keyspace, append > n->commits.synced ? append : 0);
}

void unsynced_note_merge(struct node *n, const struct incoming *item, uint64_t append)
{
    unsynced_delay_replies(n, item->header.from < n->syncs[item->replica].unsynced_to ? append : 0);
}

void unsynced_note_sync(struct node *n)
{
    keyspace_note_synced(n->keyspace, n->commits.synced);
}

/* --- Sending --- */

bool unsynced_may_send(const struct node *n, const struct peer_link *l)
{
    return l->options & OPTION_UNSYNCED || keyspace_unsynced_commit(n->keyspace) == 0;
}

void unsynced_announce(struct node *n, struct peer_link *l, uint32_t replica, uint64_t to)
{
    if (!unsynced_includes(n, replica) || to <= replicas_version(n->replicas, replica)->durable) return;
    if (!(l->options & OPTION_UNSYNCED)) {
        REQUIRE(!keyspace_unsynced_commit(n->keyspace)); /* the replica's unsynced entries have not been merged yet */
        return;
    }
    struct unsynced_link *link = &l->unsynced;
    struct buffer body = { 0 };
    unsynced_header_put(&body, &(struct unsynced_header){ .synced = n->commits.synced, .append = n->commits.written });
    unsynced_item_put(&body, &(struct unsynced_item){ *replicas_id(n->replicas, replica), to });
    if (link->owed_append <= n->commits.synced) link->owed_append = 0;
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        if (i == replica || !unsynced_includes(n, i)) continue;
        unsynced_item_put(&body, &(struct unsynced_item){ *replicas_id(n->replicas, i), unsynced_to(n, i) });
        link->owed_append = n->commits.written;
        link->owed_ms = n->now_ms + REPORT_DELAY_MS;
    }
    node_send_body(n, l, FRAME_UNSYNCED, &body);
}

uint64_t unsynced_report_at_ms(const struct node *n, const struct peer_link *l)
{
    const struct unsynced_link *link = &l->unsynced;
    return l->stage == LINK_ESTABLISHED && link->owed_append > 0 && link->owed_append <= n->commits.synced
               ? link->owed_ms
               : UINT64_MAX;
}

void unsynced_report(struct node *n, struct peer_link *l)
{
    if (n->now_ms < unsynced_report_at_ms(n, l)) return;
    struct buffer body = { 0 };
    unsynced_header_put(&body, &(struct unsynced_header){ .synced = n->commits.synced });
    node_send_body(n, l, FRAME_UNSYNCED, &body);
    l->unsynced.owed_append = 0;
}

/* --- Receiving --- */

static bool has_accepted(const struct node *n, const struct unsynced_item *item)
{
    const uint32_t replica = replicas_find(n->replicas, &item->replica);
    if (replica == REPLICA_NONE || replica >= n->syncs_count) return false;
    return replica == n->own || n->syncs[replica].accepted >= item->seq;
}

/* Rule (3). An announcement was validated on arrival. */
static bool may_dispatch(const struct node *n, const struct peer_link *l, const struct frame *frame)
{
    struct unsynced_header header;
    struct unsynced_item item;
    struct reader items;
    if (frame->kind != FRAME_UNSYNCED) return true;
    REQUIRE(unsynced_read(frame->body, &header, &items) == ERR_OK);
    if (header.append <= l->unsynced.peer_synced) return true;
    for (bool is_first = true; unsynced_item_next(&items, &item); is_first = false) {
        if (!is_first && !has_accepted(n, &item)) return false;
    }
    return true;
}

/* Takes what the frame says about the peer's disk, ahead of the held frames. False if it is malformed. */
static bool note_peer_synced(struct unsynced_link *link, const struct frame *frame)
{
    struct unsynced_header header = { 0 };
    struct reader items;
    if (frame->kind == FRAME_GOODBYE || frame->kind == FRAME_LEAVE) header.synced = UINT64_MAX;
    if (frame->kind == FRAME_UNSYNCED && unsynced_read(frame->body, &header, &items) != ERR_OK) return false;
    if (header.synced > link->peer_synced) link->peer_synced = header.synced;
    return true;
}

/* A relayed link is a stream of its own, and may carry the missing entries. */
bool unsynced_holds_back(struct node *n, struct peer_link *l, const struct frame *frame)
{
    struct buffer *held = &l->unsynced.held;
    if (!note_peer_synced(&l->unsynced, frame)) {
        link_broken(n, l, "malformed announcement of unsynced entries");
        return true;
    }
    if (frame->kind == FRAME_RELAY || (held->len == 0 && may_dispatch(n, l, frame))) return false;
    if (held->len + frame->body.len > HELD_BYTES_MAX) {
        link_close(n, l, "its disk is stuck, and its entries depend on others that have not arrived");
        return true;
    }
    buffer_u8(held, (uint8_t)frame->kind);
    buffer_u32(held, (uint32_t)frame->body.len);
    buffer_bytes(held, frame->body);
    node_fail(n, buffer_end(held));
    n->wake.held_frames = true;
    return true;
}

bool unsynced_next_frame(struct node *n, struct peer_link *l, struct frame *ret_frame)
{
    struct unsynced_link *link = &l->unsynced;
    if (link->held.len == 0 || l->stage != LINK_ESTABLISHED || n->failed) return false;
    struct reader r = reader_of(bytes_after(buffer_view(&link->held), link->held_taken));
    if (reader_left(&r) > 0) {
        struct frame frame = { .kind = (enum frame_kind)reader_u8(&r) };
        frame.body = reader_bytes(&r, reader_u32(&r));
        if (may_dispatch(n, l, &frame)) {
            link->held_taken = link->held.len - reader_left(&r);
            *ret_frame = frame;
            return true;
        }
        n->wake.held_frames = true;
    }
    buffer_drop(&link->held, link->held_taken);
    if (link->held.len == 0) buffer_release(&link->held);
    link->held_taken = 0;
    return false;
}

void unsynced_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct unsynced_header header;
    struct unsynced_item block;
    struct reader items;
    uint32_t replica;
    REQUIRE(unsynced_read(body, &header, &items) == ERR_OK);
    if (!unsynced_item_next(&items, &block)) return;
    const enum err err = replicas_intern(n->replicas, &block.replica, &replica);
    if (err == ERR_NOMEM) n->failed = true;
    if (err != ERR_OK && err != ERR_NOMEM) link_broken(n, l, "unsynced entries of an invalid replica");
    struct replica_sync *sync = err == ERR_OK ? sync_of(n, replica) : NULL;
    if (sync && block.seq > sync->unsynced_to) sync->unsynced_to = block.seq;
}
