/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/turns.h"

#include "keyspace/proposal.h"
#include "node/context.h"
#include "node/peers/bootstrap.h"
#include "node/peers/initial_sync.h"
#include "node/peers/region.h"
#include "node/region_table.h"
#include "node/replication/catch_up.h"
#include "node/replication/divergence.h"
#include "node/replication/early_release.h"
#include "node/replication/lock.h"
#include "node/strict/announcer.h"
#include "node/strict/electorate.h"
#include "node/strict/founding.h"
#include "node/strict/proposer.h"
#include "node/strict/reconfiguration.h"
#include "node/strict/recovered_vote.h"
#include "node/strict/runner.h"
#include "node/strict/vote_quorum.h"
#include "node/strict/voter.h"

#define UNLOCKED_BACKOFF_MAX 9u /* doublings of barrier_period_ms */
/* Rule (3): after this many new replica IDs in a row, the node takes one per TIMEOUT_NEW_REPLICA_ID. */
#define NEW_IDS_BURST 16u

enum turn_stage {
    TURN_IDLE,
    TURN_PROBING_UNLOCKED, /* rule (6) */
    TURN_LOCKING,
    TURN_PROBING,  /* from here on it holds the region lock */
    TURN_DRAINING, /* the gate is closed; other levels' commands and commits have yet to end */
    TURN_RUNNING,
    TURN_FLUSHING, /* instead of a proposal: its writes have yet to be published */
    TURN_VOTING,
    TURN_PUBLISHING,
    TURN_ABANDONING, /* the node has yet to change its replica ID. It has left the lock, but see rule (4) */
};

struct turns {
    struct strict_gate gate;
    enum turn_stage stage;
    bool is_reassigning;        /* divergence.h needs the commits */
    uint64_t lock_turn;         /* in TURN_LOCKING */
    uint64_t append;            /* in TURN_FLUSHING */
    uint64_t deadline_ms;       /* of the admission or the vote; 0: it is not running */
    uint64_t late_vote_ms;      /* rule (7): when a vote last timed out; 0: never */
    uint64_t others_ms;         /* in TURN_DRAINING: when the other levels were last let in */
    uint64_t probe_at_ms;       /* rule (6): not before this */
    uint64_t probe_began_ms;    /* of the latest probe */
    uint32_t unlocked_failures; /* in a row */
    uint64_t electorate;        /* in which those occurred */
    uint64_t ids_repaid_ms;     /* rule (3): when the new IDs so far are worked off, at one per period */
    uint64_t recovery_ends_ms;  /* rule (8); 0: no client has been held yet */
};

struct strict_gate *node_strict_gate(struct node *n)
{
    return &n->turns->gate;
}

/* Starts the timeout at the first call. */
static bool is_overdue(struct node *n, enum timeout timeout)
{
    struct turns *t = n->turns;
    if (t->deadline_ms == 0) t->deadline_ms = n->now_ms + timeout_ms(n, timeout);
    return n->now_ms >= t->deadline_ms + proposer_transfer_ms(n);
}

static void publish_soon(struct node *n)
{
    if (!early_release_publish(n)) staging_expedite(n, n->commits.appended);
}

/* --- The other levels --- */

static void admit_others(struct node *n)
{
    REQUIRE(!keyspace_is_proposing(n->keyspace)); /* rule (2) */
    if (atomic_load(&n->turns->gate.others.waiters) > 0) (void)turn_begin(&n->turns->gate.others);
}

static void admit_readers(struct node *n)
{
    struct strict_gate *g = &n->turns->gate;
    atomic_store(&g->is_closed_to_readers, false);
    if (atomic_load(&g->readers.waiters) > 0) (void)turn_begin(&g->readers);
}

/* True once the last of them has left. */
static bool exclude_readers(struct node *n)
{
    atomic_store(&n->turns->gate.is_closed_to_readers, true);
    return atomic_load(&n->turns->gate.readers.holders) == 0;
}

static void open_gate(struct node *n)
{
    if (keyspace_is_proposing(n->keyspace)) node_fail(n, commit_end_proposal(n));
    barrier_proposal_ended(n);
    undecided_keys_clear(&n->turns->gate.proposed);
    atomic_store(&n->turns->gate.is_closed, false);
    admit_others(n);
    admit_readers(n);
}

