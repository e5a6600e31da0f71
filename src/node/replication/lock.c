/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/lock.h"

#include "node/context.h"
#include "node/peers/bootstrap.h"
#include "node/peers/peer_wait.h"
#include "node/replication/early_release.h"

/* This node's place in the region's queue. The last two have a timestamp. */
enum queue_state {
    QUEUE_NONE,
    QUEUE_EXPECTED, /* rule (7): the next grant comes with a reservation */
    QUEUE_RESERVED, /* ... which lasts until the turn begins */
    QUEUE_WAITING,
};

struct lock {
    struct region_lock shared;
    enum queue_state queue;
    uint64_t clock, timestamp;         /* Lamport's */
    uint64_t granted_us, requested_us; /* when the latest grant was sent, and when the timestamp was drawn */
    uint64_t used_ms;                  /* by a client */
    uint64_t locked_append; /* the last that may have writes that were made under the lock; UINT64_MAX while held */
    bool is_timed;
};

struct admission node_admission(struct node *n)
{
    return (struct admission){ node_barrier_rounds(n), catch_up_status(n),  &n->lock->shared,      bulk_gate(n),
                               bootstrap_flag(n),      node_peer_rounds(n), bootstrap_dial_flag(n) };
}

bool lock_has_holders(const struct node *n)
{
    return atomic_load(&n->lock->shared.turns.holders) > 0;
}

void lock_expire(struct node *n)
{
    atomic_store(&n->lock->shared.valid_until_ms, 0);
}

static bool competes(const struct node *n)
{
    return lock_role(n) == ROLE_COMPETES;
}

static bool is_in_use(const struct node *n)
{
    return atomic_load(&n->lock->shared.is_open) && n->now_ms - n->lock->used_ms < timeout_ms(n, TIMEOUT_LOCK_IDLE);
}

static void set_queue(struct node *n, enum queue_state state)
{
    struct lock *k = n->lock;
    REQUIRE(state < QUEUE_RESERVED || k->queue < QUEUE_RESERVED); /* waiters keep their place */
    k->queue = state;
    k->timestamp = state >= QUEUE_RESERVED ? ++k->clock : 0;
    if (state >= QUEUE_RESERVED) k->requested_us = n->now_us;
}

/* --- Collecting permissions --- */

static uint64_t permission_until_ms(const struct peer_link *l)
{
    return l ? l->barrier.lock.permission_until_ms : 0;
}

static bool is_skipped(const struct node *n, const struct member *m)
{
    return m->coordination.is_silent || peer_has_stopped(n, m);
}

/* Rule (10). */
static bool is_returning(const struct member *m, const struct peer_link *l)
{
    return l && m->coordination.incarnation_id != 0 && m->coordination.incarnation_id != l->incarnation_id;
}

static bool returns_slowly(const struct node *n, const struct member *m, struct peer_link *l)
{
    if (!is_returning(m, l) || peer_has_backlog(n, l, BARRIER_LOCK, bulk_backlog(n))) return false;
    const struct barrier_outgoing *out = &l->barrier.out[BARRIER_LOCK];
    return out->requested > 0 && n->now_ms - out->requested_ms >= n->config.barrier_period_ms;
}

/* Rules (4) and (9). */
static bool take_permission(struct node *n, struct member *m, struct peer_link *l)
{
    const struct barrier_outgoing *out = &l->barrier.out[BARRIER_LOCK];
    if (!barrier_count_reply(n, l, BARRIER_LOCK)) return false;
    const uint64_t until_ms =
        out->answered == ROUND_WITHDRAWN ? UINT64_MAX : out->requested_ms + timeout_ms(n, TIMEOUT_LOCK_LEASE);
    if (until_ms <= n->now_ms) return false;
    l->barrier.lock.permission_until_ms = until_ms;
    if (m->coordination.is_skip_logged) node_notice(n, NOTICE_LOCK_INCLUDES_PEER, m->name, 0, "");
    m->coordination.is_skip_logged = false;
    m->coordination.needed_ms = 0;
    return true;
}

/* Rule (5). */
static void take_messages(struct node *n, struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    struct barrier_lock_link *link = &l->barrier.lock;
    if (link->peer_timestamp > n->lock->clock) n->lock->clock = link->peer_timestamp;
    const bool is_sending = m->coordination.is_silent && l->barrier.out[BARRIER_LOCK].reply == BARRIER_REPLY_NONE &&
                            peer_has_backlog(n, l, BARRIER_LOCK, bulk_backlog(n));
    const bool is_alive = link->is_busy || (link->has_new_request && m->coordination.is_silent) || is_sending;
    const bool has_permitted = take_permission(n, m, l);
    if (has_permitted || link->has_new_request) m->coordination.incarnation_id = l->incarnation_id;
    if (has_permitted || is_alive || barrier_awaits_merge(n, l, BARRIER_LOCK)) peer_wait_restart(m, BARRIER_LOCK);
    link->is_busy = link->has_new_request = false;
    /* A withdrawal may be old if it is read just after a stall, or if a backlog hides the request that revokes it. */
    const uint64_t read_ms = l->barrier.out[BARRIER_LOCK].requested_ms;
    const bool is_old = read_ms < peer_wait_resumed_ms(n) + n->config.barrier_period_ms || read_ms < l->backlog_ms;
    if (link->permission_until_ms == UINT64_MAX && is_old) link->permission_until_ms = 0;
}

