/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/turns.h"

#include "keyspace/replica.h"
#include "node/context.h"
#include "node/peers/region.h"
#include "node/replication/lock.h"
#include "node/staging.h"
#include "node/strict/electorate.h"
#include "node/strict/voter.h"
#include "node/strict_gate.h"

#define ADMISSION_TIMEOUTS 2u /* for enrolment and probes; the lock has taken up to one more */
#define VOTE_TIMEOUTS 3u

enum turn_stage {
    TURN_IDLE,
    TURN_LOCKING,
    TURN_RUNNING, /* from here on it holds the region lock */
    TURN_SYNCING, /* its writes are on their way to this node's disk */
    TURN_VOTING,
};

struct turns {
    struct strict_gate gate;
    enum turn_stage stage;
    bool is_probe;
    bool has_own_vote;
    uint64_t lock_turn;   /* in TURN_LOCKING */
    uint64_t append;      /* to be synced: the turn's writes, and then the own vote */
    uint64_t deadline_ms; /* of the admission or the vote; 0: it is not running */
    struct vote_request request;
};

struct strict_gate *node_strict_gate(struct node *n)
{
    return &n->turns->gate;
}

static bool is_majority(const struct node *n, uint32_t count)
{
    return 2 * count > electorate_size(n);
}

/* Starts the timeout at the first call. */
static bool is_overdue(struct node *n, uint32_t timeouts)
{
    struct turns *t = n->turns;
    if (t->deadline_ms == 0) t->deadline_ms = n->now_ms + (uint64_t)timeouts * n->config.barrier_timeout_ms;
    return n->now_ms >= t->deadline_ms;
}

/* --- Admission --- */

static void begin_turn(struct turns *t, enum strict_refusal refusal)
{
    struct strict_gate *g = &t->gate;
    REQUIRE(atomic_load(&g->turns.holders) == 0);
    t->deadline_ms = 0;
    g->refusal = refusal;
    (void)turn_begin(&g->turns);
}

/* What is known to stand in the way of a majority. */
static enum strict_refusal find_obstacle(const struct node *n)
{
    uint32_t connected = 1, able = 1;
    FOR_EACH_PEER (n, l) {
        const struct member *m = &n->members.members[l->member];
        if (!electorate_includes(n, m) || m->coordination.is_silent) continue;
        connected++;
        able += (l->options & OPTION_STRICT) != 0;
    }
    if (!is_majority(n, connected)) return STRICT_NO_MAJORITY;
    if (electorate_is_enrolled(n)) return is_majority(n, able) ? STRICT_ADMITTED : STRICT_UNSUPPORTED;
    return able < connected ? STRICT_UNSUPPORTED : STRICT_NOT_ENROLLED;
}

/* It also dials the missing members, since after a long partition the backoff would delay the recovery. */
static void refuse_waiters(struct node *n)
{
    FOR_EACH_MEMBER (n, m) {
        if (region_includes(m) && m->link == 0) region_redial(n, m);
    }
    const enum strict_refusal obstacle = find_obstacle(n);
    begin_turn(n->turns, obstacle == STRICT_ADMITTED ? STRICT_NO_MAJORITY : obstacle);
}

static bool request_lock(struct node *n)
{
    struct turns *t = n->turns;
    const bool has_waiters = atomic_load(&t->gate.turns.waiters) > 0;
    voter_set_urgent(n, has_waiters);
    if (!has_waiters) t->deadline_ms = 0;
    if (!has_waiters || atomic_load(&t->gate.turns.holders) > 0) return false;
    if (!electorate_is_enrolled(n)) {
        if (is_overdue(n, ADMISSION_TIMEOUTS)) refuse_waiters(n);
        return false;
    }
    t->lock_turn = turn_request(&node_admission(n).lock->turns);
    t->stage = TURN_LOCKING;
    return true;
}

static bool leave_lock(struct node *n)
{
    (void)region_lock_leave(node_admission(n).lock); /* lock_step follows anyway */
    n->turns->stage = TURN_IDLE;
    return true;
}

static void run_commands(struct node *n)
{
    struct turns *t = n->turns;
    voter_open(n, &t->request);
    t->is_probe = false;
    t->stage = TURN_RUNNING;
    begin_turn(t, STRICT_ADMITTED);
}

static void cast_own_vote(struct node *n)
{
    struct turns *t = n->turns;
    frontier_capture(n, &t->request.after);
    t->has_own_vote = voter_accept_own(n, &t->request, &t->append);
    t->stage = TURN_VOTING;
}

