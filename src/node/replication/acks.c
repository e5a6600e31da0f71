/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/acks.h"

#include "keyspace/receipts/receipts.h"
#include "node/context.h"
#include "node/replication/ack_peers.h"
#include "node/staging.h"

#define CLOSING_MS 1000u /* the longest wait once the node is stopping or leaving */
#define POLL_MS 20u

struct ack_wait {
    struct ack_wanted wanted;
    uint64_t ticket;
    uint64_t deadline_ms;    /* UINT64_MAX: none */
    uint64_t read_commit;    /* rule (2): the last that the client may have read before it asked */
    struct buffer elsewhere; /* rule (3): struct ack_mark */
};

struct acks {
    struct ack_wait *items;
    uint32_t count, cap;
    uint64_t wake_ms;     /* the earliest deadline, poll or heartbeat */
    uint64_t poll_at_ms;  /* the earliest time for the next poll_peers */
    uint64_t awaited_seq; /* the highest own seq that a client waits for; 0: none */
};

/* --- Beginning a wait --- */

static void add_elsewhere(const struct node *n, struct ack_wait *w, uint32_t replica, uint64_t seq)
{
    if (seq == 0) return;
    const uint64_t known = replicas_version(n->replicas, replica)->known; /* a reassignment may have lowered it */
    const struct ack_mark mark = { replica, lesser(seq, known) };
    if (mark.seq > 0) buffer_bytes(&w->elsewhere, bytes_of(&mark, sizeof mark));
}

/* Rule (3). The node does not track which entries belong to which client, so it takes an upper bound: the newest entry
 * that any replay has relied on and, after a forwarded step, all that it has from the peers in its region. */
static void cover_writes_elsewhere(struct node *n, struct ack_wait *w)
{
    struct receipts *r = n->receipts;
    spinlock_take(&r->lock);
    for (uint32_t i = 0; i < r->logs_count; i++) add_elsewhere(n, w, r->logs[i]->replica, r->logs[i]->replayed_seq);
    spinlock_give(&r->lock);
    if (w->wanted.has_forwarded) {
        for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
            if (i != n->own && !region_is_foreign_replica(n, i)) add_elsewhere(n, w, i, UINT64_MAX);
        }
        n->acks->poll_at_ms = 0; /* those entries are new, so no earlier poll has covered them */
    }
    node_fail(n, buffer_end(&w->elsewhere));
    w->wanted.commit = greater(w->wanted.commit, n->commits.appended); /* it takes them to this node's disk */
}

void acks_take(struct node *n, const struct event *event)
{
    struct acks *acks = n->acks;
    struct ack_wait *items = node_grow(n, acks->items, acks->count, &acks->cap, sizeof *items);
    if (!items) return;
    acks->items = items;
    const struct ack_wanted *wanted = &event->as.ack.wanted;
    const bool has_deadline = wanted->timeout_ms > 0 && wanted->timeout_ms < UINT64_MAX - n->now_ms;
    struct ack_wait *w = &acks->items[acks->count++];
    *w = (struct ack_wait){ .wanted = *wanted,
                            .ticket = event->as.ack.ticket,
                            .deadline_ms = has_deadline ? n->now_ms + wanted->timeout_ms : UINT64_MAX,
                            .read_commit = n->commits.published };
    const bool is_elsewhere = wanted->has_replay || wanted->has_forwarded;
    if (is_elsewhere) cover_writes_elsewhere(n, w);
    /* The journal defers the sync of peers' entries, and of strict writes that a majority has, while no client waits.
     */
    if (is_elsewhere) staging_expedite_blocks(n);
    if (n->config.durability_sync) staging_expedite(n, n->commits.published);
    n->wake.acks = true;
}

void acks_cancel(struct node *n, uint64_t ticket)
{
    for (uint32_t i = 0; i < n->acks->count; i++) {
        if (n->acks->items[i].ticket == ticket) n->acks->items[i].deadline_ms = 0;
    }
    n->wake.acks = true;
}

/* --- Counting the disks --- */

static bool is_on_local_disk(const struct node *n, const struct ack_wait *w)
{
    return w->wanted.commit <= n->commits.synced && w->read_commit <= n->commits.synced;
}

/* A commit has no mark until it is on this node's disk. Until then, the target has only the reads that are. */
static struct ack_target target_of(const struct node *n, const struct ack_wait *w)
{
    struct ack_target target = { .last_write = { .replica = n->own },
                                 .first_write = { .replica = n->own },
                                 .last_read = ack_mark_of(n, lesser(w->read_commit, n->commits.synced)),
                                 .elsewhere = (const void *)w->elsewhere.ptr,
                                 .elsewhere_count = w->elsewhere.len / sizeof(struct ack_mark) };
    if (!is_on_local_disk(n, w)) return target;
    target.last_write = target.first_write = ack_mark_of(n, w->wanted.commit);
    if (w->wanted.first > 0) {
        const struct ack_mark first = ack_mark_of(n, w->wanted.first);
        if (first.replica != n->own) target.first_write = first; /* under one ID, the last write implies the first */
    }
    return target;
}

static bool is_same_mark(struct ack_mark a, struct ack_mark b)
{
    return a.replica == b.replica && a.seq == b.seq;
}

