/* SPDX-License-Identifier: Apache-2.0 */
#include "node/meters/event_acks.h"

#include "node/context.h"
#include "node/meters/event_status.h"
#include "node/peer_rounds.h"
#include "node/peers/peer_wait.h"
#include "node/staging.h"

enum event_acks_state { EVENTS_REPLICATED, EVENTS_SUSPENDED, EVENTS_RESUMED };

struct open_round {
    uint64_t number, commit;
    uint64_t since_ms; /* when its timeout started; UINT64_MAX: not yet */
};

struct event_acks {
    struct peer_rounds shared;
    enum event_acks_state state;
    struct open_round *rounds; /* oldest first, and at most one for each commit */
    uint32_t count, cap;
};

struct peer_rounds *node_peer_rounds(const struct node *n)
{
    return &n->event_acks->shared;
}

/* Opens the latest round that has started, for all that clients have asked for so far. */
static void open_round(struct node *n)
{
    struct event_acks *a = n->event_acks;
    const uint64_t number = atomic_load(&a->shared.started);
    const uint64_t commit = greater(atomic_load(&a->shared.commit), n->commits.published);
    if (a->count > 0 && a->rounds[a->count - 1].commit == commit) {
        a->rounds[a->count - 1].number = number;
        return;
    }
    struct open_round *rounds = node_grow(n, a->rounds, a->count, &a->cap, sizeof *rounds);
    if (!rounds) return;
    a->rounds = rounds;
    rounds[a->count++] = (struct open_round){ number, commit, UINT64_MAX };
    if (n->config.durability_sync) staging_expedite(n, n->commits.published); /* its sync may have been deferred */
}

static void take_request(struct node *n)
{
    struct event_acks *a = n->event_acks;
    if (atomic_load(&a->shared.wanted) <= atomic_load(&a->shared.started)) return;
    atomic_fetch_add(&a->shared.started, 1);
    if (a->state != EVENTS_SUSPENDED) open_round(n);
}

/* --- Judging the oldest round --- */

static bool has_connected_peer(const struct node *n)
{
    FOR_EACH_MEMBER (n, m) {
        if (region_includes(m) && member_is_connected(m) && !peer_has_stopped(n, m)) return true;
    }
    return false;
}

static uint64_t deadline_ms(const struct node *n, const struct open_round *round)
{
    if (round->since_ms == UINT64_MAX) return UINT64_MAX;
    return greater(round->since_ms, peer_wait_resumed_ms(n)) + timeout_ms(n, TIMEOUT_REPLY);
}

static bool is_confirmed(const struct node *n, const struct open_round *round)
{
    if (round->commit > n->commits.synced) return false;
    const struct ack_mark mark = ack_mark_of(n, round->commit);
    FOR_EACH_PEER (n, l) {
        if (region_includes(&n->members.members[l->member]) && ack_peers_link_has(n, l, mark)) return true;
    }
    return false;
}

/* Rules (1), (3) and (4). */
static void end_confirmed(struct node *n)
{
    struct event_acks *a = n->event_acks;
    uint32_t done = 0;
    while (done < a->count && is_confirmed(n, &a->rounds[done])) done++;
    if (done == 0) return;
    const bool was_probe = a->state == EVENTS_SUSPENDED;
    atomic_store(&a->shared.ended, was_probe ? atomic_load(&a->shared.started) : a->rounds[done - 1].number);
    a->count -= done;
    memmove(a->rounds, a->rounds + done, a->count * sizeof *a->rounds);
    a->state = was_probe ? EVENTS_RESUMED : EVENTS_REPLICATED;
    if (was_probe) open_round(n);
}

/* Rules (2) and (3). It also replaces a probe that is late. */
static void suspend(struct node *n)
{
    struct event_acks *a = n->event_acks;
    a->state = EVENTS_SUSPENDED;
    a->count = 0;
    open_round(n);
}

static bool is_late(const struct node *n)
{
    return n->event_acks->count > 0 && n->now_ms >= deadline_ms(n, n->event_acks->rounds);
}

static void judge_rounds(struct node *n)
{
    struct event_acks *a = n->event_acks;
    if (a->state == EVENTS_SUSPENDED) {
        if (is_late(n)) suspend(n);
        end_confirmed(n);
        if (a->state == EVENTS_SUSPENDED) return;
    }
    end_confirmed(n);
    if (a->count == 0 || (!is_late(n) && has_connected_peer(n))) return;
    stats_add(n->stats, STAT_barrier_timeouts, is_late(n));
    suspend(n);
}

/* --- The rounds that stay open --- */

static void start_timeouts(struct node *n)
{
    struct event_acks *a = n->event_acks;
    const uint64_t acknowledged = n->config.durability_sync ? n->commits.synced : n->commits.written;
    for (uint32_t i = a->count; i-- > 0 && a->rounds[i].since_ms == UINT64_MAX;) {
        if (a->rounds[i].commit <= acknowledged) a->rounds[i].since_ms = n->now_ms;
    }
}

/* A commit has no mark until it is on this node's disk. A former replica ID is left to the regular digests. */
static uint64_t find_awaited_seq(const struct node *n)
{
    const struct event_acks *a = n->event_acks;
    uint32_t synced = a->count;
    while (synced > 0 && a->rounds[synced - 1].commit > n->commits.synced) synced--;
    const struct ack_mark mark = synced > 0 ? ack_mark_of(n, a->rounds[synced - 1].commit) : (struct ack_mark){ 0 };
    return mark.replica == n->own ? mark.seq : 0;
}

void event_acks_step(struct node *n)
{
    struct event_acks *a = n->event_acks;
    take_request(n);
    if (a->count == 0) return;
    judge_rounds(n);
    start_timeouts(n);
    if (event_status_set(n, find_awaited_seq(n), a->state != EVENTS_REPLICATED)) sync_send_options_to_all(n);
    if (a->state == EVENTS_SUSPENDED && peer_rounds_ended(&a->shared) < atomic_load(&a->shared.started))
        atomic_store(&a->shared.ended, atomic_load(&a->shared.started));
}

/* A longer gap between steps would count as a stall. No client waits for a probe, so it needs no timer. */
uint64_t event_acks_wake_at_ms(const struct node *n)
{
    const struct event_acks *a = n->event_acks;
    if (a->count == 0 || a->state == EVENTS_SUSPENDED) return UINT64_MAX;
    return lesser(deadline_ms(n, a->rounds), n->now_ms + n->config.barrier_period_ms);
}

static const char *check(const struct node *n)
{
    const struct event_acks *a = n->event_acks;
    const bool has_clients = peer_rounds_ended(&a->shared) < atomic_load(&a->shared.started);
    if (a->state == EVENTS_SUSPENDED)
        return a->count == 1 && !has_clients ? NULL : "event_acks.h (3): only the probe is open while suspended";
    if (a->count == 0 && has_clients) return "event_acks.h (1): a round that has not ended is open";
    if (a->count == 0 && a->state == EVENTS_RESUMED) return "event_acks.h (4): a round covers the earlier events";
    return is_late(n) ? "event_acks.h (2): a round ends by its timeout" : NULL;
}

static void release(struct node *n)
{
    mem_free(n->event_acks->rounds);
}

const struct node_part event_acks_part = { .size = sizeof(struct event_acks), .release = release, .check = check };
