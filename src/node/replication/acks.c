/* SPDX-License-Identifier: Apache-2.0 */
/* acks: a commit maps to a seq of this node's replica, and a peer's digests report how much of that is on its disk. So
 * waiting needs only a heartbeat after the entries, which makes the peer confirm promptly (send_scheduler.c).
 *
 * Only connected peers with a matching history count, since an unreachable peer's disk may be gone.
 *
 * Each disk counts once. A peer that loses power leaves its link open, and may return under another name and replica
 * ID, so neither identifies a disk. But only one process at a time can use a data directory. So confirmations add up
 * only if their senders ran at the same time: each has answered a heartbeat since the newest of them connected. */
#include "node/replication/acks.h"

#include "keyspace/receipts/receipts.h"
#include "node/context.h"
#include "node/peers/heartbeat.h"
#include "node/staging.h"

#define CLOSING_MS 1000u /* the longest wait once the node is stopping or leaving */
#define POLL_MS 20u

struct ack_waiting {
    struct ack_wanted wanted;
    uint64_t ticket, until_ms; /* UINT64_MAX: no timeout */
    uint64_t shown;            /* the last commit that the client may have read before it asked */
    struct buffer originals;   /* struct ack_mark: the entries of replays and forwarded steps until then */
};

/* The last seq of a commit. After a reassignment it may belong to this node's former replica ID. */
struct ack_mark {
    uint32_t replica;
    uint64_t seq;
};

struct acks {
    struct ack_waiting *items;
    uint32_t count, cap;
    uint64_t wake_ms;                 /* the earliest timeout */
    uint64_t poll_at_ms;              /* when peers may next be asked about the originals of replays */
    uint64_t heartbeats_ms;           /* when ask_who_is_running last sent heartbeats */
    uint64_t wanted_to;               /* the highest own seq that a client waits for; 0: none */
    struct ack_mark marks[ACK_MARKS]; /* by the number of a commit on disk */
    struct ack_mark former;           /* where this node's former replica id ended, ... */
    uint64_t former_commit;           /* ... with this commit */
};

static void release(struct node *n)
{
    struct acks *acks = n->acks;
    for (uint32_t i = 0; i < acks->count; i++) buffer_release(&acks->items[i].originals);
    mem_free(acks->items);
}

void acks_synced(struct node *n, uint64_t commit, uint64_t seq)
{
    n->acks->marks[commit % ACK_MARKS] = (struct ack_mark){ n->own, seq };
    n->wake.acks = true;
}

/* A block omits entries that were superseded beyond its end, so a peer that confirms a seq may hold neither that entry
 * nor its successor. A confirmation counts only for seqs at which the peer had been sent all entries. */
void acks_sent_all(struct node *n, struct peer_link *l)
{
    const uint32_t last = l->acks.pending_count > 0 ? l->acks.pending_count - 1 : 0;
    if (l->cursor <= l->acks.covered || (l->acks.pending_count > 0 && l->acks.pending[last] == l->cursor)) return;
    /* When the list is full, every other seq is kept, including the first. */
    if (l->acks.pending_count == sizeof l->acks.pending / sizeof *l->acks.pending) {
        l->acks.pending_count /= 2;
        for (uint32_t i = 0; i < l->acks.pending_count; i++) l->acks.pending[i] = l->acks.pending[2 * i];
    }
    l->acks.pending[l->acks.pending_count++] = l->cursor;
    acks_confirmed(n, l);
}

void acks_confirmed(struct node *n, struct peer_link *l)
{
    const uint64_t confirmed = n->members.members[l->member].confirmed;
    uint32_t reached = 0;
    while (reached < l->acks.pending_count && l->acks.pending[reached] <= confirmed)
        l->acks.covered = l->acks.pending[reached++];
    l->acks.pending_count -= reached;
    memmove(l->acks.pending, l->acks.pending + reached, l->acks.pending_count * sizeof *l->acks.pending);
    n->wake.acks |= reached > 0;
}

