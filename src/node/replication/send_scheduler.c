/* SPDX-License-Identifier: Apache-2.0 */
/* send_scheduler: a link's output, by priority: heartbeats and membership (sent where they arise), this node's new
 * entries, requested ranges from the backlog, and a full scan. There is no queue per peer: a cursor records its
 * progress, and the next frame is built when the link has room. A peer that stops reading pins up to 1 MB of shared
 * frames (frame_cache.h), and the positions of its full scan. */
#include "node/replication/send_scheduler.h"

#include "base/force.h"
#include "node/context.h"
#include "node/meters/event_status.h"
#include "node/peers/region.h"
#include "node/replication/frame_cache.h"

#define FRAME_BODY_BYTES_TINY 64u /* when forced: the header and a few entries */
#define SCAN_SLICES 16u           /* a visit is cheap */

static bool link_has_room(const struct peer_link *l)
{
    return l->stage == LINK_ESTABLISHED && l->outstanding < LINK_WINDOW_BYTES && !FORCE(WINDOW_SMALL);
}

static uint32_t frame_goal(void)
{
    return FORCE(FRAME_SMALL) ? FRAME_BODY_BYTES_TINY : FRAME_BODY_BYTES_GOAL;
}

static uint64_t own_top(const struct node *n)
{
    return n->syncs[n->own].backlog.top;
}

static uint64_t awaited_seq(const struct node *n, const struct peer_link *l)
{
    return greater(acks_awaited_seq(n), event_status_awaited_seq(n, l));
}

static bool has_range(const struct range_list *list, uint32_t replica)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->items[i].replica == replica) return true;
    }
    return false;
}

static bool is_scanning(const struct peer_link *l, uint32_t replica)
{
    return (l->scheduler.scan && full_scan_is_pending(l->scheduler.scan, replica)) ||
           has_range(&l->scheduler.to_scan, replica);
}

bool send_scheduler_is_serving(const struct peer_link *l, uint32_t replica)
{
    return has_range(&l->scheduler.serving, replica) || is_scanning(l, replica);
}

static void set_range(struct node *n, struct range_list *list, uint32_t replica, uint64_t from)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->items[i].replica != replica) continue;
        list->items[i].from = from;
        return;
    }
    struct full_scan_range *items = node_grow(n, list->items, list->count, &list->cap, sizeof *items);
    if (!items) return;
    list->items = items;
    items[list->count++] = (struct full_scan_range){ .replica = replica, .from = from };
}

/* Serves `replica` to a peer that has it up to `from`, unless a full scan is already sending it. Own entries follow the
 * cursor, and need a full scan if that is below the backlog's floor. */
void send_scheduler_serve(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync || l->stage != LINK_ESTABLISHED) return;
    if (l->scheduler.scan && full_scan_is_pending(l->scheduler.scan, replica)) return;
    if (replica == n->own) {
        frame_cache_clear(n->frame_cache);
        l->cursor = from;
        l->scheduler.end_due = true;
        ack_peers_link_rewound(l);
        watermarks_link_rewound(l);
    }
    if (from >= sync->backlog.top) return;
    if (from < sync->backlog.floor || FORCE(SERVE_BY_SCAN))
        set_range(n, &l->scheduler.to_scan, replica, from);
    else if (replica != n->own)
        set_range(n, &l->scheduler.serving, replica, from);
}

void send_scheduler_suspend(struct peer_link *l)
{
    l->cursor = UINT64_MAX;
}

static void scan_end(struct peer_link *l)
{
    full_scan_free(l->scheduler.scan);
    l->scheduler.scan = NULL;
    l->scheduler.scan_continues = false;
}

void send_scheduler_abandon(struct peer_link *l)
{
    scan_end(l);
    l->scheduler.to_scan.count = l->scheduler.serving.count = 0;
}

bool send_scheduler_has_backlog(const struct node *n, const struct peer_link *l)
{
    const struct send_scheduler *s = &l->scheduler;
    const bool has_unsent = n->own < n->syncs_count && l->cursor < own_top(n); /* a new ID has no row yet */
    const bool is_burst_late = has_unsent && n->now_ms - s->burst_ms > 2 * BURST_INTERVAL_MS;
    return is_burst_late || s->scan || s->to_scan.count > 0 || s->serving.count > 0;
}

/* Stops sending another node's replica, without marking an end. */
void send_scheduler_cancel(struct node *n, struct peer_link *l, uint32_t replica)
{
    if (replica == n->own) return;
    if (l->scheduler.scan && full_scan_current(l->scheduler.scan)->replica == replica &&
        full_scan_skip(l->scheduler.scan))
        scan_end(l);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < l->scheduler.serving.count; i++) {
        if (l->scheduler.serving.items[i].replica != replica)
            l->scheduler.serving.items[kept++] = l->scheduler.serving.items[i];
    }
    l->scheduler.serving.count = kept;
}

