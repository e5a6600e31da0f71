/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/lock.h"

#include "node/context.h"
#include "node/journal_pause.h"
#include "node/peers/region.h"
#include "node/replication/early_release.h"

#define CONGESTED_TIMEOUTS 3u

struct disk_wait {
    uint64_t done, since_ms; /* the last append seen done, and since when a later one waits; 0: none does */
};

struct lock {
    struct region_lock shared;
    bool is_active;                    /* a client or a peer has asked for it since the start */
    bool is_timed;                     /* the node has to be stepped every barrier_period_ms */
    bool is_bypass_logged;             /* in this episode of rule (8) */
    bool expects_clients;              /* rule (9): the next grant comes with a reservation */
    bool is_reserved;                  /* ... which lasts until the turn begins */
    bool was_held;                     /* since locked_append was updated */
    uint64_t locked_append;            /* the last append that may have writes that were made under the lock */
    uint64_t granted_us, requested_us; /* when the latest grant was sent, and when the timestamp was drawn */
    uint64_t clock;
    uint64_t timestamp; /* of the waiters; 0: there are none */
    uint64_t step_ms, resumed_ms, used_ms;
    bool is_bypassed;      /* rule (8): clients run without it */
    uint64_t withdrawn_ms; /* since when clients have waited under rule (8); 0: they have not */
    struct disk_wait write, sync;
    enum pause_stage pause_seen; /* by the latest step */
    uint64_t paused_ms;          /* when the pause began */
    bool yields_to_pause;
    bool owes_turn; /* to clients that have waited through a pause */
};

/* What one step has found. */
struct lock_state {
    bool is_disk_stuck;
    bool is_unfit;     /* rule (8) */
    bool is_withdrawn; /* for that reason, or under rule (11) */
    bool is_wanted;    /* by waiters, or for a renewal */
    bool skips_member; /* that is silent or has stopped */
    bool is_partial;
    uint64_t valid_until_ms;
};

struct admission node_admission(struct node *n)
{
    return (struct admission){ node_barrier_rounds(n), catch_up_status(n), &n->lock->shared };
}

static uint32_t lease_ms(const struct node *n)
{
    return n->config.barrier_timeout_ms - n->config.barrier_timeout_ms / 4;
}

static uint64_t permission_until_ms(const struct peer_link *l)
{
    return l ? l->barrier.lock.permission_until_ms : 0;
}

static void restart_timeout(struct coordination *c)
{
    c->awaited_ms = 0;
    c->is_silent = false;
}

/* --- This node's condition --- */

/* Rule (11). Call before detect_stall, which notes the time of this step. */
static void observe_pause(struct node *n)
{
    struct lock *k = n->lock;
    if (k->yields_to_pause) {
        FOR_EACH_MEMBER (n, m) {
            if (m->coordination.awaited_ms > 0) m->coordination.awaited_ms += n->now_ms - k->step_ms;
        }
    }
    if (k->pause_seen == PAUSE_UNGUARDED) atomic_store(&node_journal_pause(n)->stage, PAUSE_NONE);
    const bool had_begun = k->pause_seen == PAUSE_BEGUN;
    k->pause_seen = atomic_load(&node_journal_pause(n)->stage);
    if (!had_begun) k->paused_ms = n->now_ms;
    if (had_begun || k->pause_seen == PAUSE_BEGUN) k->write.since_ms = k->sync.since_ms = 0;
}

/* Rule (11). Running commands, and clients that have waited through one pause, come before the next. */
static void decide_on_pause(struct lock *k, bool may_have_turn)
{
    const bool has_begun = k->pause_seen == PAUSE_BEGUN;
    k->owes_turn = may_have_turn && (k->owes_turn || has_begun);
    const bool is_busy = k->owes_turn || atomic_load(&k->shared.turns.holders) > 0;
    k->yields_to_pause = has_begun || (k->pause_seen == PAUSE_WANTED && !is_busy);
}