/* If a client waits for entries that have been sent, a heartbeat asks the peer to confirm them. */
void acks_ask_to_confirm(struct node *n, struct peer_link *l)
{
    const uint64_t to = acks_wanted_to(n),
                   sent = l->acks.pending_count > 0 ? l->acks.pending[l->acks.pending_count - 1] : l->acks.covered;
    if (l->acks.asked_to >= to || l->acks.covered >= to || sent < to) return;
    l->acks.asked_to = sent;
    heartbeat_send(n, l);
}

void acks_link_rewound(struct peer_link *l)
{
    l->acks.asked_to = 0;
    l->acks.pending_count = 0;
}

void acks_proposal_aborted(struct node *n)
{
    for (struct ack_mark *mark = n->acks->marks; mark < n->acks->marks + ACK_MARKS; mark++) {
        if (mark->replica == n->own && mark->seq > n->own_seq) mark->seq = n->own_seq;
    }
    n->wake.acks = true;
}

void acks_reassigned(struct node *n, uint32_t from, uint64_t divergence)
{
    n->acks->former = (struct ack_mark){ from, divergence };
    n->acks->former_commit = n->commits.synced;
    for (uint32_t i = 0; i < ACK_MARKS; i++) {
        struct ack_mark *mark = &n->acks->marks[i];
        if (mark->replica != from) continue;
        if (mark->seq > n->incarnation_start)
            mark->replica = n->own;
        else
            mark->seq = divergence; /* a peer at this version has all of the old ID */
    }
}

/* The commit must be synced. For one that has left the ring, a later mark of the same replica ID is used: it demands
 * more, but the peers have had time to confirm it. */
static struct ack_mark mark_of(const struct node *n, uint64_t commit)
{
    if (commit == 0) return (struct ack_mark){ n->own, n->incarnation_start }; /* a read shows the recovered state */
    uint64_t synced = n->commits.synced;
    uint64_t oldest = synced >= ACK_MARKS ? synced - ACK_MARKS + 1 : 1;
    if (commit < oldest && commit <= n->acks->former_commit) return n->acks->former;
    return n->acks->marks[(commit > oldest ? commit : oldest) % ACK_MARKS];
}

static bool has_on_disk(const struct node *n, const struct peer_link *l, struct ack_mark mark)
{
    const struct member *m = &n->members.members[l->member];
    if (resync_peer_is_stale(n, l, mark.replica)) return false;
    if (mark.replica == n->own) return m->checked && l->acks.covered >= mark.seq;
    const struct digest_entry peer = digest_lookup(&l->digest, mark.replica);
    return digest_entry_matches(&peer) && peer.durable >= mark.seq;
}

/* A client waits for its last write, for its first one if that was under a former replica ID, and for what it may have
 * read. */
struct ack_marks {
    struct ack_mark last, first, shown;
    struct bytes originals;
};

static bool has_originals(const struct node *n, const struct peer_link *l, struct bytes originals)
{
    const struct ack_mark *marks = (const void *)originals.ptr;
    for (size_t i = 0; i < originals.len / sizeof *marks; i++) {
        if (!has_on_disk(n, l, marks[i])) return false;
    }
    return true;
}

static void add_original(const struct node *n, struct ack_waiting *w, uint32_t replica, uint64_t seq)
{
    const uint64_t known = seq > 0 ? replicas_version(n->replicas, replica)->known : 0; /* a reassignment lowers it */
    const struct ack_mark mark = { replica, lesser(seq, known) };
    if (mark.seq > 0) buffer_bytes(&w->originals, bytes_of(&mark, sizeof mark));
}

static void note_originals(struct node *n, struct ack_waiting *w)
{
    struct receipts *r = n->receipts;
    spinlock_take(&r->lock);
    for (uint32_t i = 0; i < r->logs_count; i++) add_original(n, w, r->logs[i]->replica, r->logs[i]->replayed_seq);
    spinlock_give(&r->lock);
    for (uint32_t i = 1; w->wanted.has_forwarded && i < replicas_count(n->replicas); i++) {
        if (i != n->own && !region_is_foreign_replica(n, i)) add_original(n, w, i, UINT64_MAX);
    }
    if (w->wanted.has_forwarded) n->acks->poll_at_ms = 0;
    node_fail(n, buffer_end(&w->originals));
    if (w->wanted.commit < n->commits.appended) w->wanted.commit = n->commits.appended; /* for this node's disk */
}