/* A DELTA from the backlog; *cursor advances to its end. NULL if the node has failed. */
static struct shared *delta_frame(struct node *n, uint32_t replica, uint64_t *cursor)
{
    struct backlog_request request = { .keyspace = n->keyspace,
                                       .replicas = n->replicas,
                                       .replica = replica,
                                       .from = *cursor,
                                       .bytes_goal = frame_goal() };
    struct buffer body = { 0 };
    node_fail(n, backlog_write_delta(&sync_of(n, replica)->backlog, &request, &body, cursor));
    struct shared *frame = n->failed ? NULL : frame_new(FRAME_BLOCK, buffer_view(&body));
    if (!frame) n->failed = true;
    buffer_release(&body);
    return frame;
}

/* Sends a delta that was read from the keyspace and ends at `to`. It lacks the entries that were superseded since, so
 * the peer has whole commits only once it has reached this node's version. Takes over the frame, which may be NULL. */
static void send_delta(struct node *n, struct peer_link *l, uint32_t replica, uint64_t to, struct shared *frame)
{
    const uint64_t boundary = n->syncs[replica].backlog.top;
    if (frame && to < boundary) {
        struct shared *part = frame_part_new(frame, boundary);
        shared_drop(frame);
        frame = part;
    }
    node_send(n, l, frame);
}

/* Merging commits costs time, and saves their headers and superseded entries. A merged frame does not end at a commit
 * boundary, so all later frames must be merged too. One small commit among large ones does not justify that. */
static bool is_sent_unchanged(const struct node *n, const struct cached_frame *f)
{
    if (f->is_merged || f->to == own_top(n)) return true;
    if (frame_cache_has_small_frames(n->frame_cache) && !FORCE(COMMIT_UNMERGED)) return false;
    const uint64_t live = backlog_count_live(&n->syncs[n->own].backlog, f->from, f->to);
    return 4 * live >= 3 * (f->to - f->from);
}

/* Peers at the same position share a frame. A merged one consists mostly of names that are sent again and again, so it
 * is worth compressing. */
static void send_own(struct node *n, struct peer_link *l)
{
    struct cached_frame *f = frame_cache_find(n->frame_cache, l->cursor);
    if (!f || !is_sent_unchanged(n, f) || FORCE(FRAME_CACHE_MISS)) {
        uint64_t to = l->cursor;
        struct shared *merged = delta_frame(n, n->own, &to);
        if (!merged) return;
        f = frame_cache_add(n->frame_cache, merged, l->cursor, to, true);
    }
    if (f->is_merged && !f->compressed) f->compressed = frame_compress(f->frame);
    unsynced_announce(n, l, n->own, f->to);
    if (f->is_merged)
        send_delta(n, l, n->own, f->to, f->compressed ? shared_hold(f->compressed) : NULL);
    else
        node_send(n, l, shared_hold(f->frame));
    l->cursor = f->to;
    l->resync.is_checkpoint_due |= f->is_merged;
    /* A gossip round may have sent the checkpoint ahead of these entries, when the peer could not use it. */
    if (f->is_merged && n->own < l->digest.count) l->digest.entries[n->own].sent_checkpoint = 0;
}

/* A digest and a checkpoint follow the last entry. Only they prove to the requester that it lacks no entry that was
 * superseded during the transfer. */
static void send_end(struct node *n, struct peer_link *l, uint32_t replica)
{
    sync_send_end(n, l, replica);
    if (replica < l->digest.count) l->digest.entries[replica].sent_checkpoint = 0;
    checkpoint_send(n, l, replica);
}

static void pump_own(struct node *n, struct peer_link *l)
{
    uint64_t top = own_top(n);
    if (l->cursor >= top) return;
    if (is_scanning(l, n->own)) return;
    if (l->cursor < n->syncs[n->own].backlog.floor) {
        set_range(n, &l->scheduler.to_scan, n->own, l->cursor);
        return;
    }
    /* Under `async` the syncs already batch entries. Waiting again would only add to the delay after a slow one. */
    bool may_wait =
        n->config.durability_sync && l->cursor >= awaited_seq(n, l) && top - l->cursor < BACKLOG_OWN_BASE / 2;
    may_wait &= !barrier_is_awaited(&l->barrier) && l->cursor >= l->votes.awaited_seq;
    may_wait &= top - l->cursor < n->config.slice_cells || !atomic_load(&bulk_gate(n)->is_paced);
    /* The next holder's entries will depend on these (unsynced.h). */
    may_wait &= !unsynced_includes(n, n->own) || !region_includes(&n->members.members[l->member]);
    /* The intervals are aligned, so that all links send at the same time. */
    if (n->now_ms / BURST_INTERVAL_MS == l->scheduler.burst_ms / BURST_INTERVAL_MS && may_wait) return;
    while (l->cursor < top && link_has_room(l) && !n->failed) send_own(n, l);
    /* A burst ends only at the newest entry, however often it waited for room. Otherwise counters that are written
     * constantly, and come late in each commit, would never be sent. */
    if (l->cursor >= top) l->scheduler.burst_ms = n->now_ms;
}

