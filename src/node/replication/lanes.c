/* SPDX-License-Identifier: Apache-2.0 */
/* lanes: what goes out on a link, in this order: heartbeats and membership (sent where they arise), fresh entries of
 * this node, what the peer asked for from recent places, a sweep. There is no queue for a peer: a cursor says how far
 * it was served, and the next frame is built when the link can take it. A peer that stops reading holds up to 1 MB of
 * frames that all peers share (fresh.h) and, when it is being swept, the places that wait for it. */
#include "base/alloc.h"
#include "base/force.h"
#include "node/internal.h"

#define SWEEP_CELLS 2048u
#define FRAME_BODY_BYTES_TINY 64u /* forced: the head and an entry or three */
#define AS_IS_BYTES_MIN 2048u     /* of commits' frames on average: their heads are 4 % then */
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
    if (l->sweep && sweep_is_pending(l->sweep, n->own)) return true;
    for (uint32_t i = 0; i < l->wants_count; i++) {
        if (l->sweep_wants[i].replica == n->own) return true;
    }
    return false;
}

static void add_sweep_want(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from)
{
    for (uint32_t i = 0; i < l->wants_count; i++) {
        if (l->sweep_wants[i].replica != replica) continue;
        l->sweep_wants[i].from = from;
        return;
    }
    if (l->wants_count == l->wants_cap) {
        uint32_t cap = l->wants_cap ? l->wants_cap * 2 : 4;
        struct sweep_want *wants = mem_resize(l->sweep_wants, cap * sizeof *wants);
        if (!wants) {
            n->failed = true;
            return;
        }
        l->sweep_wants = wants;
        l->wants_cap = cap;
    }
    l->sweep_wants[l->wants_count++] = (struct sweep_want){ .replica = replica, .from = from };
}

static void add_serving(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from)
{
    for (uint32_t i = 0; i < l->serving_count; i++) {
        if (l->serving[i].replica != replica) continue;
        l->serving[i].cursor = from;
        return;
    }
    if (l->serving_count == l->serving_cap) {
        uint32_t cap = l->serving_cap ? l->serving_cap * 2 : 4;
        struct serving *serving = mem_resize(l->serving, cap * sizeof *serving);
        if (!serving) {
            n->failed = true;
            return;
        }
        l->serving = serving;
        l->serving_cap = cap;
    }
    l->serving[l->serving_count++] = (struct serving){ replica, from };
}

/* The peer knows `replica` up to `from`; it shall get the rest. What a sweep is bringing is passed over; this node's
 * own entries go by the cursor, and by a sweep when that is below the floor. */
void lanes_serve(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync || l->stage != LINK_TALKING) return;
    if (l->sweep && sweep_is_pending(l->sweep, replica)) return;
    if (replica == n->own) {
        fresh_clear(&n->fresh);
        l->cursor = from;
        l->end_due = true;
        l->asked_to = 0;
        l->wholes_count = 0;
        l->spreading.told = (struct spread_to){ 0 };
        l->cuts.told = (struct cut){ 0 };
    }
    if (from >= sync->recent.top) return;
    if (from < sync->recent.floor || FORCE(SERVE_BY_SWEEP))
        add_sweep_want(n, l, replica, from);
    else if (replica != n->own)
        add_serving(n, l, replica, from);
}

static void sweep_end(struct peer_link *l)
{
    sweep_free(l->sweep);
    l->sweep = NULL;
    l->sweep_more = false;
}

/* The peer gets no more of another's replica that is going out to it, and is told of no end. */
void lanes_withdraw(struct node *n, struct peer_link *l, uint32_t replica)
{
    if (replica == n->own) return;
    if (l->sweep && sweep_current(l->sweep)->replica == replica && sweep_skip(l->sweep)) sweep_end(l);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < l->serving_count; i++) {
        if (l->serving[i].replica != replica) l->serving[kept++] = l->serving[i];
    }
    l->serving_count = kept;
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
    if (n->fresh.bytes < n->fresh.count * AS_IS_BYTES_MIN && !FORCE(COMMIT_AS_IT_IS)) return false;
    const uint64_t live = recent_count_live(&n->syncs[n->own].recent, f->from, f->to);
    return 4 * live >= 3 * (f->to - f->from);
}

/* Peers that are equally far get the same frame. A merged one is mostly names that went out a moment ago, and will
 * again: it is worth compressing. */