/* Peers confirm entries promptly only to their owner. */
static void poll_for_originals(struct node *n)
{
    if (n->now_ms >= n->acks->poll_at_ms) {
        (void)barrier_poll_start(n);
        n->acks->poll_at_ms = n->now_ms + POLL_MS;
    }
    if (n->acks->poll_at_ms < n->acks->wake_ms) n->acks->wake_ms = n->acks->poll_at_ms;
}

static bool has_confirmed(const struct node *n, const struct peer_link *l, const struct ack_marks *marks)
{
    if (l->cursor == UINT64_MAX || !has_originals(n, l, marks->originals)) return false;
    return has_on_disk(n, l, marks->last) && has_on_disk(n, l, marks->first) && has_on_disk(n, l, marks->shown);
}

/* A peer's digests answer the options that this node sends when the link is established. */
static bool was_running_at(const struct peer_link *l, uint64_t time_ms)
{
    return l->established_ms == time_ms || l->answered_us / 1000 > time_ms;
}

static uint32_t peers_with(const struct node *n, const struct ack_marks *marks)
{
    uint64_t newest_ms = 0;
    FOR_EACH_PEER (n, l) {
        if (l->established_ms > newest_ms && has_confirmed(n, l, marks)) newest_ms = l->established_ms;
    }
    uint32_t peers = 0;
    FOR_EACH_PEER (n, l) peers += was_running_at(l, newest_ms) && has_confirmed(n, l, marks);
    return peers;
}

/* After a new link has come up, waiting clients need not wait for the other links' regular heartbeats. */
static void ask_who_is_running(struct node *n)
{
    uint64_t newest_ms = 0;
    FOR_EACH_PEER (n, l) newest_ms = greater(newest_ms, l->established_ms);
    if (n->acks->heartbeats_ms > newest_ms) return;
    if (n->now_ms == newest_ms) {
        n->acks->wake_ms = lesser(n->acks->wake_ms, newest_ms + 1);
        return;
    }
    n->acks->heartbeats_ms = n->now_ms;
    FOR_EACH_PEER (n, l) {
        if (!was_running_at(l, newest_ms)) heartbeat_send(n, l);
    }
}

static void answer(struct node *n, uint64_t ticket, const struct acked *acked)
{
    struct action *a = node_act(n, ACTION_ACKED);
    if (!a) return;
    a->as.acked.ticket = ticket;
    a->as.acked.acked = *acked;
}

void acks_take(struct node *n, const struct event *event)
{
    struct acks *acks = n->acks;
    struct ack_waiting *items = node_grow(n, acks->items, acks->count, &acks->cap, sizeof *items);
    if (!items) return;
    acks->items = items;
    const struct ack_wanted *wanted = &event->as.ack.wanted;
    uint64_t left_ms = UINT64_MAX - n->now_ms;
    bool is_bounded = wanted->timeout_ms > 0 && wanted->timeout_ms < left_ms;
    acks->items[acks->count++] =
        (struct ack_waiting){ .wanted = *wanted,
                              .ticket = event->as.ack.ticket,
                              .until_ms = is_bounded ? n->now_ms + wanted->timeout_ms : UINT64_MAX,
                              .shown = n->commits.published };
    if (wanted->commit == ACK_ALL) acks->items[acks->count - 1].wanted.commit = n->commits.appended;
    const bool needs_originals = wanted->has_replay || wanted->has_forwarded;
    if (needs_originals) note_originals(n, &acks->items[acks->count - 1]);
    if (wanted->commit == ACK_ALL || needs_originals) staging_expedite_blocks(n);
    if (n->config.durability_sync) staging_expedite(n, n->commits.published); /* a chosen proposal would wait */
    n->wake.acks = true;
}

