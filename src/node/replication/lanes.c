/* SPDX-License-Identifier: Apache-2.0 */
/* lanes: what goes out on a link, in this order: heartbeats and membership (sent where they arise), fresh entries of
 * this node, what the peer asked for from recent places, a sweep. There is no queue for a peer: a cursor says how far
 * it was served, and the next frame is built when the link can take it. A peer that stops reading holds up to 1 MB of
 * frames that all peers share (fresh.h) and, when it is being swept, the places that wait for it. */
#include "node/replication/lanes.h"

#include "base/force.h"
#include "node/context.h"
#include "node/replication/fresh.h"

#define SWEEP_CELLS 2048u
#define FRAME_BODY_BYTES_TINY 64u /* forced: the head and an entry or three */
#define SWEEP_STEPS 8u            /* without a break, so that the thread stays open for others */

static bool link_has_room(const struct peer_link *l)
{
    return l->stage == LINK_TALKING && l->outstanding < LINK_WINDOW_BYTES && !FORCE(WINDOW_SMALL);
}

static uint32_t frame_goal(void)
{
    return FORCE(FRAME_CUT) ? FRAME_BODY_BYTES_TINY : FRAME_BODY_BYTES_GOAL;
}

static uint64_t own_top(const struct node *n)
{
    return n->syncs[n->own].recent.top;
}

static bool wants_own(const struct node *n, const struct peer_link *l)
{
    if (l->lanes.sweep && sweep_is_pending(l->lanes.sweep, n->own)) return true;
    for (uint32_t i = 0; i < l->lanes.wants_count; i++) {
        if (l->lanes.sweep_wants[i].replica == n->own) return true;
    }
    return false;
}

static void add_sweep_want(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from)
{
    for (uint32_t i = 0; i < l->lanes.wants_count; i++) {
        if (l->lanes.sweep_wants[i].replica != replica) continue;
        l->lanes.sweep_wants[i].from = from;
        return;
    }
    struct sweep_want *wants =
        node_grow(n, l->lanes.sweep_wants, l->lanes.wants_count, &l->lanes.wants_cap, sizeof *wants);
    if (!wants) return;
    l->lanes.sweep_wants = wants;
    l->lanes.sweep_wants[l->lanes.wants_count++] = (struct sweep_want){ .replica = replica, .from = from };
}

static void add_serving(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from)
{
    for (uint32_t i = 0; i < l->lanes.serving_count; i++) {
        if (l->lanes.serving[i].replica != replica) continue;
        l->lanes.serving[i].cursor = from;
        return;
    }
    struct serving *serving =
        node_grow(n, l->lanes.serving, l->lanes.serving_count, &l->lanes.serving_cap, sizeof *serving);
    if (!serving) return;
    l->lanes.serving = serving;
    l->lanes.serving[l->lanes.serving_count++] = (struct serving){ replica, from };
}

/* The peer knows `replica` up to `from`; it shall get the rest. What a sweep is bringing is passed over; this node's
 * own entries go by the cursor, and by a sweep when that is below the floor. */
void lanes_serve(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync || l->stage != LINK_TALKING) return;
    if (l->lanes.sweep && sweep_is_pending(l->lanes.sweep, replica)) return;
    if (replica == n->own) {
        fresh_clear(n->fresh);
        l->cursor = from;
        l->lanes.end_due = true;
        acks_link_rewound(l);
        watermarks_link_rewound(l);
    }
    if (from >= sync->recent.top) return;
    if (from < sync->recent.floor || FORCE(SERVE_BY_SWEEP))
        add_sweep_want(n, l, replica, from);
    else if (replica != n->own)
        add_serving(n, l, replica, from);
}

void lanes_suspend(struct peer_link *l)
{
    l->cursor = UINT64_MAX;
}

static void sweep_end(struct peer_link *l)
{
    sweep_free(l->lanes.sweep);
    l->lanes.sweep = NULL;
    l->lanes.sweep_more = false;
}

/* The peer gets no more of another's replica that is going out to it, and is told of no end. */
void lanes_withdraw(struct node *n, struct peer_link *l, uint32_t replica)
{
    if (replica == n->own) return;
    if (l->lanes.sweep && sweep_current(l->lanes.sweep)->replica == replica && sweep_skip(l->lanes.sweep)) sweep_end(l);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < l->lanes.serving_count; i++) {
        if (l->lanes.serving[i].replica != replica) l->lanes.serving[kept++] = l->lanes.serving[i];
    }
    l->lanes.serving_count = kept;
}