/* --- Admission --- */

static void begin_turn(struct node *n, enum strict_refusal refusal)
{
    struct turns *t = n->turns;
    struct strict_gate *g = &t->gate;
    REQUIRE(atomic_load(&g->turns.holders) == 0);
    t->deadline_ms = 0;
    g->refusal = refusal;
    (void)turn_begin(&g->turns);
    if (refusal != STRICT_ADMITTED) runner_return_steps(n);
}

static bool has_peer_without_votes(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->options != 0 && !(l->options & OPTION_STRICT) && region_includes(&n->members.members[l->member]))
            return true;
    }
    return false;
}

/* What is known to stand in the way of a quorum. A node serves only once it is a voter, unless there is no room for it.
 * So an operator who sees it serve may stop the next node. */
static enum strict_refusal find_obstacle(const struct node *n)
{
    const struct configuration *c = electorate_voters(n);
    if (!n->config.gc_enabled && founding_size(n) > 1) return STRICT_UNSUPPORTED;
    if (bootstrap_state(n) == BOOTSTRAP_AWAITS_REGION) return STRICT_REGION_UNNAMED;
    const struct vote_count count = vote_quorum_reachable(n, c);
    const bool has_quorum = c ? vote_quorum_is_met(count) : reconfiguration_can_found(n);
    if (!has_quorum && has_peer_without_votes(n)) return STRICT_UNSUPPORTED;
    const bool is_override = acceptor_is_used(n) && has_quorum && !vote_quorum_is_majority(count);
    if (c && founding_awaits_nodes(n, count.intact, is_override)) return STRICT_UNHEARD;
    if (!has_quorum) return c ? STRICT_NO_MAJORITY : STRICT_NOT_FOUNDED;
    if (!timekeeper_is_agreed(n)) return STRICT_NO_TIME;
    if (electorate_cannot_move(n)) return STRICT_CANNOT_MOVE;
    if (!c || vote_quorum_own_standing(n, c) == STANDING_INTACT) return STRICT_ADMITTED;
    return c->count == VOTERS_MAX && announcer_own_report(n)->flags & REPORT_FIT ? STRICT_ADMITTED : STRICT_NOT_VOTER;
}

static bool is_unstable(const struct node *n)
{
    return n->turns->ids_repaid_ms > n->now_ms + (NEW_IDS_BURST - 1) * timeout_ms(n, TIMEOUT_NEW_REPLICA_ID);
}

enum strict_refusal turns_expected_refusal(const struct node *n)
{
    const enum strict_refusal obstacle = find_obstacle(n);
    if (obstacle != STRICT_ADMITTED) return obstacle;
    if (is_unstable(n)) return STRICT_UNSTABLE;
    if (bootstrap_may_be_dialled(n)) return STRICT_NEW_NODE;
    const bool is_behind = catch_up_is_overdue(n) || initial_sync_blocks(n) || n->journal_full;
    return is_behind || lock_role(n) == ROLE_BYPASSES ? STRICT_BEHIND : STRICT_ADMITTED;
}

bool turns_is_healthy(const struct node *n)
{
    return lock_role(n) == ROLE_COMPETES && n->turns->stage != TURN_ABANDONING &&
           keyspace_writes_refused(n->keyspace) == ERR_OK && !keyspace_is_full(n->keyspace) &&
           turns_expected_refusal(n) == STRICT_ADMITTED;
}

/* It also dials the missing members, since after a long partition the backoff would delay the recovery. */
static void refuse_waiters(struct node *n)
{
    FOR_EACH_MEMBER (n, m) {
        if (region_includes(m) && m->link == 0) region_redial(n, m);
    }
    const enum strict_refusal obstacle = find_obstacle(n);
    begin_turn(n, obstacle == STRICT_ADMITTED ? STRICT_NO_MAJORITY : obstacle);
}

static bool has_waiters(const struct node *n)
{
    return atomic_load(&n->turns->gate.turns.waiters) > 0 || runner_wants_turn(n);
}

static bool has_accepted_value(const struct node *n)
{
    return acceptor_state(n)->writes.bytes || acceptor_state(n)->next.number > 0;
}

