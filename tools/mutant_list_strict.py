# SPDX-License-Identifier: Apache-2.0
"""Mutants of the level strict (docs/internals/STRICT.md). mutant_list.py describes the fields."""
from mutant_list import Mutant

ACCEPTOR = "src/node/strict/acceptor.c"
PROPOSER = "src/node/strict/proposer.c"
VOTER = "src/node/strict/voter.c"
TURNS = "src/node/strict/turns.c"
ELECTORATE = "src/node/strict/electorate.c"
FRONTIER = "src/node/strict/frontier.c"
UNDO = "src/keyspace/merge/proposal.c"
SEAL = "src/keyspace/store/seal.c"

# name, rule, file, old text, new text
SAFETY = tuple(Mutant(*fields, scenario="SIM-43b") for fields in (
    ("strict_half_suffices", "a value needs more than half of the votes", ELECTORATE,
     "return 2 * count > n->electorate->size;", "return 2 * count >= n->electorate->size;"),
    ("strict_promises_twice", "an acceptor promises a number once", VOTER,
     "return number <= promised;", "return number < promised;"),
    ("strict_keeps_number", "a chosen number gives the right to one more", PROPOSER,
     "    n->proposer->chosen = (struct vote_id){ 0 };\n", ""),
    ("strict_enrols_without_value", "a node that enrols adopts the latest value", ACCEPTOR,
     "    if (is_later) take_value(n, other->accepted, &other->writes);\n", ""),
    ("strict_gate_stays_open", "other levels wait while a turn is undecided", TURNS,
     "    atomic_store(&t->gate.is_closed, true);\n", ""),
    ("strict_collects_in_turn", "background writes wait while a turn is undecided", "src/node/node.c",
     "keyspace_is_proposing(n->keyspace) ? COMMIT_IF_NEEDED : maintain(n);", "maintain(n);"),
))

PROPOSALS = tuple(Mutant(*fields, scenario="SIM-43m") for fields in (
    ("strict_votes_before_sync", "a vote counts once it is on disk", VOTER,
     "is_query || link->verdict != VOTE_REFUSE ? acceptor_persist(n) : 0;", "is_query ? acceptor_persist(n) : 0;"),
    ("strict_writes_not_journaled", "an acceptor journals the writes", ACCEPTOR,
     "if (writes->bytes || is_later_ballot(number, state->accepted)) journal(n);",
     "if (is_later_ballot(number, state->accepted)) journal(n);"),
    ("strict_ballot_not_journaled", "... and the first value of a ballot, even without writes", ACCEPTOR,
     "if (writes->bytes || is_later_ballot(number, state->accepted)) journal(n);", "if (writes->bytes) journal(n);"),
    ("strict_promise_not_journaled", "... and its promise", ACCEPTOR,
     "    if (is_later_ballot(number, state->promised)) journal(n);\n", ""),
    ("strict_snapshot_drops_writes", "a snapshot keeps the accepted writes", "src/node/records.c",
     "        if (acceptor_is_journaled(n)) records[(*count)++] = records_acceptor(n);\n", ""),
    ("strict_ignores_value", "a probe completes the writes that it finds", PROPOSER,
     "is_open ? found : NULL);", "is_open && n->failed ? found : NULL);"),
    ("strict_completes_own_value", "... those with the highest number", PROPOSER,
     "l->votes.peer.accepted > tally.latest->accepted)",
     "l->votes.peer.accepted > tally.latest->accepted && n->failed)"),
    ("strict_sends_before_write", "writes are journaled before they are sent", PROPOSER,
     "    if (n->commits.published < p->writes_append) return tally;\n", ""),
    ("strict_restarts_under_same_id", "a node that starts with an own proposal takes a new ID", "src/node/rotation.c",
     "|| acceptor_has_own_writes(n))", "|| (acceptor_has_own_writes(n) && n->failed))"),
    ("strict_ends_without_new_id", "... and so does one that gives up its turn", TURNS,
     "        divergence_abandon_replica(n);\n", ""),
    ("strict_not_reserved", "an acceptor takes no other value during its node's turn", PROPOSER,
     "    acceptor_reserve(n, n->proposer->request.id.number);\n", ""),
    ("strict_never_completes", "undecided writes are completed without clients", TURNS,
     "if (!acceptor_state(n)->writes.bytes || n->stopping) return false;", "if (!n->failed) return false;"),
    ("strict_waits_for_votes", "the wait for votes ends within a second", TURNS,
     "#define VOTE_TIMEOUTS 3u", "#define VOTE_TIMEOUTS 5u"),
))