static void send_fresh(struct node *n, struct peer_link *l)
{
    struct fresh_frame *f = fresh_find(&n->fresh, l->cursor);
    if (!f || !goes_as_it_is(n, f) || FORCE(FRESH_STALE)) {
        uint64_t to = l->cursor;
        struct shared *merged = delta_frame(n, n->own, &to);
        if (!merged) return;
        f = fresh_add(&n->fresh, merged, l->cursor, to, true);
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
    const bool tell_due = l->tell_due;
    if (replica < l->digest.count) l->digest.claims[replica].told_known = 0;
    sync_send_digest(n, l, replica);
    l->tell_due = tell_due;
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
    bool may_wait = n->durability_sync && l->cursor >= n->acks.wanted_to && top - l->cursor < RECENT_OWN_BASE / 2;
    may_wait &= !barrier_is_awaited(&l->barrier);
    if (n->now_ms / PACE_MS == l->fresh_ms / PACE_MS && may_wait) return; /* all links at the same time */
    while (l->cursor < top && link_has_room(l) && !n->failed) send_fresh(n, l);
    /* A burst ends with the last entry that there is, however often it had to wait for room: else counters that are
     * written all the time, and come late in each commit, would never go out. */
    if (l->cursor >= top) l->fresh_ms = n->now_ms;
}

static void pump_serving(struct node *n, struct peer_link *l)
{
    while (l->serving_count > 0 && link_has_room(l) && !n->failed) {
        struct serving *s = &l->serving[l->serving_count - 1];
        const struct recent *recent = &sync_of(n, s->replica)->recent;
        if (s->cursor >= recent->top) {
            l->serving_count--;
            tell_end(n, l, s->replica);
        } else if (s->cursor < recent->floor) {
            struct serving behind = *s;
            l->serving_count--;
            add_sweep_want(n, l, behind.replica, behind.cursor);
        } else {
            struct shared *frame = delta_frame(n, s->replica, &s->cursor);
            if (frame) node_send(n, l, frame);
        }
    }
}

static void sweep_start(struct node *n, struct peer_link *l)
{
    for (uint32_t i = 0; i < l->wants_count; i++) {
        struct sweep_want *want = &l->sweep_wants[i];
        /* Own entries are in the keyspace as far as they are durable; a peer's as far as they are known. */
        const struct known *known = replicas_known(n->replicas, want->replica);
        want->to = known->known;
        want->has_floor = l->options & OPTION_TIDY;
        if (want->replica == n->own) l->sweep_own_to = want->to;
    }
    node_fail(n, sweep_new(n->keyspace, n->replicas, l->sweep_wants, l->wants_count, &l->sweep));
    l->wants_count = 0;
}

/* Blocks of what the walk has found, as long as the link takes them. */
static void sweep_send(struct node *n, struct peer_link *l)
{
    bool done = false;
    bool had_own = sweep_is_pending(l->sweep, n->own);
    while (!done && link_has_room(l) && !n->failed) {
        struct buffer body = { 0 };
        const struct sweep_want *want = sweep_current(l->sweep);
        node_fail(n, sweep_write_delta(l->sweep, frame_goal(), &body, &done));
        node_send_body(n, l, FRAME_BLOCK, &body);
        if (want->from == want->to && want->replica != n->own) add_serving(n, l, want->replica, want->to);
    }
    if (had_own && !sweep_is_pending(l->sweep, n->own)) l->cursor = l->sweep_own_to;
    if (done) sweep_end(l);
}

static void pump_sweep(struct node *n, struct peer_link *l)
{
    if (!l->sweep && l->wants_count > 0) sweep_start(n, l);
    l->sweep_more = false;
    if (!l->sweep || n->failed) return;
    bool walked = false;
    for (uint32_t i = 0; i < SWEEP_STEPS && !walked && !n->failed; i++)
        node_fail(n, sweep_walk(l->sweep, FORCE(SWEEP_SLOW) ? 1 : SWEEP_CELLS, &walked));
    l->sweep_more = !walked;
    if (walked && !n->failed) sweep_send(n, l);
}

/* The peer was sent all entries of this node that there are. */
static void own_sent(struct node *n, struct peer_link *l)
{
    if (l->resync.is_checkpoint_due) checkpoint_send(n, l, n->own);
    l->resync.is_checkpoint_due = false;
    acks_sent_all(n, l);
    barrier_reply(n, l);
    tidy_tell_spread(n, l, l->cursor);
    tidy_tell_cut(n, l, l->cursor);
    if (!l->end_due || l->cursor == 0) return; /* who was linked before the first entry is to hear of its end, too */
    l->end_due = false;
    tell_end(n, l, n->own);
}

/* A client waits until peers have its writes on disk: behind them goes a heartbeat, which asks for that. */
static void ask_to_confirm(struct node *n, struct peer_link *l)
{
    const uint64_t to = n->acks.wanted_to, sent = l->wholes_count > 0 ? l->wholes[l->wholes_count - 1] : l->whole;
    if (l->asked_to >= to || l->whole >= to || sent < to) return;
    l->asked_to = sent;
    heartbeat_send(n, l);
}

/* Whether the peer is told now what of its entries is on disk here. */
static bool confirms(const struct node *n, struct peer_link *l)
{
    if (!l->tell_due) return false;
    uint32_t replica = l->confirm_to > 0 ? link_replica(n, l) : REPLICA_NONE;
    bool is_asked = replica != REPLICA_NONE && digest_claim(&l->digest, replica).told_durable < l->confirm_to;
    return is_asked || n->now_ms - l->told_ms >= CONFIRM_MS;
}

void lanes_pump(struct node *n, struct peer_link *l)
{
    if (l->stage != LINK_TALKING || n->failed || !link_has_room(l)) return;
    if (confirms(n, l)) sync_send_digest(n, l, link_replica(n, l));
    if (!l->digest.heard_whole) return;
    pump_fresh(n, l);
    if (l->cursor == own_top(n)) own_sent(n, l);
    ask_to_confirm(n, l);
    pump_serving(n, l);
    pump_sweep(n, l);
}

uint64_t lanes_wake_at_ms(const struct node *n, const struct peer_link *l)
{
    uint64_t wake = UINT64_MAX;
    if (l->stage != LINK_TALKING || !link_has_room(l)) return wake;
    if (l->tell_due && l->told_ms + CONFIRM_MS < wake) wake = l->told_ms + CONFIRM_MS;
    if (!l->digest.heard_whole) return wake;
    const bool has_fresh = l->cursor < own_top(n) && !wants_own(n, l);
    const uint64_t fresh_at_ms = (l->fresh_ms / PACE_MS + 1) * PACE_MS;
    if (has_fresh && fresh_at_ms < wake) wake = fresh_at_ms;
    if (l->sweep_more || (!l->sweep && l->wants_count > 0)) wake = n->now_ms;
    return wake;
}