/* Rule (6). */
static bool needs_probe(const struct node *n)
{
    if (n->stopping) return false;
    if (n->now_ms >= reconfiguration_due_ms(n)) return true;
    if (!has_accepted_value(n)) return recovered_vote_is_undecided(n);
    return acceptor_has_orphan(n) || n->now_ms - voter_voted_ms(n) >= timeout_ms(n, TIMEOUT_VOTE);
}

/* A voter without its history may be the only one left to give itself a new seat. */
static bool may_probe(const struct node *n)
{
    const enum strict_refusal obstacle = find_obstacle(n);
    if (obstacle == STRICT_ADMITTED || obstacle == STRICT_CANNOT_MOVE) return true;
    return obstacle == STRICT_NOT_VOTER && announcer_own_report(n)->flags & REPORT_FIT;
}

bool turns_awaits_recovery(struct node *n)
{
    struct turns *t = n->turns;
    if (t->recovery_ends_ms > 0 && n->now_ms >= t->recovery_ends_ms) return false;
    /* Only a quorum can show that there is nothing to recover. Its votes can arrive before its clocks. */
    if (!may_probe(n) && find_obstacle(n) != STRICT_NO_TIME) return false;
    bool has_orphan = acceptor_has_orphan(n) || recovered_vote_is_undecided(n);
    FOR_EACH_PEER (n, l)
        has_orphan |= l->votes.report.flags & REPORT_ORPHAN && region_includes(&n->members.members[l->member]);
    if (!has_orphan && catch_up_state(n) == CATCH_UP_DONE) t->recovery_ends_ms = n->now_ms;
    if (!has_orphan) return false;
    if (t->recovery_ends_ms == 0) t->recovery_ends_ms = n->now_ms + timeout_ms(n, TIMEOUT_CATCH_UP);
    return true;
}

static bool request_lock(struct node *n)
{
    struct turns *t = n->turns;
    if (t->electorate != electorate_id(n)) t->probe_at_ms = t->unlocked_failures = 0;
    t->electorate = electorate_id(n);
    const bool wants_probe = n->now_ms >= t->probe_at_ms && needs_probe(n), must_probe = wants_probe && may_probe(n);
    const bool is_wanted = has_waiters(n) || must_probe;
    voter_set_urgent(n, is_wanted || wants_probe);
    if (!is_wanted) t->deadline_ms = 0;
    if (!is_wanted || atomic_load(&t->gate.turns.holders) > 0 || bootstrap_may_be_dialled(n)) return false;
    if (has_waiters(n) && !acceptor_is_used(n)) {
        electorate_note_use(n);
        announcer_step(n, false); /* before the request for the lock, so that no peer goes on without it */
    }
    if (!must_probe && is_unstable(n)) {
        begin_turn(n, STRICT_UNSTABLE);
        return false;
    }
    const enum strict_refusal obstacle = must_probe ? STRICT_ADMITTED : find_obstacle(n);
    if ((obstacle != STRICT_ADMITTED && obstacle != STRICT_NO_MAJORITY) || t->is_reassigning) {
        if (is_overdue(n, TIMEOUT_ADMISSION)) refuse_waiters(n);
        return false;
    }
    if (!acceptor_is_used(n)) {
        proposer_probe(n);
        t->stage = TURN_PROBING_UNLOCKED;
        t->probe_began_ms = n->now_ms;
        return true;
    }
    t->lock_turn = turn_request(&node_admission(n).lock->turns);
    t->stage = TURN_LOCKING;
    return true;
}

/* Like the functions below, it returns whether the node has left the lock. */
static bool leave_lock(struct node *n)
{
    turn_cancel(&node_admission(n).lock->turns, n->turns->lock_turn); /* lock_step follows */
    n->turns->stage = TURN_IDLE;
    return true;
}

static bool give_up(struct node *n, enum strict_refusal refusal)
{
    n->turns->probe_at_ms = n->now_ms + timeout_ms(n, TIMEOUT_PROBE_AGAIN);
    if (refusal == STRICT_NO_MAJORITY)
        refuse_waiters(n);
    else
        begin_turn(n, refusal);
    return leave_lock(n);
}

