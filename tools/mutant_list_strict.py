# SPDX-License-Identifier: Apache-2.0
"""Mutants of the level strict (docs/internals/STRICT.md). mutant_list.py describes the fields."""
from mutant_list import Mutant

VOTER = "src/node/strict/voter.c"
TURNS = "src/node/strict/turns.c"
ELECTORATE = "src/node/strict/electorate.c"
FRONTIER = "src/node/strict/frontier.c"

# name, rule, file, old text, new text
SAFETY = tuple(Mutant(*fields, scenario="SIM-43b") for fields in (
    ("strict_half_suffices", "a turn needs more than half of the votes", TURNS,
     "return 2 * count > electorate_size(n);", "return 2 * count >= electorate_size(n);"),
    ("strict_ignores_floor", "a voter accepts only a turn that had seen its floor", VOTER,
     "    if (!has_seen_floor(n, request, link_replica(n, l))) return VOTE_REFUSE;\n", ""),
    ("strict_floor_stays", "an accepted turn raises the floor", VOTER,
     "    frontier_raise(n, &n->voter->floor, &request->after);\n", ""),
    ("strict_votes_without_entries", "a voter holds all that the turn saw or wrote", VOTER,
     "if (!frontier_is_held(n, &request->after)) {", "if (!frontier_is_held(n, &request->before)) {"),
    ("strict_seals_early", "a turn includes the writes that are not committed yet", TURNS,
     "t->append = n->commits.appended + keyspace_is_dirty(n->keyspace);", "t->append = n->commits.appended;"),
    ("strict_restart_clears_floor", "after a restart the floor is all that the node holds", VOTER,
     "    frontier_capture(n, &n->voter->floor);\n", ""),
))

LOST_COPY = tuple(Mutant(*fields, scenario="SIM-43d") for fields in (
    ("strict_votes_before_sync", "... on its disk", VOTER,
     "is_query || link->verdict == VOTE_ACCEPT ? persist(n) : 0;", "is_query ? persist(n) : 0;"),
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

AVAILABILITY = tuple(Mutant(*fields, scenario="SIM-43c") for fields in (
    ("strict_never_probes", "a probe precedes a turn that could lose the vote", TURNS,
     "if (!atomic_load(&lock->is_partial) && voter_is_current(n)) {", "if (voter_is_current(n) || !n->failed) {"),
    ("strict_bypasses_lock", "a node without the lock runs no turn", TURNS,
     "if (lock_is_bypassed(n)) {", "if (lock_is_bypassed(n) && n->failed) {"),
))

RACES = tuple(Mutant(*fields, scenario="SIM-43e") for fields in (
    ("strict_returning_node_displaces", "a request waits while another node takes turns unknown to its sender", VOTER,
     "if (is_contested && !is_same_sender &&", "if (is_contested && n->failed &&"),
    ("strict_accepts_old_ballot", "a voter refuses a ballot that is not above its last", VOTER,
     "    if (request->id.ballot < v->promised + !is_same_sender) return VOTE_REFUSE;\n", ""),
    ("strict_waits_for_votes", "the wait for votes ends within a second", TURNS,
     "#define VOTE_TIMEOUTS 3u", "#define VOTE_TIMEOUTS 5u"),
    ("strict_awaits_stalled_owner", "a voter fetches a stalled member's writes from the turn's node", FRONTIER,
     "if (owner && awaits_owner(n, owner, since_ms)) continue;",
     "if (owner && (!n->failed || awaits_owner(n, owner, since_ms))) continue;"),
))

MEMBERS = tuple(Mutant(*fields, scenario="SIM-43f") for fields in (
    ("strict_any_electorate", "nodes exchange votes only while they agree on the members", VOTER,
     "    if (link->request.id.electorate != electorate_id(n)) return true;\n", ""),
    ("strict_enrols_once", "a node enrols again after a change of members", ELECTORATE,
     ": e->enrolled_id == e->id;", ": e->enrolled_id != 0;"),
))

LEARNERS = tuple(Mutant(*fields, scenario="SIM-43h") for fields in (
    ("strict_joiner_counts", "a member that joins is a learner", ELECTORATE,
     ".is_learner = hash != 0 && admits_learners };", ".is_learner = hash != 0 && admits_learners && n->failed };"),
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

STRICT_MUTANTS = SAFETY + LOST_COPY + AVAILABILITY + RACES + MEMBERS + LEARNERS + PARTIAL_DELTA