/* A DELTA from recent places; *cursor moves to how far it goes. NULL if the node has failed. */
static struct shared *delta_frame(struct node *n, uint32_t replica, uint64_t *cursor)
{
    struct recent_request request = { .keyspace = n->keyspace,
                                      .replicas = n->replicas,
                                      .replica = replica,
                                      .from = *cursor,
                                      .bytes_goal = frame_goal() };
    struct buffer body = { 0 };
    node_fail(n, recent_write_delta(&sync_of(n, replica)->recent, &request, &body, cursor));
    struct shared *frame = n->failed ? NULL : frame_new(FRAME_BLOCK, buffer_view(&body));
    if (!frame) n->failed = true;
    buffer_release(&body);
    return frame;
}

/* To merge commits costs time, and saves their heads and the entries that were written anew since. A merged frame does
 * not end where a commit does, so that all behind it is merged too: one small commit among large ones is no reason. */
static bool goes_as_it_is(const struct node *n, const struct fresh_frame *f)
{
    if (f->is_merged || f->to == own_top(n)) return true;
    if (fresh_frames_are_small(n->fresh) && !FORCE(COMMIT_AS_IT_IS)) return false;
    const uint64_t live = recent_count_live(&n->syncs[n->own].recent, f->from, f->to);
    return 4 * live >= 3 * (f->to - f->from);
}

/* Peers that are equally far get the same frame. A merged one is mostly names that went out a moment ago, and will
 * again: it is worth compressing. */
static void send_fresh(struct node *n, struct peer_link *l)
{
    struct fresh_frame *f = fresh_find(n->fresh, l->cursor);
    if (!f || !goes_as_it_is(n, f) || FORCE(FRESH_STALE)) {
        uint64_t to = l->cursor;
        struct shared *merged = delta_frame(n, n->own, &to);
        if (!merged) return;
        f = fresh_add(n->fresh, merged, l->cursor, to, true);
    }
    if (f->is_merged && !f->compressed) f->compressed = frame_compress(f->frame);
    struct shared *frame = f->is_merged ? f->compressed : f->frame;
    node_send(n, l, frame ? shared_hold(frame) : NULL);
    l->cursor = f->to;
    l->resync.is_checkpoint_due |= f->is_merged;
}

/* Behind the last entry that there is goes how far that is. Only so can who asked for all tell that nothing is missing
 * which was written anew while it was sent. */
static void tell_end(struct node *n, struct peer_link *l, uint32_t replica)
{
    sync_send_end(n, l, replica);
    if (replica < l->digest.count) l->digest.claims[replica].told_checkpoint = 0;
    checkpoint_send(n, l, replica);
}

static void pump_fresh(struct node *n, struct peer_link *l)
{
    uint64_t top = own_top(n);
    if (l->cursor >= top) return;
    if (wants_own(n, l)) return;
    if (l->cursor < n->syncs[n->own].recent.floor) {
        add_sweep_want(n, l, n->own, l->cursor);
        return;
    }
    /* Under `async` the syncs set the pace. To wait again would only add to the delay behind one that was slow. */
    bool may_wait =
        n->config.durability_sync && l->cursor >= acks_wanted_to(n) && top - l->cursor < RECENT_OWN_BASE / 2;
    may_wait &= !barrier_is_awaited(&l->barrier);
    if (n->now_ms / PACE_MS == l->lanes.fresh_ms / PACE_MS && may_wait) return; /* all links at the same time */
    while (l->cursor < top && link_has_room(l) && !n->failed) send_fresh(n, l);
    /* A burst ends with the last entry that there is, however often it had to wait for room: else counters that are
     * written all the time, and come late in each commit, would never go out. */
    if (l->cursor >= top) l->lanes.fresh_ms = n->now_ms;
}

static void pump_serving(struct node *n, struct peer_link *l)
{
    while (l->lanes.serving_count > 0 && link_has_room(l) && !n->failed) {
        struct serving *s = &l->lanes.serving[l->lanes.serving_count - 1];
        const struct recent *recent = &sync_of(n, s->replica)->recent;
        if (s->cursor >= recent->top) {
            l->lanes.serving_count--;
            tell_end(n, l, s->replica);
        } else if (s->cursor < recent->floor) {
            struct serving behind = *s;
            l->lanes.serving_count--;
            add_sweep_want(n, l, behind.replica, behind.cursor);
        } else {
            struct shared *frame = delta_frame(n, s->replica, &s->cursor);
            if (frame) node_send(n, l, frame);
        }
    }
}