void acks_cancel(struct node *n, uint64_t ticket)
{
    for (uint32_t i = 0; i < n->acks->count; i++) {
        if (n->acks->items[i].ticket == ticket) n->acks->items[i].until_ms = 0;
    }
    n->wake.acks = true;
}

static bool is_on_local_disk(const struct node *n, const struct ack_waiting *w)
{
    return w->wanted.commit <= n->commits.synced && w->shown <= n->commits.synced;
}

static struct ack_marks marks_of(const struct node *n, const struct ack_waiting *w)
{
    const bool is_synced = is_on_local_disk(n, w);
    struct ack_marks marks = { .last =
                                   is_synced ? mark_of(n, w->wanted.commit) : (struct ack_mark){ .replica = n->own },
                               .shown = mark_of(n, lesser(w->shown, n->commits.synced)),
                               .originals = buffer_view(&w->originals) };
    marks.first = is_synced && w->wanted.first > 0 ? mark_of(n, w->wanted.first) : marks.last;
    if (marks.first.replica == n->own) marks.first = marks.last; /* the last implies the first */
    return marks;
}

static bool mark_equal(struct ack_mark a, struct ack_mark b)
{
    return a.replica == b.replica && a.seq == b.seq;
}

static bool marks_equal(const struct ack_marks *a, const struct ack_marks *b)
{
    return mark_equal(a->last, b->last) && mark_equal(a->first, b->first) && mark_equal(a->shown, b->shown) &&
           a->originals.len + b->originals.len == 0;
}

static void acks_ask_for(struct node *n, struct ack_mark mark)
{
    if (mark.replica == n->own && mark.seq > n->acks->wanted_to) n->acks->wanted_to = mark.seq;
}

void acks_step(struct node *n)
{
    struct acks *acks = n->acks;
    if (acks->count == 0 || (!n->wake.acks && n->now_ms < acks->wake_ms)) return;
    /* A stopping node shortens all waits, and finally ends them. */
    bool is_closing = n->stopping || keyspace_writes_refused(n->keyspace) == ERR_CLOSED;
    uint64_t latest_ms = n->stopped ? 0 : is_closing ? n->now_ms + CLOSING_MS : UINT64_MAX;
    uint32_t kept = 0, peers = 0;
    /* The marks for which `peers` was counted; many clients wait for the same ones. */
    struct ack_marks counted = { 0 };
    acks->wake_ms = UINT64_MAX;
    acks->wanted_to = 0;
    for (uint32_t i = 0; i < acks->count; i++) {
        struct ack_waiting w = acks->items[i];
        bool is_synced = is_on_local_disk(n, &w);
        const struct ack_marks marks = marks_of(n, &w);
        if (is_synced && !marks_equal(&marks, &counted)) peers = peers_with(n, &marks);
        if (is_synced) counted = marks;
        struct acked acked = { .peers = is_synced ? peers : 0, .local = is_synced };
        bool is_enough = acked.peers >= w.wanted.peers && (acked.local || !w.wanted.local);
        if (w.until_ms > latest_ms) w.until_ms = latest_ms;
        if (is_enough || n->now_ms >= w.until_ms) {
            answer(n, w.ticket, &acked);
            buffer_release(&w.originals);
            continue;
        }
        if (w.until_ms < acks->wake_ms) acks->wake_ms = w.until_ms;
        if (w.originals.len > 0) poll_for_originals(n);
        acks_ask_for(n, marks.last);
        acks_ask_for(n, marks.shown);
        acks->items[kept++] = w;
    }
    acks->count = kept;
    if (kept > 0) ask_who_is_running(n);
    n->wake.acks = false;
}

uint64_t acks_wake_at_ms(const struct node *n)
{
    return n->acks->count > 0 ? n->acks->wake_ms : UINT64_MAX;
}

uint64_t acks_wanted_to(const struct node *n)
{
    return n->fenced ? greater(n->own_seq, n->acks->wanted_to) : n->acks->wanted_to;
}

const struct node_part acks_part = { .size = sizeof(struct acks), .release = release };