FAILED_TURNS = tuple(Mutant(*fields, scenario="SIM-43j") for fields in (
    ("strict_publishes_unchosen", "only a chosen turn is published", TURNS,
     "if (outcome == PROPOSAL_CHOSEN && n->commits.proposed > 0) {", "if (n->commits.proposed > 0) {"),
    ("strict_runs_before_learning", "a probe merges the writes that it has completed", PROPOSER,
     "            gossip_chosen(n, writes_next_block(&r));", "            (void)writes_next_block(&r);"),
))

SICK_MEMBERS = tuple(Mutant(*fields, scenario="SIM-43n") for fields in (
    ("strict_unlimited_ids", "a flapping node takes few replica IDs", TURNS,
     "    t->ids_repaid_ms += timeouts_ms(n, NEW_ID_PERIOD_TIMEOUTS);\n", ""),
    ("strict_never_hands_over", "the next number moves with the lock", PROPOSER,
     "    vote_link_hand_over(n, next, p->chosen);\n", ""),
    ("strict_waits_for_own_sync", "a proposal does not wait for its proposer's sync", PROPOSER,
     "if (n->commits.published < p->writes_append) return tally;",
     "if (n->commits.synced < p->writes_append) return tally;"),
))

LOST_COPY = tuple(Mutant(*fields, scenario="SIM-43d") for fields in (
    ("strict_restart_clears_floor", "after a restart the floor is all that the node holds", "src/node/node.c",
     "    acceptor_reset_floor(n);\n", ""),
    ("strict_empty_disk_votes", "a node with an empty disk enrols before it votes", ELECTORATE,
     ": e->enrolled_id == e->id;", ": e->enrolled_id == e->id || e->enrolled_id == 0;"),
    ("strict_one_source", "a node enrols with half of the members", ELECTORATE,
     "2 * enrolled_sources < e->size) return;", "2 * enrolled_sources + 1 < e->size) return;"),
    ("strict_fresh_node_is_alone", "a node that has not met its configured peers runs no turn", ELECTORATE,
     "e->size == 1 ? !initial_sync_awaits_first_member(n) :", "e->size == 1 ? true :"),
    ("strict_backup_stays_enrolled", "a restored directory has no enrolment", "src/node/identity.c",
     "    if (may_be_outdated) electorate_discard(n);\n", ""),
    ("strict_empty_sources_count", "only members that have enrolled before count as sources", ELECTORATE,
     "enrolled_sources += reply == VOTE_REFUSE;", "enrolled_sources++;"),
    ("strict_forgets_enrolment", "a restarted node is still enrolled", "src/node/records.c",
     "    electorate_write(n, out);\n", ""),
))

TAKEOVERS = tuple(Mutant(*fields, scenario="SIM-43o") for fields in (
    ("strict_ignores_floors", "phase 1 fetches the floors of those that promise", PROPOSER,
     "           frontier_is_held(n, &l->votes.peer.floor);", "           !n->failed;"),
    ("strict_floor_stays", "writes that the node holds become part of its floor", ACCEPTOR,
     "    if (is_held) frontier_extend_to(n, &state->floor, w->replica, w->header.to);\n", ""),
    ("strict_votes_without_entries", "an acceptor holds the floor that it accepts", VOTER,
     "    if (request->kind != VOTE_PREPARE && !frontier_is_held(n, &request->floor)) {",
     "    if (request->kind == VOTE_REQUEST && !frontier_is_held(n, &request->floor)) {"),
    ("strict_never_probes", "a probe precedes a turn that could lose the vote", TURNS,
     "if (!atomic_load(&lock->is_partial) && proposer_is_current(n)) return admit(n);",
     "if (lock && proposer_is_current(n)) return admit(n);"),
    ("strict_bypasses_lock", "a node without the lock runs no turn", TURNS,
     "if (lock_is_bypassed(n)) return", "if (lock_is_bypassed(n) && n->failed) return"),
))

RACES = tuple(Mutant(*fields, scenario="SIM-43e") for fields in (
    ("strict_returning_node_displaces", "a request waits while another node takes turns unknown to its sender", VOTER,
     "!= VOTE_PROPOSE && is_contested &&", "!= VOTE_PROPOSE && is_contested && n->failed &&"),
    ("strict_accepts_old_ballot", "an acceptor refuses a proposal below its promise", VOTER,
     "if (request->kind == VOTE_PROPOSE) return number < promised;",
     "if (request->kind == VOTE_PROPOSE) return false;"),
    ("strict_awaits_stalled_owner", "a voter fetches a stalled member's writes from the turn's node", FRONTIER,
     "if (owner && awaits_owner(n, owner, since_ms)) continue;",
     "if (owner && (!n->failed || awaits_owner(n, owner, since_ms))) continue;"),
))

JOINS = tuple(Mutant(*fields, scenario="SIM-43r") for fields in (
    ("strict_tie_ends_turn", "a turn takes a higher ballot if a voter has enrolled with its promise", PROPOSER,
     "PHASE_PREPARE && tally.is_tied)", "PHASE_PREPARE && tally.is_tied && n->failed)"),
))