static bool is_pause_stuck(const struct node *n)
{
    const uint64_t limit_ms = (uint64_t)CATCH_UP_TIMEOUTS * n->config.barrier_timeout_ms;
    return n->lock->pause_seen == PAUSE_BEGUN && n->now_ms - n->lock->paused_ms >= limit_ms;
}

/* Rule (6). An idle node also has gaps between its steps, but then no timeout runs and no peer is silent. */
static void detect_stall(struct node *n)
{
    struct lock *k = n->lock;
    const bool has_stalled = k->step_ms == 0 || n->now_ms - k->step_ms >= n->config.barrier_timeout_ms / 2;
    k->step_ms = n->now_ms;
    if (!has_stalled) return;
    k->resumed_ms = n->now_ms;
    k->withdrawn_ms = 0;
    FOR_EACH_MEMBER (n, m) restart_timeout(&m->coordination);
}

static uint64_t waited_ms(const struct node *n, struct disk_wait *w, uint64_t done)
{
    if (w->since_ms == 0 || w->done != done) w->since_ms = done < n->commits.appended ? n->now_ms : 0;
    w->done = done;
    return w->since_ms > 0 ? n->now_ms - w->since_ms : 0;
}

/* A slow sync delays only this node's replies, unless its grants wait for it. */
static bool is_disk_stuck(struct node *n)
{
    const uint64_t timeout_ms = n->config.barrier_timeout_ms;
    const uint64_t write_ms = waited_ms(n, &n->lock->write, n->commits.written);
    const uint64_t sync_ms = waited_ms(n, &n->lock->sync, n->commits.synced);
    const bool is_sync_awaited = !early_release_is_possible(n);
    if (is_pause_stuck(n)) return true;
    return (is_sync_awaited ? sync_ms : write_ms) >= timeout_ms / 2 || sync_ms >= CATCH_UP_TIMEOUTS * timeout_ms;
}

static bool is_in_use(struct node *n)
{
    struct lock *k = n->lock;
    if (atomic_load(&k->shared.was_used) && atomic_exchange(&k->shared.was_used, false)) k->used_ms = n->now_ms;
    return atomic_load(&k->shared.is_open) && n->now_ms - k->used_ms < n->config.barrier_timeout_ms;
}

/* --- Collecting permissions --- */

static void take_messages(struct node *n, struct peer_link *l)
{
    struct coordination *c = &n->members.members[l->member].coordination;
    struct barrier_lock_link *link = &l->barrier.lock;
    if (link->peer_timestamp > n->lock->clock) n->lock->clock = link->peer_timestamp;
    if (link->is_busy || (link->has_new_request && c->is_silent)) restart_timeout(c);
    link->is_busy = link->has_new_request = false;
    if (barrier_awaits_merge(n, l, BARRIER_LOCK)) restart_timeout(c);
    if (!barrier_count_reply(n, l, BARRIER_LOCK)) return;
    const uint64_t until_ms = l->barrier.out[BARRIER_LOCK].requested_ms + lease_ms(n);
    if (until_ms <= n->now_ms) return;
    link->permission_until_ms = until_ms;
    c->needed_ms = 0;
    if (c->is_skip_logged) node_notice(n, NOTICE_LOCK_INCLUDES_PEER, link_name(n, l), 0, "");
    c->is_skip_logged = false;
    restart_timeout(c);
}

static void ask(struct node *n, struct peer_link *l)
{
    struct lock *k = n->lock;
    if (!l->is_greeted || l->barrier.out[BARRIER_LOCK].requested > 0) return;
    barrier_request_lock(n, l, k->timestamp > 0 ? k->timestamp : ++k->clock);
    region_check_distance(n, l);
}

/* The reply may be queued behind arriving entries, or need a new link. The wait is bounded, since it may never come. */
static bool is_overdue(const struct node *n, const struct member *m, const struct peer_link *l)
{
    const uint32_t timeout_ms = n->config.barrier_timeout_ms;
    const bool is_heard = (l && n->now_ms < l->entries_ms + timeout_ms / 2) || link_monitor_is_switching(n, m);
    return n->now_ms - m->coordination.awaited_ms >= (is_heard ? CONGESTED_TIMEOUTS : 1) * timeout_ms;
}