static void run_commands(struct node *n, bool is_proposal)
{
    const struct vote_id number = proposer_open(n);
    const struct strict_writer writer = { electorate_configuration(n, 0)->region, electorate_id(n) };
    keyspace_set_strict_writer(n->keyspace, writer);
    region_table_begin_turn(n);
    if (is_proposal) commit_begin_proposal(n);
    runner_run(n, number);
    n->turns->stage = TURN_RUNNING;
    begin_turn(n, STRICT_ADMITTED);
}

static bool is_quiet(const struct node *n)
{
    return atomic_load(&n->turns->gate.others.holders) == 0 && !keyspace_is_dirty(n->keyspace);
}

/* The turn may read what other levels have written, so that has to be published. A long script of another level delays
 * the turn, but not that level's other clients. */
static bool drain(struct node *n)
{
    struct turns *t = n->turns;
    const struct commit_progress *c = &n->commits;
    const bool is_stuck = c->published < c->appended && n->now_ms - c->began_ms >= timeout_ms(n, TIMEOUT_ADMISSION);
    if (replicas_version(n->replicas, n->own)->known < n->own_seq) publish_soon(n);
    const bool is_published = replicas_version(n->replicas, n->own)->known == n->own_seq;
    const bool may_run = !t->is_reassigning && has_waiters(n) && proposer_is_current(n);
    const bool is_drained = may_run && is_quiet(n) && is_published && c->merged == c->appended;
    if (!is_drained) admit_readers(n);
    if (is_drained) {
        if (exclude_readers(n)) run_commands(n, true);
    } else if (!may_run || is_stuck) {
        open_gate(n);
        return may_run ? give_up(n, STRICT_BEHIND) : leave_lock(n);
    } else if (n->now_ms - t->others_ms >= n->config.barrier_period_ms) {
        t->others_ms = n->now_ms;
        admit_others(n);
    } else if (keyspace_is_dirty(n->keyspace)) {
        commit_hurry(n, true);
    }
    return false;
}

static bool admit(struct node *n)
{
    struct turns *t = n->turns;
    if (!has_waiters(n)) return leave_lock(n);
    if (founding_size(n) == 1 && vote_quorum_reachable(n, electorate_voters(n)).voters == 1) {
        run_commands(n, false);
        return false;
    }
    atomic_store(&t->gate.is_closed, true);
    t->others_ms = n->now_ms;
    t->stage = TURN_DRAINING;
    return drain(n);
}

/* Without the lock, only the backoff ends a competition between proposers. */
static bool end_unlocked_probe(struct node *n)
{
    struct turns *t = n->turns;
    const enum proposal_outcome outcome = proposer_step(n);
    const bool is_late = has_waiters(n) || acceptor_is_used(n)
                             ? is_overdue(n, TIMEOUT_ADMISSION)
                             : n->now_ms - t->probe_began_ms >= timeout_ms(n, TIMEOUT_UNLOCKED_PROBE);
    if (outcome == PROPOSAL_PENDING && !is_late) return false;
    proposer_close(n);
    if (outcome != PROPOSAL_CHOSEN) {
        const uint64_t backoff_ms = (uint64_t)n->config.barrier_period_ms << t->unlocked_failures;
        t->probe_at_ms = n->now_ms + backoff_ms / 2 + random_below(&n->random, backoff_ms);
        t->unlocked_failures += t->unlocked_failures < UNLOCKED_BACKOFF_MAX;
    }
    t->deadline_ms = 0;
    t->stage = TURN_IDLE;
    return true;
}

/* A probe is repeated only under a new lock: the node may have stalled, and lost the old one. The wait for that
 * lock may have used up the deadline, so each probe has at least half a timeout. */
static bool end_probe(struct node *n)
{
    const uint64_t electorate = electorate_id(n);
    const enum proposal_outcome outcome = proposer_step(n);
    const bool is_late = is_overdue(n, TIMEOUT_ADMISSION);
    const bool is_recent = n->now_ms - n->turns->probe_began_ms < timeout_ms(n, TIMEOUT_PROBE_MIN);
    if (outcome == PROPOSAL_PENDING && (!is_late || is_recent)) return false;
    proposer_close(n);
    if (outcome == PROPOSAL_CHOSEN && proposer_is_current(n) && find_obstacle(n) == STRICT_ADMITTED) return admit(n);
    if (outcome == PROPOSAL_CHOSEN && electorate_id(n) != electorate) {
        n->turns->deadline_ms = 0; /* the new voters need a probe of their own */
        return leave_lock(n);
    }
    return is_late ? give_up(n, STRICT_NO_MAJORITY) : leave_lock(n);
}