/* Rule (3). Like the functions below, it returns whether the node has left the lock. */
static bool take_lock(struct node *n)
{
    struct turns *t = n->turns;
    const struct region_lock *lock = node_admission(n).lock;
    if (!turn_has_begun(&lock->turns, t->lock_turn)) return false;
    if (!electorate_is_enrolled(n) || atomic_load(&t->gate.turns.waiters) == 0) return leave_lock(n);
    if (lock_is_bypassed(n)) { /* a turn would displace that of the node which really has the lock */
        begin_turn(t, STRICT_BEHIND);
        return leave_lock(n);
    }
    if (find_obstacle(n) != STRICT_ADMITTED) {
        refuse_waiters(n);
        return leave_lock(n);
    }
    if (!atomic_load(&lock->is_partial) && voter_is_current(n)) {
        run_commands(n);
        return false;
    }
    voter_open(n, &t->request);
    t->is_probe = true;
    cast_own_vote(n);
    return false;
}

/* --- Voting --- */

void turns_seal(struct node *n)
{
    struct turns *t = n->turns;
    if (t->stage == TURN_RUNNING && atomic_load(&t->gate.turns.holders) == 0) {
        t->append = n->commits.appended + keyspace_is_dirty(n->keyspace);
        if (t->append > n->commits.synced) staging_expedite(n, t->append);
        t->stage = TURN_SYNCING;
    }
    if (t->stage == TURN_SYNCING && n->commits.synced >= t->append) cast_own_vote(n);
}

struct tally {
    uint32_t accepted, refused;
    bool may_retry; /* this node now holds the floor of a peer that has refused */
};

/* Votes count only while their link lasts: an unreachable peer's disk may be gone. */
static struct tally collect_votes(struct node *n)
{
    struct turns *t = n->turns;
    struct tally tally = { 0 };
    if (!t->has_own_vote || !electorate_is_enrolled(n)) return tally;
    t->request.id.electorate = electorate_id(n);
    FOR_EACH_PEER (n, l) {
        if (!electorate_includes(n, &n->members.members[l->member])) continue;
        vote_link_ask(n, l, &t->request);
        const enum vote_message reply = vote_link_reply_to(&l->votes, t->request.id);
        tally.accepted += reply == VOTE_ACCEPT;
        tally.refused += reply == VOTE_REFUSE;
        tally.may_retry |= reply == VOTE_REFUSE && l->votes.refused_ms == 0;
    }
    tally.accepted = n->commits.synced >= t->append ? tally.accepted + 1 : 0;
    return tally;
}

/* A probe is repeated only under a new lock: the node may have stalled, and lost the old one. */
static bool end_probe(struct node *n)
{
    struct turns *t = n->turns;
    const struct tally tally = collect_votes(n);
    const bool has_won = is_majority(n, tally.accepted);
    if (has_won && voter_leads(n, t->request.id.ballot)) {
        run_commands(n);
        return false;
    }
    if (is_overdue(n, ADMISSION_TIMEOUTS))
        refuse_waiters(n);
    else if (!has_won && !tally.may_retry)
        return false;
    voter_note_failure(n);
    return leave_lock(n);
}

static bool end_turn(struct node *n)
{
    struct turns *t = n->turns;
    const bool is_late = is_overdue(n, VOTE_TIMEOUTS);
    const struct tally tally = collect_votes(n);
    const bool is_confirmed = !is_late && is_majority(n, tally.accepted);
    const bool may_win = t->has_own_vote && is_majority(n, electorate_size(n) - tally.refused);
    if (!is_confirmed && !is_late && may_win) return false;
    const uint64_t turn = atomic_load(&t->gate.turns.begun);
    if (!is_confirmed) atomic_store(&t->gate.failed, turn);
    if (!is_confirmed) voter_note_failure(n);
    atomic_store(&t->gate.ended, turn);
    stats_add(n->stats, STAT_strict_turns, is_confirmed);
    t->deadline_ms = 0;
    if (is_late) refuse_waiters(n); /* they have queued all this time, and would wait as long again */
    return leave_lock(n);
}

bool turns_step(struct node *n)
{
    struct turns *t = n->turns;
    if (t->stage == TURN_IDLE) return request_lock(n);
    atomic_store(&node_admission(n).lock->was_used, true); /* the lock keeps watching the peers */
    if (t->stage == TURN_LOCKING && take_lock(n)) return true;
    if (t->stage != TURN_VOTING) return false;
    return t->is_probe ? end_probe(n) : end_turn(n);
}

bool turns_is_timed(const struct node *n)
{
    return n->turns->stage != TURN_IDLE || atomic_load(&n->turns->gate.turns.waiters) > 0;
}

static void release(struct node *n)
{
    frontier_release(&n->turns->request.before);
    frontier_release(&n->turns->request.after);
}

const struct node_part turns_part = { .size = sizeof(struct turns), .release = release };