static void ask(struct node *n, struct peer_link *l)
{
    struct lock *k = n->lock;
    if (!l->is_greeted || l->barrier.out[BARRIER_LOCK].requested > 0) return;
    barrier_request_lock(n, l, k->timestamp > 0 ? k->timestamp : ++k->clock);
    region_check_distance(n, l);
}

/* Rule (9). After the request, the peer waits for this node's grants again. If both revoke at once, each grant voids
 * the granting node's request, and they would repeat that for ever. So the node with the greater name pauses. */
static bool may_revoke_withdrawal(const struct node *n, const struct peer_link *l)
{
    const struct barrier_lock_link *link = &l->barrier.lock;
    if (link->withdrawal == WITHDRAWAL_NONE || !n->ready || outage_holds_link(n, l)) return false;
    return link->withdrawal == WITHDRAWAL_STANDS || strcmp(n->name, link_name(n, l)) < 0 ||
           n->now_ms - link->busy_ms >= timeout_ms(n, TIMEOUT_REPLY);
}

/* is_wanted: by waiters, or for a renewal. */
static void pursue(struct node *n, struct member *m, bool is_wanted)
{
    struct coordination *c = &m->coordination;
    struct peer_link *l = region_link(n, m);
    if (!region_includes(m) || lock_role(n) == ROLE_PAUSED) return;
    c->is_silent &= !peer_has_stopped(n, m); /* so that the node waits for it when it is back */
    const bool is_due = is_wanted && permission_until_ms(l) <=
                                         n->now_ms + timeout_ms(n, TIMEOUT_LOCK_LEASE) - n->config.barrier_period_ms;
    const bool is_missing = c->is_silent || is_returning(m, l);
    if (l && competes(n) && (is_due || is_missing || may_revoke_withdrawal(n, l))) ask(n, l);
    if (!is_due || !competes(n) || is_skipped(n, m)) {
        c->awaited_ms[BARRIER_LOCK] = c->needed_ms = 0;
        return;
    }
    if (c->needed_ms == 0) c->needed_ms = n->now_ms;
    const enum peer_verdict verdict = returns_slowly(n, m, l) ? PEER_SILENT : peer_wait_judge(n, m, BARRIER_LOCK);
    const bool is_rejoining = l && l->barrier.lock.withdrawal != WITHDRAWAL_NONE;
    if (verdict == PEER_HAS_BACKLOG || (verdict == PEER_DELAYED && is_rejoining)) catch_up_fall_behind(n);
    c->is_silent = verdict == PEER_SILENT;
    stats_add(n->stats, STAT_barrier_timeouts, c->is_silent);
}

static const char *skip_cause(const struct node *n, const struct member *m, const struct peer_link *l)
{
    if (!m->coordination.is_silent) return m->has_shut_down ? "it has shut down" : "its port is closed";
    if (!l && m->health.is_refused) return "the link to it was refused";
    const bool is_heard = l && n->now_ms - l->answered_us / 1000 < timeout_ms(n, TIMEOUT_REPLY);
    return is_heard ? "it answers heartbeats, but gave no permission in time"
                    : "it answers neither directly nor through another member";
}

/* Logs the start of each episode in which commands run without a member. */
static void log_skipped(struct node *n)
{
    FOR_EACH_MEMBER (n, m) {
        if (!region_includes(m) || !is_skipped(n, m) || m->coordination.is_skip_logged) continue;
        m->coordination.is_skip_logged = true;
        node_notice(n, NOTICE_LOCK_SKIPS_PEER, m->name, 0, skip_cause(n, m, region_link(n, m)));
    }
}

/* Rules (1) and (6). Returns until when the node holds the lock, or 0. A skipped member gives no lease, so the result
 * is short enough for the node to notice a stall before it renews the lock. */
