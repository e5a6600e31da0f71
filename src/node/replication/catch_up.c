/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/catch_up.h"

#include "node/context.h"
#include "node/peers/peer_wait.h"

struct catch_up {
    struct catch_up_status status;
    enum catch_up_state state;
    uint64_t began_ms, poll;
    uint64_t tick_at_ms;    /* the node's, as last published */
    bool is_alone;          /* likewise */
    uint64_t round_ends_ms; /* at the latest; 0: no client waits */
};

static void poll_members(struct node *n, enum catch_up_state state)
{
    struct catch_up *c = n->catch_up;
    c->state = state;
    c->began_ms = n->now_ms;
    c->poll = barrier_poll_start(n).round;
    FOR_EACH_MEMBER (n, m) peer_wait_restart(m, BARRIER_POLL);
}

void catch_up_begin(struct node *n)
{
    struct catch_up *c = n->catch_up;
    atomic_store(&c->status.current_until_ms, 0);
    atomic_store(&c->status.stall.held_until_ms, UINT64_MAX);
    c->round_ends_ms = 0;
    poll_members(n, CATCH_UP_BLOCKING);
}

void catch_up_fall_behind(struct node *n)
{
    if (n->catch_up->state == CATCH_UP_DONE) poll_members(n, CATCH_UP_BEHIND);
}

bool catch_up_is_overdue(const struct node *n)
{
    return n->catch_up->state != CATCH_UP_DONE && n->now_ms >= n->catch_up->began_ms + timeout_ms(n, TIMEOUT_CATCH_UP);
}

void catch_up_start(struct node *n)
{
    if (!membership_has_members(&n->members)) return;
    /* The first dial is under way. */
    FOR_EACH_MEMBER (n, m) m->coordination.redial_ms = n->now_ms + timeout_ms(n, TIMEOUT_REDIAL);
    catch_up_begin(n);
}

void catch_up_after_stall(struct node *n)
{
    struct catch_up *c = n->catch_up;
    atomic_store(&c->status.stall.began_ms, atomic_load(&c->status.stall.stepped_ms));
    atomic_store(&c->status.stall.resumed_ms, n->now_ms);
    atomic_store(&c->status.stall.discards_until_ms, UINT64_MAX);
    stats_add(n->stats, STAT_stalls, 1);
    if (!c->is_alone) catch_up_begin(n);
}

/* --- Entries of unreachable members --- */

/* A silent peer may not receive the request for them. */
static struct peer_link *find_relay(const struct node *n, uint32_t replica, const struct peer_link *owner)
{
    FOR_EACH_PEER (n, l) {
        if (l != owner && !n->members.members[l->member].coordination.is_silent && barrier_has_more(n, l, replica))
            return l;
    }
    return NULL;
}

static bool is_unresponsive(const struct node *n, const struct peer_link *l)
{
    return n->members.members[l->member].coordination.is_silent &&
           n->now_ms - l->heard_ms >= timeout_ms(n, TIMEOUT_RECENT_TRAFFIC);
}

static bool awaits_relay_of(struct node *n, uint32_t replica, uint64_t limit_ms)
{
    struct replica_sync *sync = &n->syncs[replica];
    const uint64_t known = replicas_version(n->replicas, replica)->known;
    if (sync->reported <= known) return false;
    struct peer_link *owner = link_of_owner(n, replica);
    struct relay_wait *w = &sync->relay;
    /* The owner's new link cancels the relay, and its replies follow the missing entries. If it stayed silent, the
     * node would take the lock without them, or close the link again while the owner scans for them. */
    if (owner && known < w->to && owner->id != w->owner_link) {
        w->owner_link = owner->id;
        peer_wait_restart(&n->members.members[owner->member], BARRIER_POLL);
        peer_wait_restart(&n->members.members[owner->member], BARRIER_LOCK);
        return region_includes(&n->members.members[owner->member]);
    }
    struct peer_link *relay = !owner || is_unresponsive(n, owner) ? find_relay(n, replica, owner) : NULL;
    if (!relay) return false;
    /* While the owner is linked, its entries are not accepted from others (gossip.c). */
    if (owner) link_close(n, owner, "it does not answer, and another peer has more of its writes");
    const bool is_new = known >= w->to;
    const bool is_foreign =
        region_is_foreign_replica(n, replica) || !region_includes(&n->members.members[relay->member]);
    if (is_new) w->to = digest_lookup(&relay->digest, replica).known;
    if (is_new) w->began_ms = n->now_ms;
    if (is_new || (w->accepted != sync_progress(sync) && !is_foreign)) w->since_ms = n->now_ms;
    w->accepted = sync_progress(sync);
    const bool is_backlog = w->to > known + bulk_backlog(n);
    const uint64_t waited_ms = n->now_ms - w->since_ms;
    if (waited_ms >= (is_foreign ? limit_ms : NO_PROGRESS_MS)) return false;
    if (!is_foreign && (is_backlog || waited_ms >= timeout_ms(n, TIMEOUT_BACKLOG))) catch_up_fall_behind(n);
    /* A request repeats the blocks that are on their way, which on a slow link take long. So requests back off. */
    const uint64_t age_ms = n->now_ms - w->began_ms;
    if (age_ms >= timeout_ms(n, TIMEOUT_REPLY) && n->now_ms - w->asked_ms < age_ms / 2) return true;
    const bool is_arriving = is_backlog && !is_new && waited_ms < timeout_ms(n, TIMEOUT_REPLY);
    if (sync->accepted < w->to && !is_arriving) {
        w->asked_ms = n->now_ms;
        sync_request_missing(n, relay, replica);
    }
    return true;
}