MEMBERS = tuple(Mutant(*fields, scenario="SIM-43f") for fields in (
    ("strict_any_electorate", "nodes exchange votes only while they agree on the members", VOTER,
     "    if (link->request.id.electorate != electorate_id(n)) return true;\n", ""),
    ("strict_enrols_once", "a node enrols again after a change of members", ELECTORATE,
     "    if (e->enrolled_id == e->id || e->size == 1 ||",
     "    if (e->enrolled_id != 0) e->enrolled_id = e->id;\n    if (e->enrolled_id == e->id || e->size == 1 ||"),
))

LEARNERS = tuple(Mutant(*fields, scenario="SIM-43h") for fields in (
    ("strict_joiner_counts", "a member that joins is a learner", ELECTORATE,
     ".is_learner = hash != 0 && admits_learners };", ".is_learner = hash != 0 && admits_learners && n->failed };"),
    ("strict_promoted_stays_silent", "the lock waits for a promoted learner", "src/node/replication/lock.c",
     "was_learner && !is_learner)", "was_learner && !is_learner && n->failed)"),
    ("strict_joiner_asks_early", "a new node asks for floors once it has caught up", ELECTORATE,
     "state != SYNC_CONNECTING && state != SYNC_LOADING;", "state != SYNC_CONNECTING;"),
    ("strict_forgets_learners", "a restarted node still knows the learners", ELECTORATE,
     "if (e->seats[i].is_learner) put_marker(", "if (e->seats[i].is_learner && n->failed) put_marker("),
    ("strict_promotes_too_many", "learners are promoted only if they can enrol", ELECTORATE,
     "2 * voters >= full_size ||", "2 * voters + 1 >= full_size ||"),
    ("strict_promotion_unannounced", "a voter that has missed a promotion learns of it", ELECTORATE,
     "    if (e->size <= EAGER_MEMBERS_MAX) announce(n);\n", "    if (n->failed) announce(n);\n"),
))

PARTIAL_DELTA = tuple(Mutant(*fields, scenario="SIM-43g") for fields in (
    ("strict_trusts_version", "a version without `complete` does not prove that a node has a write", FRONTIER,
     "return p.known >= other.known && p.complete >= other.complete;", "return p.known >= other.known;"),
))

# The keyspace's side of a failed turn (src/keyspace/proposal.h).
UNDONE_VALUES = tuple(Mutant(*fields, scenario="SIM-43p") for fields in (
    ("undo_keeps_values", "an abort restores the durable version of each entry", SEAL,
     "    extras_free(own->extras);\n    *own = durable;\n", "    (void)own;\n    extras_free(durable.extras);\n"),
    ("undo_keeps_totals", "... and what is derived from it", SEAL,
     "    stripe_changed(s, number, by, before);\n    stripe_skip_notify(s, number);\n",
     "    (void)by;\n    (void)before;\n    stripe_skip_notify(s, number);\n"),
))

UNDONE_EFFECTS = tuple(Mutant(*fields, scenario="SIM-43q") for fields in (
    ("undo_keeps_receipts", "an aborted increment's id is not in force", UNDO,
     "    receipts_close_own_log(k);\n", ""),
    ("undo_reports_expiry", "subscribers hear of no expiry that an aborted TTL has caused", UNDO,
     "feed_resume(k->feed, is_published);", "feed_resume(k->feed, true);"),
    ("undo_feed_not_held", "... so notifications wait for the outcome", "src/keyspace/feed.c",
     "    if (f->is_held) {\n", "    if (f->is_held && f->held_count > 0) {\n"),
    ("undo_counts_expiry", "... and that expiry is not counted", UNDO,
     "if (!is_published || expired == 0) return;", "if (expired == 0) return;"),
    ("undo_hides_expiry", "a restored TTL that has passed is reported", UNDO,
     "k->proposal.began_us < by.now_us) by.now_us", "k->proposal.began_us > by.now_us) by.now_us"),
    ("undo_repairs_at_once", "a merge writes no repair during a proposal", "src/keyspace/merge/repairs.c",
     "    if (k->proposal.is_open) return defer(k, s, number, (struct replica_entry){ .replica = REPLICA_NONE });\n",
     ""),
    ("undo_drops_repairs", "... but at its end", UNDO,
     "    return repairs_write_deferred(k);\n", "    repairs_release(k);\n    return ERR_OK;\n"),
))

STRICT_MUTANTS = (SAFETY + PROPOSALS + FAILED_TURNS + SICK_MEMBERS + LOST_COPY + TAKEOVERS + RACES + JOINS +
                  MEMBERS + LEARNERS + PARTIAL_DELTA + UNDONE_VALUES + UNDONE_EFFECTS)
