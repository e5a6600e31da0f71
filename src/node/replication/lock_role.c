/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/lock_role.h"

#include "node/context.h"
#include "node/disk_health.h"
#include "node/peers/peer_wait.h"
#include "node/replication/early_release.h"

struct lock_role {
    struct lock_condition now;
    uint64_t stepped_ms;
    uint64_t paused_ms;    /* when the pause began */
    uint64_t unpaused_ms;  /* when the latest pause ended */
    uint64_t owed_turn;    /* the first turn after the latest pause */
    uint64_t withdrawn_ms; /* when the time of rule (2) began to run; 0: no client has waited */
    uint64_t competed_ms;  /* the last step in which it could, or no client had waited */
    bool is_bypass_logged; /* in this episode */
};

static void observe_pause(struct node *n, const struct region_lock *lock)
{
    struct lock_role *r = n->lock_role;
    if (r->now.role == ROLE_UNUSED) atomic_store(&node_journal_pause(n)->stage, PAUSE_NONE);
    if (r->now.role == ROLE_PAUSED) peer_wait_extend_all(n, BARRIER_LOCK, n->now_ms - r->stepped_ms);
    r->stepped_ms = n->now_ms;
    const bool had_begun = r->now.pause == PAUSE_BEGUN;
    r->now.pause = atomic_load(&node_journal_pause(n)->stage);
    if (!had_begun) r->paused_ms = n->now_ms;
    if (had_begun) r->unpaused_ms = n->now_ms;
    if (r->now.pause == PAUSE_BEGUN) r->owed_turn = atomic_load(&lock->turns.begun) + 1;
}

static bool is_disk_stuck(const struct node *n)
{
    const struct lock_role *r = n->lock_role;
    if (r->now.pause == PAUSE_BEGUN) return n->now_ms - r->paused_ms >= timeout_ms(n, TIMEOUT_CATCH_UP);
    return disk_health_holds_up_lock(n, r->unpaused_ms);
}

/* Rule (4). */
static void report_disk_wait(struct node *n, bool is_waiting)
{
    atomic_uint_fast64_t *until_ms = &catch_up_status(n)->stall.disk_until_ms;
    if (is_waiting != (atomic_load(until_ms) == UINT64_MAX))
        atomic_store(until_ms, is_waiting ? UINT64_MAX : n->now_ms);
}

/* Rule (1). */
static enum role find_role(struct node *n, bool has_clients)
{
    if (n->journal_full || n->stopping) return ROLE_BYPASSES;
    const bool awaits_marker = has_clients && early_release_awaits_marker(n);
    if (n->lock_role->now.is_disk_stuck) return ROLE_AWAITS_DISK;
    if (catch_up_state(n) != CATCH_UP_DONE || initial_sync_blocks(n)) return ROLE_BEHIND;
    return awaits_marker ? ROLE_AWAITS_DISK : ROLE_COMPETES;
}

/* Rule (2). The time counts on while the node competes without success, since its disk may be stuck only at times. */
static bool gives_up(struct node *n, const struct region_lock *lock, enum role role)
{
    struct lock_role *r = n->lock_role;
    const bool has_waiters = atomic_load(&lock->turns.waiters) > 0;
    if (r->withdrawn_ms < peer_wait_resumed_ms(n) || (role == ROLE_COMPETES && !has_waiters)) r->withdrawn_ms = 0;
    if (role == ROLE_COMPETES) {
        if (atomic_load(&lock->valid_until_ms) > 0) r->withdrawn_ms = 0;
        return false;
    }
    if (r->withdrawn_ms == 0 && has_waiters) r->withdrawn_ms = n->now_ms;
    FOR_EACH_PEER (n, l) {
        if (role == ROLE_BEHIND && r->withdrawn_ms > 0) r->withdrawn_ms = greater(r->withdrawn_ms, l->heard_ms);
    }
    return role == ROLE_BYPASSES ||
           (r->withdrawn_ms > 0 && n->now_ms - r->withdrawn_ms >= timeout_ms(n, TIMEOUT_CATCH_UP));
}

static void log_bypass(struct node *n, enum role cause)
{
    if (n->lock_role->is_bypass_logged || n->stopping) return;
    n->lock_role->is_bypass_logged = true;
    const char *disk = n->journal_full ? "this node's disk is full" : "this node's disk is stuck";
    node_notice(n, NOTICE_LOCK_BYPASSED, n->name, 0,
                cause == ROLE_BEHIND ? "this node is still catching up, and no peer answers" : disk);
}

struct lock_condition lock_role_step(struct node *n, const struct region_lock *lock, bool has_clients)
{
    struct lock_role *r = n->lock_role;
    struct lock_condition *c = &r->now;
    observe_pause(n, lock);
    c->is_disk_stuck = is_disk_stuck(n);
    report_disk_wait(n, c->is_disk_stuck);
    const enum role role = find_role(n, has_clients);
    if (role == ROLE_COMPETES || r->withdrawn_ms == 0) r->competed_ms = n->now_ms;
    c->role = gives_up(n, lock, role) ? ROLE_BYPASSES : role;
    if (c->role == ROLE_BYPASSES && has_clients) log_bypass(n, role);
    c->is_turn_owed =
        role == ROLE_COMPETES && atomic_load(&lock->turns.waiters) > 0 && !turn_has_begun(&lock->turns, r->owed_turn);
    if (role != ROLE_COMPETES) return *c;
    r->is_bypass_logged = false;
    const bool is_busy = c->is_turn_owed || atomic_load(&lock->turns.holders) > 0;
    if (c->pause == PAUSE_BEGUN || (c->pause == PAUSE_WANTED && !is_busy)) c->role = ROLE_PAUSED;
    return *c;
}

bool lock_role_is_overdue(const struct node *n)
{
    const struct lock_role *r = n->lock_role;
    return r->now.role == ROLE_BEHIND && n->now_ms - r->competed_ms >= timeout_ms(n, TIMEOUT_CATCH_UP);
}

enum role lock_role(const struct node *n)
{
    return n->lock_role->now.role;
}

bool lock_role_allow_pause(struct node *n, const struct region_lock *lock, bool has_unwritten_locked_writes)
{
    struct lock_condition *c = &n->lock_role->now;
    const bool is_idle = c->role != ROLE_COMPETES && atomic_load(&lock->turns.holders) == 0;
    enum pause_stage wanted = PAUSE_WANTED;
    if (c->pause == PAUSE_WANTED && ((is_idle && !has_unwritten_locked_writes) || c->role == ROLE_BYPASSES) &&
        atomic_compare_exchange_strong(&node_journal_pause(n)->stage, &wanted, PAUSE_BEGUN))
        c->pause = PAUSE_BEGUN;
    return c->pause == PAUSE_BEGUN;
}

const struct node_part lock_role_part = { .size = sizeof(struct lock_role) };