static bool is_heard_since_late_vote(const struct node *n, const struct peer_link *l)
{
    return l->heard_ms > n->turns->late_vote_ms;
}

/* Rule (7). A command can spend a whole vote unread, behind another on its connection. It must not then wait a full
 * timeout for the lock, as it would if the node has just granted that to a peer. */
static bool is_cut_off_after_vote(const struct node *n)
{
    const uint64_t elapsed_ms = n->now_ms - n->turns->late_vote_ms;
    if (n->turns->late_vote_ms == 0 || elapsed_ms < timeout_ms(n, TIMEOUT_AFTER_VOTE) ||
        elapsed_ms >= timeout_ms(n, TIMEOUT_REPLY))
        return false;
    return !vote_quorum_is_met(vote_quorum_count(n, electorate_voters(n), true, is_heard_since_late_vote));
}

/* Rule (5). */
static bool take_lock(struct node *n)
{
    struct turns *t = n->turns;
    const struct region_lock *lock = node_admission(n).lock;
    if (!turn_has_begun(&lock->turns, t->lock_turn)) {
        if (!has_waiters(n)) return false;
        if (is_cut_off_after_vote(n)) return give_up(n, STRICT_NO_MAJORITY);
        return lock_role_is_overdue(n) && give_up(n, STRICT_BEHIND);
    }
    const bool must_probe = n->now_ms >= t->probe_at_ms && needs_probe(n) && may_probe(n);
    const enum strict_refusal obstacle = must_probe ? STRICT_ADMITTED : find_obstacle(n);
    if (!has_waiters(n) && !must_probe) return leave_lock(n);
    if (lock_role(n) == ROLE_BYPASSES)
        return give_up(n, STRICT_BEHIND); /* it would displace the node that has the lock */
    if (obstacle != STRICT_ADMITTED) return obstacle == STRICT_NO_MAJORITY ? give_up(n, obstacle) : leave_lock(n);
    if (!must_probe && !lock_lacks_member(n) && proposer_is_current(n)) return admit(n);
    proposer_probe(n);
    t->stage = TURN_PROBING;
    t->probe_began_ms = n->now_ms;
    return end_probe(n);
}

/* --- Proposing --- */

static void report_outcome(struct node *n, bool is_confirmed)
{
    struct turns *t = n->turns;
    REQUIRE(!is_confirmed || n->commits.proposed == 0); /* rule (1) */
    const uint64_t turn = atomic_load(&t->gate.turns.begun);
    if (!is_confirmed) atomic_store(&t->gate.failed, turn);
    atomic_store(&t->gate.ended, turn);
    runner_report(n, is_confirmed);
    stats_add(n->stats, STAT_strict_turns, is_confirmed);
    t->deadline_ms = 0;
}

/* Rule (3). */
static void abandon(struct node *n)
{
    struct turns *t = n->turns;
    node_fail(n, commit_abort_proposal(n));
    t->ids_repaid_ms = greater(t->ids_repaid_ms, n->now_ms) + timeout_ms(n, TIMEOUT_NEW_REPLICA_ID);
    stats_add(n->stats, STAT_strict_abandoned, 1);
    t->stage = TURN_ABANDONING;
}

/* The acceptor's record is in the same append as the receipts. Writes that do not fit a record are never sent. */
static void propose_commit(struct node *n)
{
    struct buffer encoded = { 0 };
    struct writes writes = { 0 };
    struct commit *c = commit_prepare_proposal(n, &encoded);
    if (!c) return;
    node_fail(n, buffer_end(&encoded));
    const bool fits = !n->failed && writes_read(n, buffer_view(&encoded), &writes);
    buffer_release(&encoded);
    if (fits) proposer_propose(n, &writes);
    if (fits && writes.bytes) node_fail(n, writes_list_keys(n, &writes, &n->turns->gate.proposed));
    if (fits && !n->failed) admit_readers(n);
    writes_set(&writes, NULL);
    if (!n->failed) commit_emit(n, c);
    n->turns->stage = TURN_VOTING;
    if (n->failed || (fits && n->commits.proposed > 0)) return;
    if (fits) {
        open_gate(n);
        return;
    }
    report_outcome(n, false);
    (void)leave_lock(n);
    abandon(n);
}