static void time_out(struct node *n, struct member *m, struct peer_link *l)
{
    m->coordination.awaited_ms = 0;
    if (l && catch_up_has_backlog(n, l)) {
        catch_up_begin(n); /* the reply is queued behind a backlog */
        return;
    }
    m->coordination.is_silent = true;
    stats_add(n->stats, STAT_barrier_timeouts, 1);
}

/* Returns whether the lock needs this member's permission. */
static bool pursue(struct node *n, struct member *m, const struct lock_state *s)
{
    struct coordination *c = &m->coordination;
    struct peer_link *l = region_link(n, m);
    if (!l && region_has_stopped(m, n->lock->resumed_ms)) {
        restart_timeout(c);
        c->needed_ms = 0;
        return false;
    }
    if (s->is_withdrawn && !s->is_unfit) return !c->is_silent; /* rule (11) */
    const bool is_due = s->is_wanted && permission_until_ms(l) + n->config.barrier_period_ms <= n->now_ms + lease_ms(n);
    if (l && !s->is_withdrawn && (is_due || c->is_silent)) ask(n, l);
    if (!is_due || c->is_silent) {
        c->awaited_ms = c->needed_ms = 0;
        return !c->is_silent;
    }
    if (c->awaited_ms == 0) c->awaited_ms = n->now_ms;
    if (c->needed_ms == 0) c->needed_ms = n->now_ms;
    if (!l || n->now_ms - c->awaited_ms >= n->config.barrier_period_ms) link_monitor_suspect(n, m);
    if (is_overdue(n, m, l)) time_out(n, m, l);
    return !c->is_silent;
}

static const char *skip_cause(const struct node *n, const struct member *m, const struct peer_link *l)
{
    if (!m->coordination.is_silent) return m->has_shut_down ? "it has shut down" : "its port is closed";
    if (!l && m->health.is_refused) return "the link to it was refused";
    const bool is_heard = l && n->now_ms - l->answered_us / 1000 < n->config.barrier_timeout_ms;
    return is_heard ? "it answers heartbeats, but gave no permission in time"
                    : "it answers neither directly nor through another member";
}

/* Logs the start of each episode in which commands run without a member. */
static void log_skipped(struct node *n)
{
    FOR_EACH_MEMBER (n, m) {
        struct coordination *c = &m->coordination;
        if (!region_includes(m) || !c->is_skipped || c->is_skip_logged) continue;
        c->is_skip_logged = true;
        node_notice(n, NOTICE_LOCK_SKIPS_PEER, m->name, 0, skip_cause(n, m, region_link(n, m)));
    }
}

/* Rules (1) and (7). */
static void collect(struct node *n, struct lock_state *s)
{
    s->valid_until_ms = n->now_ms + n->config.barrier_timeout_ms / 2; /* rule (6): silent members have no lease */
    s->is_partial = readiness_awaits_first_peer(n);
    FOR_EACH_MEMBER (n, m) {
        if (!region_includes(m)) continue;
        const bool is_needed = pursue(n, m, s);
        m->coordination.is_skipped = !is_needed;
        s->is_partial |= !is_needed;
        s->skips_member |= !is_needed;
        const uint64_t until_ms = permission_until_ms(region_link(n, m));
        if (is_needed && until_ms < s->valid_until_ms) s->valid_until_ms = until_ms;
    }
    const bool was_held = n->now_ms < atomic_load(&n->lock->shared.valid_until_ms);
    if (s->is_withdrawn || s->valid_until_ms <= n->now_ms ||
        (!was_held && catch_up_awaits_relay(n, n->config.barrier_timeout_ms)))
        s->valid_until_ms = 0;
}

/* Rule (8). Returns whether clients run without the lock. */
static bool gives_up(struct node *n, const struct lock_state *s)
{
    struct lock *k = n->lock;
    if (!s->is_unfit) {
        if (s->valid_until_ms > 0 || k->timestamp == 0) k->withdrawn_ms = 0;
        return false;
    }
    if (n->journal_full || n->stopping) return true;
    if (k->withdrawn_ms == 0 && k->timestamp > 0) k->withdrawn_ms = n->now_ms;
    return k->withdrawn_ms > 0 && n->now_ms - k->withdrawn_ms >= CATCH_UP_TIMEOUTS * n->config.barrier_timeout_ms;
}