static uint64_t collect(struct node *n, bool is_wanted)
{
    struct lock *k = n->lock;
    const uint64_t latest_ms = n->now_ms + timeout_ms(n, TIMEOUT_LOCK_RENEWAL);
    uint64_t until_ms = latest_ms;
    bool skips = false;
    FOR_EACH_MEMBER (n, m) {
        if (!region_includes(m)) continue;
        pursue(n, m, is_wanted);
        k->is_timed |= permission_until_ms(region_link(n, m)) == UINT64_MAX; /* or idleness would look like a stall */
        if (is_skipped(n, m))
            skips = true;
        else
            until_ms = lesser(until_ms, permission_until_ms(region_link(n, m)));
    }
    k->is_timed |= skips;
    atomic_store(&k->shared.is_partial, skips || lock_role(n) == ROLE_BYPASSES || !bootstrap_knows_cluster(n));
    if (lock_role(n) == ROLE_BYPASSES) return latest_ms;
    const bool was_held = n->now_ms < atomic_load(&k->shared.valid_until_ms);
    if (!competes(n) || until_ms <= n->now_ms || (!was_held && catch_up_awaits_relay(n, timeout_ms(n, TIMEOUT_REPLY))))
        return 0;
    if (skips && is_wanted) log_skipped(n);
    return until_ms;
}

/* --- Taking turns --- */

/* Whether this node's waiters come before the peer's request. */
static bool precedes(const struct node *n, const struct peer_link *l)
{
    const uint64_t own = n->lock->timestamp, peer = l->barrier.lock.peer_timestamp;
    return own > 0 && (own != peer ? own < peer : strcmp(n->name, link_name(n, l)) < 0);
}

/* The clients came back soon if the node has spent most of the time since its grant waiting for this turn. */
static void begin_turn(struct node *n)
{
    struct lock *k = n->lock;
    const bool has_clients = turn_begin(&k->shared.turns) > 0;
    set_queue(n, has_clients && 2 * k->requested_us < k->granted_us + n->now_us ? QUEUE_EXPECTED : QUEUE_NONE);
}

static void admit(struct node *n, const struct lock_condition *c, uint64_t until_ms)
{
    struct lock *k = n->lock;
    bool is_requested = c->pause == PAUSE_WANTED, is_next = k->timestamp > 0 && (!is_requested || c->is_turn_owed);
    FOR_EACH_PEER (n, l) {
        if (l->barrier.lock.deferred == 0) continue;
        is_requested = true;
        is_next &= !competes(n) || precedes(n, l);
    }
    if (until_ms > 0) k->locked_append = UINT64_MAX;
    atomic_store(&k->shared.is_open, until_ms > 0 && !is_requested);
    atomic_store(&k->shared.valid_until_ms, until_ms);
    if (until_ms > 0 && is_next) begin_turn(n);
}

/* Rules (2), (3) and (5). */
static void answer(struct node *n, struct peer_link *l, const struct lock_condition *c)
{
    struct lock *k = n->lock;
    struct member *m = &n->members.members[l->member];
    REQUIRE(!atomic_load(&k->shared.is_open));
    if (lock_has_holders(n) || (competes(n) && precedes(n, l))) {
        if (!c->is_disk_stuck) barrier_send_busy(n, l);
        k->is_timed = true;
        return;
    }
    atomic_store(&k->shared.valid_until_ms, 0);
    barrier_grant_lock(n, l);
    peer_wait_restart(m, BARRIER_LOCK);
    if (k->timestamp > 0) pursue(n, m, true);
}

/* Rule (5). A new link carries no entries, and so no grant, until a sync has ended (outage.h). */
static void report_held_grant(struct node *n, struct peer_link *l, const struct lock_condition *c)
{
    if (l->barrier.in[BARRIER_LOCK].round == 0 || !link_is_present(n, l) || !outage_holds_link(n, l)) return;
    if (!c->is_disk_stuck) barrier_send_busy(n, l);
    n->lock->is_timed = true;
}

/* Rule (9). As after any grant, the peer may hold the lock, so it is not silent. Before the greeting, the node could
 * not send the request that revokes the withdrawal. */
static void withdraw(struct node *n, struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    if (!l->is_greeted || lock_has_holders(n) || !region_includes(m)) return;
    if (barrier_withdraw(n, l)) peer_wait_restart(m, BARRIER_LOCK);
}

/* Rule (7). */
static void reserve_with_grant(struct node *n)
{
    struct lock *k = n->lock;
    bool is_granting = false;
    FOR_EACH_PEER (n, l) is_granting |= barrier_grant_is_ready(n, l);
    if (!is_granting) return;
    k->granted_us = n->now_us;
    if (k->queue != QUEUE_EXPECTED || !competes(n)) return;
    set_queue(n, QUEUE_RESERVED);
    k->is_timed = true;
    FOR_EACH_MEMBER (n, m) pursue(n, m, true);
}