static void pump_serving(struct node *n, struct peer_link *l)
{
    while (l->scheduler.serving.count > 0 && link_has_room(l) && !n->failed) {
        struct full_scan_range *s = &l->scheduler.serving.items[l->scheduler.serving.count - 1];
        const struct backlog *backlog = &sync_of(n, s->replica)->backlog;
        if (s->from >= backlog->top) {
            l->scheduler.serving.count--;
            send_end(n, l, s->replica);
        } else if (s->from < backlog->floor) {
            l->scheduler.serving.count--;
            set_range(n, &l->scheduler.to_scan, s->replica, s->from);
        } else {
            struct shared *frame = delta_frame(n, s->replica, &s->from);
            unsynced_announce(n, l, s->replica, s->from);
            if (frame) send_delta(n, l, s->replica, s->from, frame);
        }
    }
}

static void scan_start(struct node *n, struct peer_link *l)
{
    for (uint32_t i = 0; i < l->scheduler.to_scan.count; i++) {
        struct full_scan_range *range = &l->scheduler.to_scan.items[i];
        const struct replica_version *version = replicas_version(n->replicas, range->replica);
        range->to = version->known;
        range->has_horizon = l->options & OPTION_GC;
        if (range->replica == n->own) l->scheduler.scan_own_to = range->to;
    }
    node_fail(n, full_scan_new(n->keyspace, n->replicas, l->scheduler.to_scan.items, l->scheduler.to_scan.count,
                               &l->scheduler.scan));
    l->scheduler.to_scan.count = 0;
}

/* Sends the scan's blocks while the link has room. */
static void scan_send(struct node *n, struct peer_link *l)
{
    bool done = false;
    bool had_own = full_scan_is_pending(l->scheduler.scan, n->own);
    while (!done && full_scan_is_walked(l->scheduler.scan) && link_has_room(l) && !n->failed) {
        struct buffer body = { 0 };
        const struct full_scan_range *range = full_scan_current(l->scheduler.scan);
        node_fail(n, full_scan_write_delta(l->scheduler.scan, frame_goal(), &body, &done));
        unsynced_announce(n, l, range->replica, range->from);
        send_delta(n, l, range->replica, range->from, n->failed ? NULL : frame_new(FRAME_BLOCK, buffer_view(&body)));
        buffer_release(&body);
        if (range->from == range->to && range->replica != n->own)
            set_range(n, &l->scheduler.serving, range->replica, range->to);
    }
    if (had_own && !full_scan_is_pending(l->scheduler.scan, n->own)) l->cursor = l->scheduler.scan_own_to;
    l->scheduler.scan_continues = !full_scan_is_walked(l->scheduler.scan);
    if (done) scan_end(l);
}

static void pump_scan(struct node *n, struct peer_link *l)
{
    const bool is_new = !l->scheduler.scan && l->scheduler.to_scan.count > 0;
    if (is_new) scan_start(n, l);
    l->scheduler.scan_continues = false;
    if (!l->scheduler.scan || n->failed) return;
    bool walked = false;
    const uint32_t cells = FORCE(SCAN_SLOW) ? 1 : SCAN_SLICES * n->config.slice_cells;
    node_fail(n, full_scan_walk(l->scheduler.scan, is_new || bulk_may_run(n) ? cells : 0, &walked));
    l->scheduler.scan_continues = !walked;
    if (walked && !n->failed) scan_send(n, l);
}

/* The peer has been sent all of this node's entries. */
static void own_sent(struct node *n, struct peer_link *l)
{
    if (l->resync.is_checkpoint_due) checkpoint_send(n, l, n->own);
    l->resync.is_checkpoint_due = false;
    ack_peers_sent_all(n, l);
    barrier_reply(n, l);
    watermarks_send(n, l);
    /* The end mark stays due until the first entry, since a peer that connected earlier needs it too. */
    if (!l->scheduler.end_due || l->cursor == 0) return;
    l->scheduler.end_due = false;
    send_end(n, l, n->own);
}

void send_scheduler_pump(struct node *n, struct peer_link *l)
{
    if (l->stage != LINK_ESTABLISHED || n->failed || !link_has_room(l)) return;
    sync_confirm_step(n, l);
    if (!l->digest.received_full || !unsynced_may_send(n, l)) return;
    pump_own(n, l);
    if (l->cursor == own_top(n)) own_sent(n, l);
    ack_peers_ask_to_confirm(n, l, awaited_seq(n, l));
    pump_serving(n, l);
    pump_scan(n, l);
}

uint64_t send_scheduler_wake_at_ms(const struct node *n, const struct peer_link *l)
{
    if (l->stage != LINK_ESTABLISHED || !link_has_room(l)) return UINT64_MAX;
    uint64_t wake = sync_confirm_at_ms(l);
    if (!l->digest.received_full || !unsynced_may_send(n, l)) return wake;
    const bool has_unsent = l->cursor < own_top(n) && !is_scanning(l, n->own);
    const uint64_t burst_at_ms = (l->scheduler.burst_ms / BURST_INTERVAL_MS + 1) * BURST_INTERVAL_MS;
    if (has_unsent && burst_at_ms < wake) wake = burst_at_ms;
    if (l->scheduler.scan_continues || (!l->scheduler.scan && l->scheduler.to_scan.count > 0)) wake = n->now_ms;
    return wake;
}