static void log_bypass(struct node *n, const struct lock_state *s)
{
    if (n->lock->is_bypass_logged || n->stopping) return;
    n->lock->is_bypass_logged = true;
    const char *disk = n->journal_full ? "this node's disk is full" : "this node's disk is stuck";
    node_notice(n, NOTICE_LOCK_BYPASSED, n->name, 0,
                n->journal_full || s->is_disk_stuck ? disk : "this node is still catching up");
}

/* --- Taking turns --- */

/* Whether this node's waiters come before the peer's request. */
static bool precedes(const struct node *n, const struct peer_link *l)
{
    const uint64_t own = n->lock->timestamp, peer = l->barrier.lock.peer_timestamp;
    return own > 0 && (own != peer ? own < peer : strcmp(n->name, link_name(n, l)) < 0);
}

static void join_queue(struct node *n)
{
    n->lock->timestamp = ++n->lock->clock;
    n->lock->requested_us = n->now_us;
}

/* The clients came back soon if the node has spent most of the time since its grant waiting for this turn. */
static void begin_turn(struct node *n)
{
    struct lock *k = n->lock;
    const unsigned waiters = turn_begin(&k->shared.turns);
    k->timestamp = 0;
    k->is_reserved = k->owes_turn = false;
    k->expects_clients = waiters > 0 && 2 * k->requested_us < k->granted_us + n->now_us;
}

static void admit(struct node *n, const struct lock_state *s)
{
    struct region_lock *shared = &n->lock->shared;
    bool is_requested = false, is_next = n->lock->timestamp > 0;
    FOR_EACH_PEER (n, l) {
        if (l->barrier.lock.deferred == 0) continue;
        is_requested = true;
        is_next &= s->is_withdrawn || precedes(n, l);
    }
    if (n->lock->pause_seen == PAUSE_WANTED) {
        is_requested = true;
        is_next &= n->lock->owes_turn;
    }
    atomic_store(&shared->is_partial, s->is_partial);
    atomic_store(&shared->is_open, s->valid_until_ms > 0 && !is_requested);
    atomic_store(&shared->valid_until_ms, s->valid_until_ms);
    if (s->valid_until_ms > 0 && is_next) begin_turn(n);
}

/* Rules (2), (3) and (5). */
static void answer(struct node *n, struct peer_link *l, struct lock_state *s)
{
    struct lock *k = n->lock;
    struct member *m = &n->members.members[l->member];
    if (atomic_load(&k->shared.turns.holders) > 0 || (!s->is_withdrawn && precedes(n, l))) {
        if (!s->is_disk_stuck) barrier_send_busy(n, l);
        k->is_timed = true;
        return;
    }
    atomic_store(&k->shared.valid_until_ms, 0);
    l->barrier.lock.permission_until_ms = 0;
    restart_timeout(&m->coordination);
    barrier_grant_lock(n, l);
    if (k->timestamp > 0 && region_includes(m)) (void)pursue(n, m, s);
}

/* Rule (9). */
static void reserve_with_grant(struct node *n, struct lock_state *s)
{
    struct lock *k = n->lock;
    bool is_granting = false;
    FOR_EACH_PEER (n, l) is_granting |= barrier_grant_is_ready(n, l);
    if (!is_granting) return;
    k->granted_us = n->now_us;
    if (!k->expects_clients || k->timestamp > 0 || s->is_withdrawn) return;
    k->is_reserved = k->is_timed = s->is_wanted = true;
    join_queue(n);
    FOR_EACH_MEMBER (n, m) {
        if (region_includes(m)) (void)pursue(n, m, s);
    }
}