static void end_commands(struct node *n)
{
    struct turns *t = n->turns;
    const bool is_proposal = keyspace_is_proposing(n->keyspace), is_dirty = keyspace_is_dirty(n->keyspace);
    if (is_proposal && is_dirty) {
        propose_commit(n);
        return;
    }
    t->append = is_proposal ? 0 : n->commits.appended + is_dirty;
    if (is_proposal) open_gate(n);
    t->stage = TURN_FLUSHING;
}

static void propose_if_done(struct node *n)
{
    struct turns *t = n->turns;
    if (t->stage == TURN_RUNNING && atomic_load(&t->gate.turns.holders) == 0) end_commands(n);
    if (t->stage == TURN_FLUSHING && n->commits.published < t->append && !early_release_publish(n))
        staging_expedite(n, t->append);
    if (t->stage == TURN_FLUSHING && n->commits.published >= t->append) {
        proposer_propose(n, NULL);
        t->stage = TURN_VOTING;
    }
}

enum commit_demand turns_seal(struct node *n, enum commit_demand demand)
{
    struct turns *t = n->turns;
    atomic_bool *has_run_step = &t->gate.forwarding.has_run_step;
    recovered_vote_step(n, !recovered_vote_is_undecided(n) || find_obstacle(n) != STRICT_UNSUPPORTED);
    t->is_reassigning = demand != COMMIT_IF_NEEDED || n->fenced;
    if (atomic_load(has_run_step) && atomic_exchange(has_run_step, false)) runner_note_own_step(n);
    if (runner_is_active(n)) runner_step(n, turns_is_healthy(n));
    propose_if_done(n);
    /* Peers' blocks wait, or one would always be on its way to the keyspace. */
    const bool is_drained = t->stage == TURN_DRAINING && is_quiet(n) && !staging_has_requests(n) && !t->is_reassigning;
    return is_drained || t->stage == TURN_ABANDONING ? COMMIT_PAUSED : demand;
}

static bool end_vote(struct node *n)
{
    struct turns *t = n->turns;
    const bool is_late = is_overdue(n, TIMEOUT_VOTE);
    const enum proposal_outcome outcome = is_late ? PROPOSAL_REFUSED : proposer_step(n);
    if (outcome == PROPOSAL_PENDING) {
        runner_send_early(n);
        return false;
    }
    if (outcome == PROPOSAL_CHOSEN && n->commits.proposed > 0) {
        commit_confirm_proposal(n);
        t->stage = TURN_PUBLISHING;
        return false;
    }
    report_outcome(n, outcome == PROPOSAL_CHOSEN);
    if (is_late) t->late_vote_ms = n->now_ms;
    if (is_late) refuse_waiters(n); /* they have queued all this time, and would wait as long again */
    if (!barrier_is_proposal_disclosed(n)) (void)leave_lock(n);
    if (n->commits.proposed > 0)
        abandon(n);
    else
        proposer_close(n);
    return true;
}

void turns_conclude(struct node *n)
{
    struct turns *t = n->turns;
    if (t->stage == TURN_PUBLISHING && n->commits.proposed == 0) {
        publish_soon(n);
        if (replicas_version(n->replicas, n->own)->known < n->own_seq) return;
        report_outcome(n, true);
        (void)leave_lock(n);
    } else if (t->stage == TURN_ABANDONING && commits_finished(&n->commits) == n->commits.appended) {
        divergence_abandon_replica(n);
        lock_expire(n);
        if (barrier_is_proposal_disclosed(n)) (void)leave_lock(n);
        t->stage = TURN_IDLE;
    } else {
        return;
    }
    proposer_close(n);
    open_gate(n);
}