static void sweep_start(struct node *n, struct peer_link *l)
{
    for (uint32_t i = 0; i < l->lanes.wants_count; i++) {
        struct sweep_want *want = &l->lanes.sweep_wants[i];
        /* Own entries are in the keyspace as far as they are durable; a peer's as far as they are known. */
        const struct replica_version *known = replicas_version(n->replicas, want->replica);
        want->to = known->known;
        want->has_floor = l->options & OPTION_TIDY;
        if (want->replica == n->own) l->lanes.sweep_own_to = want->to;
    }
    node_fail(n, sweep_new(n->keyspace, n->replicas, l->lanes.sweep_wants, l->lanes.wants_count, &l->lanes.sweep));
    l->lanes.wants_count = 0;
}

/* Blocks of what the walk has found, as long as the link takes them. */
static void sweep_send(struct node *n, struct peer_link *l)
{
    bool done = false;
    bool had_own = sweep_is_pending(l->lanes.sweep, n->own);
    while (!done && link_has_room(l) && !n->failed) {
        struct buffer body = { 0 };
        const struct sweep_want *want = sweep_current(l->lanes.sweep);
        node_fail(n, sweep_write_delta(l->lanes.sweep, frame_goal(), &body, &done));
        node_send_body(n, l, FRAME_BLOCK, &body);
        if (want->from == want->to && want->replica != n->own) add_serving(n, l, want->replica, want->to);
    }
    if (had_own && !sweep_is_pending(l->lanes.sweep, n->own)) l->cursor = l->lanes.sweep_own_to;
    if (done) sweep_end(l);
}

static void pump_sweep(struct node *n, struct peer_link *l)
{
    if (!l->lanes.sweep && l->lanes.wants_count > 0) sweep_start(n, l);
    l->lanes.sweep_more = false;
    if (!l->lanes.sweep || n->failed) return;
    bool walked = false;
    for (uint32_t i = 0; i < SWEEP_STEPS && !walked && !n->failed; i++)
        node_fail(n, sweep_walk(l->lanes.sweep, FORCE(SWEEP_SLOW) ? 1 : SWEEP_CELLS, &walked));
    l->lanes.sweep_more = !walked;
    if (walked && !n->failed) sweep_send(n, l);
}

/* The peer was sent all entries of this node that there are. */
static void own_sent(struct node *n, struct peer_link *l)
{
    if (l->resync.is_checkpoint_due) checkpoint_send(n, l, n->own);
    l->resync.is_checkpoint_due = false;
    acks_sent_all(n, l);
    barrier_reply(n, l);
    watermarks_send(n, l);
    if (!l->lanes.end_due || l->cursor == 0)
        return; /* who was linked before the first entry is to hear of its end, too */
    l->lanes.end_due = false;
    tell_end(n, l, n->own);
}

void lanes_pump(struct node *n, struct peer_link *l)
{
    if (l->stage != LINK_TALKING || n->failed || !link_has_room(l)) return;
    sync_confirm_step(n, l);
    if (!l->digest.heard_whole) return;
    pump_fresh(n, l);
    if (l->cursor == own_top(n)) own_sent(n, l);
    acks_ask_to_confirm(n, l);
    pump_serving(n, l);
    pump_sweep(n, l);
}

uint64_t lanes_wake_at_ms(const struct node *n, const struct peer_link *l)
{
    if (l->stage != LINK_TALKING || !link_has_room(l)) return UINT64_MAX;
    uint64_t wake = sync_confirm_at_ms(l);
    if (!l->digest.heard_whole) return wake;
    const bool has_fresh = l->cursor < own_top(n) && !wants_own(n, l);
    const uint64_t fresh_at_ms = (l->lanes.fresh_ms / PACE_MS + 1) * PACE_MS;
    if (has_fresh && fresh_at_ms < wake) wake = fresh_at_ms;
    if (l->lanes.sweep_more || (!l->lanes.sweep && l->lanes.wants_count > 0)) wake = n->now_ms;
    return wake;
}