/* The last count in one step. Consecutive clients mostly have the same target, and counting visits every link. */
struct cached_count {
    struct ack_target target;
    uint32_t peers;
};

static uint32_t count_peers(const struct node *n, const struct ack_target *target, struct cached_count *cache)
{
    const bool is_cached = is_same_mark(target->last_write, cache->target.last_write) &&
                           is_same_mark(target->first_write, cache->target.first_write) &&
                           is_same_mark(target->last_read, cache->target.last_read) && target->elsewhere_count == 0 &&
                           cache->target.elsewhere_count == 0;
    if (!is_cached) *cache = (struct cached_count){ *target, ack_peers_count(n, target) };
    return cache->peers;
}

/* --- Ending a wait --- */

static void answer(struct node *n, struct ack_wait *w, struct acked acked)
{
    buffer_release(&w->elsewhere);
    struct action *a = node_act(n, ACTION_ACKED);
    if (!a) return;
    a->as.acked.ticket = w->ticket;
    a->as.acked.acked = acked;
}

/* A peer confirms entries promptly only to the node that wrote them. A poll makes it sync everything and send a digest
 * (barrier.h). A former replica ID is rare enough to wait for the regular digests. */
static void poll_peers(struct node *n)
{
    if (n->now_ms >= n->acks->poll_at_ms) {
        (void)barrier_poll_start(n);
        n->acks->poll_at_ms = n->now_ms + POLL_MS;
    }
    n->acks->wake_ms = lesser(n->acks->wake_ms, n->acks->poll_at_ms);
}

/* The send scheduler then sends the entries up to the mark without delay, and asks the peers to confirm them. */
static void await_mark(struct node *n, struct ack_mark mark)
{
    if (mark.replica == n->own) n->acks->awaited_seq = greater(n->acks->awaited_seq, mark.seq);
}

/* Answers the client and returns true, or else asks for what the wait still needs. */
static bool try_to_end(struct node *n, struct ack_wait *w, struct cached_count *cache)
{
    const struct ack_target target = target_of(n, w);
    const bool is_local = is_on_local_disk(n, w);
    const struct acked acked = { .peers = is_local ? count_peers(n, &target, cache) : 0, .local = is_local };
    const bool is_enough = acked.peers >= w->wanted.peers && (acked.local || !w->wanted.local);
    if (is_enough || n->now_ms >= w->deadline_ms) {
        answer(n, w, acked);
        return true;
    }
    n->acks->wake_ms = lesser(n->acks->wake_ms, w->deadline_ms);
    if (target.elsewhere_count > 0) poll_peers(n);
    await_mark(n, target.last_write);
    await_mark(n, target.last_read);
    return false;
}

/* A node that is stopping or leaving shortens all waits, and one that has stopped ends them. */
static uint64_t latest_deadline_ms(const struct node *n)
{
    if (n->stopped) return 0;
    const bool is_closing = n->stopping || keyspace_writes_refused(n->keyspace) == ERR_CLOSED;
    return is_closing ? n->now_ms + CLOSING_MS : UINT64_MAX;
}

void acks_step(struct node *n)
{
    struct acks *acks = n->acks;
    if (acks->count == 0 || (!n->wake.acks && n->now_ms < acks->wake_ms)) return;
    const uint64_t latest_ms = latest_deadline_ms(n);
    struct cached_count cache = { 0 };
    uint32_t kept = 0;
    acks->wake_ms = UINT64_MAX;
    acks->awaited_seq = 0;
    for (uint32_t i = 0; i < acks->count; i++) {
        struct ack_wait *w = &acks->items[i];
        w->deadline_ms = lesser(w->deadline_ms, latest_ms);
        if (!try_to_end(n, w, &cache)) acks->items[kept++] = *w;
    }
    acks->count = kept;
    if (kept > 0) acks->wake_ms = lesser(acks->wake_ms, ack_peers_send_heartbeats(n));
    n->wake.acks = false;
}

uint64_t acks_wake_at_ms(const struct node *n)
{
    return n->acks->count > 0 ? n->acks->wake_ms : UINT64_MAX;
}

/* A fenced node is about to change its replica ID, and wants its peers to confirm the entries under the present one. */
uint64_t acks_awaited_seq(const struct node *n)
{
    return n->fenced ? greater(n->own_seq, n->acks->awaited_seq) : n->acks->awaited_seq;
}

static const char *check(const struct node *n)
{
    const struct acks *acks = n->acks;
    if (acks->count == 0 && acks->awaited_seq > 0) return "acks.h: only a waiting client makes a seq awaited";
    for (const struct ack_wait *w = acks->items; w && w < acks->items + acks->count; w++) {
        if (w->read_commit > n->commits.published) return "acks.h (2): a client reads only published commits";
        if (!n->wake.acks && (acks->wake_ms > w->deadline_ms || n->now_ms >= w->deadline_ms))
            return "acks.h (1): a wait ends by its deadline";
    }
    return NULL;
}

static void release(struct node *n)
{
    struct acks *acks = n->acks;
    for (uint32_t i = 0; i < acks->count; i++) buffer_release(&acks->items[i].elsewhere);
    mem_free(acks->items);
}

const struct node_part acks_part = { .size = sizeof(struct acks), .release = release, .check = check };