/* The dirty lists are checked last, when no client can add to them under the lock. */
static void track_locked_writes(struct node *n)
{
    struct lock *k = n->lock;
    const bool is_held = atomic_load(&k->shared.valid_until_ms) > 0 || atomic_load(&k->shared.turns.holders) > 0;
    if (is_held)
        k->locked_append = n->commits.appended + 1;
    else if (k->was_held || k->locked_append > n->commits.appended)
        k->locked_append = n->commits.appended + keyspace_is_dirty(n->keyspace);
    k->was_held = is_held;
}

/* Rule (10). */
static void bypass_blocked_commit(struct node *n)
{
    struct lock *k = n->lock;
    if (!n->commits.awaits_writers) return;
    FOR_EACH_PEER (n, l) barrier_commit_is_blocked(n, l, k->locked_append > n->commits.appended);
    k->is_timed = true;
}

/* Rule (11). */
static void step_pause(struct node *n, const struct lock_state *s)
{
    struct lock *k = n->lock;
    const bool has_locked_writes = k->locked_append > n->commits.written;
    enum pause_stage wanted = PAUSE_WANTED;
    if (k->pause_seen == PAUSE_WANTED && ((k->yields_to_pause && !has_locked_writes) || k->is_bypassed) &&
        atomic_compare_exchange_strong(&node_journal_pause(n)->stage, &wanted, PAUSE_BEGUN))
        k->pause_seen = PAUSE_BEGUN;
    k->is_timed |= k->pause_seen != PAUSE_NONE;
    if (k->pause_seen != PAUSE_BEGUN || s->is_disk_stuck) return;
    FOR_EACH_PEER (n, l) barrier_journal_is_paused(n, l, has_locked_writes);
}

void lock_step(struct node *n)
{
    struct lock *k = n->lock;
    const bool has_waiters = atomic_load(&k->shared.turns.waiters) > 0;
    k->is_active |= has_waiters || barrier_has_lock_request(n);
    if (!k->is_active) return;
    observe_pause(n);
    detect_stall(n);
    FOR_EACH_PEER (n, l) take_messages(n, l);
    struct lock_state s = { .is_disk_stuck = is_disk_stuck(n) };
    s.is_unfit = s.is_disk_stuck || catch_up_state(n) != CATCH_UP_DONE || initial_sync_blocks(n) || n->journal_full ||
                 n->stopping;
    const bool is_used = is_in_use(n);
    s.is_unfit |= (has_waiters || is_used) && early_release_awaits_marker(n);
    decide_on_pause(k, has_waiters && !s.is_unfit);
    s.is_withdrawn = s.is_unfit || k->yields_to_pause;
    k->is_reserved &= !s.is_withdrawn;
    if (!has_waiters && !k->is_reserved) k->timestamp = 0;
    if (has_waiters && k->timestamp == 0) join_queue(n);
    s.is_wanted = (is_used || k->timestamp > 0) && !s.is_withdrawn;
    collect(n, &s);
    if (s.skips_member && s.is_wanted && s.valid_until_ms > 0) log_skipped(n);
    k->is_bypass_logged &= s.is_unfit;
    k->is_bypassed = gives_up(n, &s);
    if (k->is_bypassed) {
        if (has_waiters || is_used) log_bypass(n, &s);
        s.valid_until_ms = n->now_ms + n->config.barrier_timeout_ms / 2;
        s.is_partial = true;
    }
    k->is_timed = has_waiters || s.is_wanted || s.skips_member || k->withdrawn_ms > 0;
    k->was_held |= s.valid_until_ms > 0;
    admit(n, &s);
    FOR_EACH_PEER (n, l) {
        if (l->barrier.lock.deferred > 0) answer(n, l, &s);
    }
    track_locked_writes(n);
    bypass_blocked_commit(n);
    early_release_step(n, k->timestamp > 0);
    step_pause(n, &s);
    reserve_with_grant(n, &s);
}

bool lock_has_holders(const struct node *n)
{
    return atomic_load(&n->lock->shared.turns.holders) > 0;
}

bool lock_is_bypassed(const struct node *n)
{
    return n->lock->is_bypassed;
}

bool lock_is_timed(const struct node *n)
{
    return n->lock->is_timed;
}

const struct node_part lock_part = { .size = sizeof(struct lock) };