/* Rule (8). The dirty lists are checked last, when no client can add to them under the lock. */
static void release_grants(struct node *n, const struct lock_condition *c)
{
    struct lock *k = n->lock;
    const bool is_held = atomic_load(&k->shared.valid_until_ms) > 0 || lock_has_holders(n);
    if (!is_held && k->locked_append > n->commits.appended)
        k->locked_append = n->commits.appended + keyspace_is_dirty(n->keyspace);
    if (n->commits.awaits_writers) {
        FOR_EACH_PEER (n, l) barrier_commit_is_blocked(n, l, k->locked_append > n->commits.appended);
    }
    early_release_step(n, k->timestamp > 0);
    const bool has_unwritten = k->locked_append > n->commits.written;
    if (lock_role_allow_pause(n, &k->shared, has_unwritten) && !c->is_disk_stuck) {
        FOR_EACH_PEER (n, l) barrier_journal_is_paused(n, l, has_unwritten);
    }
}

void lock_step(struct node *n)
{
    struct lock *k = n->lock;
    const bool has_waiters = atomic_load(&k->shared.turns.waiters) > 0;
    if (lock_role(n) == ROLE_UNUSED && !has_waiters && !barrier_has_lock_request(n)) return;
    if (atomic_load(&k->shared.was_used) && atomic_exchange(&k->shared.was_used, false)) k->used_ms = n->now_ms;
    FOR_EACH_PEER (n, l) take_messages(n, l);
    if (resync_is_due(n, true)) catch_up_fall_behind(n); /* rule (11) */
    const bool has_clients = has_waiters || is_in_use(n);
    const struct lock_condition c = lock_role_step(n, &k->shared, has_clients);

    if (k->queue == QUEUE_RESERVED && c.role != ROLE_COMPETES) k->queue = QUEUE_WAITING;
    if (has_waiters ? k->queue < QUEUE_RESERVED : k->queue == QUEUE_WAITING)
        set_queue(n, has_waiters ? QUEUE_WAITING : QUEUE_NONE);
    const bool is_wanted = has_clients || k->timestamp > 0;
    k->is_timed = is_wanted || c.role > ROLE_COMPETES || c.pause != PAUSE_NONE || n->commits.awaits_writers;
    admit(n, &c, collect(n, is_wanted));
    FOR_EACH_PEER (n, l) {
        if (l->barrier.lock.deferred > 0) answer(n, l, &c);
        if (c.role == ROLE_BEHIND) withdraw(n, l);
        report_held_grant(n, l, &c);
    }
    release_grants(n, &c);
    reserve_with_grant(n);
}

bool lock_lacks_member(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (permission_until_ms(l) == UINT64_MAX) return true;
    }
    return atomic_load(&n->lock->shared.is_partial);
}

bool lock_is_timed(const struct node *n)
{
    return n->lock->is_timed;
}

static const char *check(const struct node *n)
{
    const struct lock *k = n->lock;
    const uint64_t until_ms = atomic_load(&k->shared.valid_until_ms);
    if ((k->timestamp > 0) != (k->queue >= QUEUE_RESERVED) || k->timestamp > k->clock)
        return "lock.h (2): a node in the queue has a timestamp";
    if (until_ms > 0 && !competes(n) && lock_role(n) != ROLE_BYPASSES)
        return "lock.h (1): a node that does not compete does not hold the lock";
    if (until_ms > n->now_ms + timeout_ms(n, TIMEOUT_LOCK_RENEWAL)) return "lock.h (4): the lock ends by itself";
    if (until_ms > 0 && k->locked_append != UINT64_MAX) return "lock.h (8): a held lock may add to any commit";
    if (k->queue == QUEUE_RESERVED && !competes(n)) return "lock.h (7): only a node that competes reserves a turn";
    if (k->timestamp > 0 && !k->is_timed) return "peer_wait.h: a node that waits is stepped";
    FOR_EACH_PEER (n, l) {
        const struct member *m = &n->members.members[l->member];
        if (l->barrier.lock.deferred > 0 && atomic_load(&k->shared.is_open))
            return "lock.h (2): new clients queue while a peer waits";
        if (l->barrier.lock.withdrawal == WITHDRAWAL_STANDS &&
            (permission_until_ms(l) > 0 || l->barrier.out[BARRIER_LOCK].requested > 0))
            return "lock.h (9): a node that has withdrawn has no permission and no request";
        if (l->barrier.lock.withdrawal == WITHDRAWAL_STANDS && m->coordination.is_silent)
            return "lock.h (9): a peer that has a permission without a time limit is not silent";
        if (competes(n) && region_includes(m) && !is_skipped(n, m) && until_ms > permission_until_ms(l))
            return "lock.h (1): the lock ends with the first permission";
    }
    return NULL;
}

const struct node_part lock_part = { .size = sizeof(struct lock), .check = check };