bool catch_up_awaits_relay(struct node *n, uint64_t limit_ms)
{
    bool waits = false;
    for (uint32_t i = 1; i < n->syncs_count && !n->journal_full; i++) waits |= awaits_relay_of(n, i, limit_ms);
    return waits;
}

/* --- The step --- */

/* Rule (2). */
static bool awaits_member(struct node *n, struct member *m)
{
    const struct peer_link *l = region_link(n, m);
    const bool matters = n->catch_up->state == CATCH_UP_BLOCKING ? member_is_active(m) : region_includes(m);
    if (!matters || (l && l->barrier.out[BARRIER_POLL].answered >= n->catch_up->poll)) return false;
    return peer_wait_judge(n, m, BARRIER_POLL) <= PEER_HAS_BACKLOG;
}

static void advance(struct node *n, bool lock_has_waiters)
{
    struct catch_up *c = n->catch_up;
    if (c->state == CATCH_UP_BLOCKING && catch_up_is_overdue(n)) {
        c->state = CATCH_UP_BEHIND;
        stats_add(n->stats, STAT_catch_up_timeouts, 1);
    }
    const bool is_blocking = c->state == CATCH_UP_BLOCKING;
    bool waits = false;
    FOR_EACH_MEMBER (n, m) waits |= awaits_member(n, m);
    waits = waits || catch_up_awaits_relay(n, timeout_ms(n, is_blocking ? TIMEOUT_CATCH_UP : TIMEOUT_REPLY)) ||
            (is_blocking ? resync_is_pending(n) : resync_is_due(n, true));
    n->wake.barrier |= waits; /* so that a new link is polled at once */
    if (!waits) c->state = CATCH_UP_DONE;
    /* A read barrier ends a probation (node/gc/outage.h). */
    if (waits && !is_blocking && outage_is_on_probation(n) && lock_has_waiters)
        (void)barrier_request(node_barrier_rounds(n));
}

static bool holds_clients(const struct catch_up *c)
{
    return c->state == CATCH_UP_BLOCKING || atomic_load(&c->status.awaits_probe);
}

static void publish(struct node *n)
{
    struct catch_up *c = n->catch_up;
    struct catch_up_status *s = &c->status;
    const uint64_t stall_at_ms = n->wake.tick_ms + STALL_MS;
    c->is_alone = atomic_load(&node_barrier_rounds(n)->is_alone);
    c->tick_at_ms = n->wake.tick_ms;
    atomic_store(&s->stall.stall_at_ms, stall_at_ms);
    atomic_store(&s->stall.stepped_ms, n->now_ms > 0 ? n->now_ms : 1);
    if (holds_clients(c)) {
        atomic_store(&s->current_until_ms, 0);
        return;
    }
    if (initial_sync_blocks(n))
        atomic_store(&s->stall.held_until_ms, UINT64_MAX);
    else if (atomic_load(&s->stall.held_until_ms) == UINT64_MAX)
        atomic_store(&s->stall.held_until_ms, n->now_ms);
    if (atomic_load(&s->stall.discards_until_ms) == UINT64_MAX)
        atomic_store(&s->stall.discards_until_ms, n->now_ms + DISCARD_MS);
    atomic_store(&s->current_until_ms, c->is_alone ? UINT64_MAX : stall_at_ms);
}

static void end_round(struct node *n)
{
    struct catch_up *c = n->catch_up;
    struct barrier_rounds *rounds = &c->status.rounds;
    if (c->round_ends_ms == 0) c->round_ends_ms = n->now_ms + timeout_ms(n, TIMEOUT_CATCH_UP);
    if (holds_clients(c) || (n->fenced && n->now_ms < c->round_ends_ms)) return;
    const uint64_t round = atomic_fetch_add(&rounds->started, 1) + 1;
    if (!n->fenced) atomic_store(&rounds->completed, round);
    atomic_store(&rounds->ended, round);
    c->round_ends_ms = 0;
}

void catch_up_step(struct node *n, bool lock_has_waiters, bool awaits_probe)
{
    struct catch_up *c = n->catch_up;
    const bool is_running = c->state != CATCH_UP_DONE;
    if (is_running) advance(n, lock_has_waiters);
    const bool has_first_peer = c->is_alone && !atomic_load(&node_barrier_rounds(n)->is_alone);
    const bool has_changed = awaits_probe != atomic_load(&c->status.awaits_probe);
    if (has_changed) atomic_store(&c->status.awaits_probe, awaits_probe);
    if (is_running || has_changed || has_first_peer || c->tick_at_ms != n->wake.tick_ms) publish(n);
    if (!barrier_has_ended(&c->status.rounds, atomic_load(&c->status.rounds.wanted))) end_round(n);
}

bool catch_up_is_timed(const struct node *n)
{
    return n->catch_up->state != CATCH_UP_DONE || n->catch_up->round_ends_ms > 0;
}

enum catch_up_state catch_up_state(const struct node *n)
{
    return n->catch_up->state;
}

struct catch_up_status *catch_up_status(struct node *n)
{
    return &n->catch_up->status;
}

static const char *check(const struct node *n)
{
    const struct catch_up *c = n->catch_up;
    if (c->state == CATCH_UP_BLOCKING && !catch_up_is_needed(&c->status, n->now_ms))
        return "catch_up.h: clients wait while the node catches up";
    return c->state != CATCH_UP_DONE && c->poll == 0 ? "catch_up.h (2): the members have been polled" : NULL;
}

const struct node_part catch_up_part = { .size = sizeof(struct catch_up), .check = check };