static bool step_stage(struct node *n)
{
    struct turns *t = n->turns;
    if (!atomic_load(&t->gate.is_closed)) admit_others(n); /* they may have found it closed just before it opened */
    if (!atomic_load(&t->gate.is_closed_to_readers)) admit_readers(n);
    if (t->stage == TURN_PROBING_UNLOCKED) return end_unlocked_probe(n);
    if (t->stage <= TURN_LOCKING) proposer_hand_over(n);
    if (t->stage == TURN_IDLE) return request_lock(n);
    if (t->stage == TURN_ABANDONING) return false;
    atomic_store(&node_admission(n).lock->was_used, true); /* the lock keeps watching the peers */
    if (t->stage == TURN_LOCKING) return take_lock(n);
    if (t->stage == TURN_PROBING) return end_probe(n);
    if (t->stage == TURN_DRAINING) return drain(n);
    if (t->stage == TURN_PUBLISHING && n->commits.proposed > 0) commit_hurry(n, true);
    return t->stage == TURN_VOTING && end_vote(n);
}

/* A turn that has only forwarded steps is proposed at once, since no worker will step the node for it. */
bool turns_step(struct node *n)
{
    const bool is_lock_affected = step_stage(n);
    if (n->turns->stage != TURN_RUNNING || n->failed) return is_lock_affected;
    propose_if_done(n);
    return n->turns->stage != TURN_RUNNING && !n->failed;
}

bool turns_is_timed(const struct node *n)
{
    if (n->turns->stage != TURN_IDLE || has_waiters(n)) return true;
    const bool is_undecided = has_accepted_value(n) || recovered_vote_is_undecided(n);
    return (is_undecided || reconfiguration_due_ms(n) != UINT64_MAX) && may_probe(n);
}

enum wait_cause turns_wait_cause(const struct node *n)
{
    const enum turn_stage stage = n->turns->stage;
    if (stage < TURN_LOCKING && !has_waiters(n)) return WAIT_CAUSES;
    if (stage < TURN_LOCKING) return find_obstacle(n) == STRICT_ADMITTED ? CAUSE_LOCK : CAUSE_CATCH_UP;
    if (stage == TURN_LOCKING || stage == TURN_RUNNING) return CAUSE_LOCK;
    if (stage == TURN_PROBING || stage == TURN_VOTING) return CAUSE_VOTES;
    const struct strict_gate *g = &n->turns->gate;
    const bool awaits_clients = atomic_load(&g->others.holders) > 0 || atomic_load(&g->is_closed_to_readers);
    return stage == TURN_DRAINING && awaits_clients ? CAUSE_SCRIPT : CAUSE_DISK;
}

static const char *check(const struct node *n)
{
    const struct turns *t = n->turns;
    const bool is_proposing = keyspace_is_proposing(n->keyspace);
    const bool holds_lock =
        t->stage > TURN_LOCKING && (t->stage != TURN_ABANDONING || barrier_is_proposal_disclosed(n));
    if (n->commits.proposed > 0 && t->stage != TURN_VOTING && t->stage != TURN_PUBLISHING)
        return "turns.h (1): writes are proposed only during a vote";
    if (is_proposing && !atomic_load(&t->gate.is_closed)) return "turns.h (2): the gate is closed during a proposal";
    if (is_proposing && !atomic_load(&t->gate.is_closed_to_readers) && !atomic_load(&t->gate.proposed.exist))
        return "turns.h (2): readers enter a proposal only once they can tell its keys";
    if (is_proposing && t->stage != TURN_RUNNING && keyspace_is_dirty(n->keyspace))
        return "turns.h (2): nothing is written while a proposal is open";
    if (t->stage == TURN_ABANDONING && !is_proposing) return "turns.h (3): nothing is written under an abandoned ID";
    if (holds_lock && !lock_has_holders(n)) return "turns.h (4): a turn holds the lock";
    if (t->stage == TURN_PROBING && t->deadline_ms == 0) return "turns.h (5), (7): a probe has a deadline";
    return NULL;
}

static void release(struct node *n)
{
    struct forward_gate *gate = &n->turns->gate.forwarding;
    while (gate->first) forwarded_step_drop(forward_gate_take(gate));
    undecided_keys_clear(&n->turns->gate.proposed);
}

const struct node_part turns_part = { .size = sizeof(struct turns), .release = release, .check = check };
