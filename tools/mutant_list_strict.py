# SPDX-License-Identifier: Apache-2.0
"""Mutants of the level strict (docs/internals/STRICT.md). mutant_list.py describes the fields."""
from mutant_list import Mutant

ACCEPTOR = "src/node/strict/acceptor.c"
PROPOSER = "src/node/strict/proposer.c"
VOTER = "src/node/strict/voter.c"
TURNS = "src/node/strict/turns.c"
ELECTORATE = "src/node/strict/electorate.c"
QUORUM = "src/node/strict/vote_quorum.c"
FOUNDING = "src/node/strict/founding.c"
ANNOUNCER = "src/node/strict/announcer.c"
CHANGE = "src/node/strict/reconfiguration.c"
OVERRIDE = "src/node/strict/override.c"
ADMIN = "src/node/peers/admin_requests.c"
FRONTIER = "src/node/strict/frontier.c"
UNDO = "src/keyspace/merge/proposal.c"
SEAL = "src/keyspace/store/seal.c"

# name, rule, file, old text, new text
SAFETY = tuple(Mutant(*fields, scenario="SIM-43b") for fields in (
    ("strict_half_suffices", "a value needs more than half of the votes", QUORUM,
     "(count.no_history > 0) > count.voters;", "(count.no_history > 0) >= count.voters;"),
    ("strict_promises_twice", "an acceptor promises a number once", VOTER,
     "return number <= promised;", "return number < promised;"),
    ("strict_keeps_number", "a chosen number gives the right to one more", PROPOSER,
     "    n->proposer->chosen = (struct vote_id){ 0 };\n", ""),
    ("strict_keeps_old_value", "a new configuration starts without a value", ELECTORATE,
     "    acceptor_clear_value(n);\n    if (", "    if ("),
    ("strict_installs_in_turn", "... and so not during the node's own turn", ELECTORATE,
     "if (acceptor_is_reserved(n) || !configuration_merge(", "if (!configuration_merge("),
    ("strict_stop_replaces_writes", "a stop is proposed only if no writes are open", PROPOSER,
     "if (!is_open && request->next.number == 0) (void)", "if (request->next.number == 0) (void)"),
    ("strict_gate_stays_open", "other levels wait while a turn is undecided", TURNS,
     "    atomic_store(&t->gate.is_closed, true);\n", ""),
    ("strict_collects_in_turn", "background writes wait while a turn is undecided", "src/node/node.c",
     "keyspace_is_proposing(n->keyspace) ? COMMIT_IF_NEEDED : maintain(n);", "maintain(n);"),
))

PROPOSALS = tuple(Mutant(*fields, scenario="SIM-43m") for fields in (
    ("strict_writes_not_journaled", "an acceptor journals the writes", ACCEPTOR,
     "writes->bytes || is_later_ballot(", "is_later_ballot("),
    ("strict_ballot_not_journaled", "... and the first value of a ballot, even without writes", ACCEPTOR,
     " || is_later_ballot(number, a->state.accepted)", ""),
    ("strict_promise_not_journaled", "... and its promise", ACCEPTOR,
     "    if (is_later_ballot(number, state->promised)) acceptor_journal(n);\n", ""),
    ("strict_snapshot_drops_writes", "a snapshot keeps the accepted writes", "src/node/records.c",
     "        if (acceptor_format(n) > FORMAT_BASE) records[(*count)++] = records_acceptor(n);\n", ""),
    ("strict_ignores_value", "a probe completes the writes that it finds", PROPOSER,
     "is_open ? found : NULL);", "is_open && n->failed ? found : NULL);"),
    ("strict_completes_own_value", "... those with the highest number", PROPOSER,
     "l->votes.peer.accepted > latest->accepted)", "l->votes.peer.accepted > latest->accepted && n->failed)"),
    ("strict_sends_before_write", "writes are journaled before they are sent", PROPOSER,
     "    if (n->commits.published < p->writes_append) return false;\n", ""),
    ("strict_restarts_under_same_id", "a node that starts with an own proposal takes a new ID", "src/node/rotation.c",
     "|| acceptor_has_own_writes(n))", "|| (acceptor_has_own_writes(n) && n->failed))"),
    ("strict_ends_without_new_id", "... and so does one that gives up its turn", TURNS,
     "        divergence_abandon_replica(n);\n", ""),
    ("strict_not_reserved", "an acceptor takes no other value during its node's turn", PROPOSER,
     "    acceptor_reserve(n, n->proposer->request.id.number);\n", ""),
    ("strict_never_completes", "undecided writes are completed without clients", TURNS,
     "if (!has_accepted_value(n)) return recovered_vote_is_undecided(n);", "if (!n->failed) return false;"),
    ("strict_waits_for_votes", "the wait for votes ends within a second", TURNS,
     "is_overdue(n, TIMEOUT_VOTE)", "is_overdue(n, TIMEOUT_VOTE + TIMEOUT_ADMISSION)"),
))

FAILED_TURNS = tuple(Mutant(*fields, scenario="SIM-43j") for fields in (
    ("strict_publishes_unchosen", "only a chosen turn is published", TURNS,
     "if (outcome == PROPOSAL_CHOSEN && n->commits.proposed > 0) {", "if (n->commits.proposed > 0) {"),
    ("strict_runs_before_learning", "a probe merges the writes that it has completed", PROPOSER,
     "            gossip_chosen(n, writes_next_block(&r));", "            (void)writes_next_block(&r);"),
))

SICK_MEMBERS = tuple(Mutant(*fields, scenario="SIM-43n") for fields in (
    ("strict_unlimited_ids", "a flapping node takes few replica IDs", TURNS,
     " + timeout_ms(n, TIMEOUT_NEW_REPLICA_ID);", ";"),
    ("strict_never_hands_over", "the next number moves with the lock", PROPOSER,
     "    vote_link_hand_over(n, next, p->chosen);\n", ""),
    ("strict_waits_for_own_sync", "a proposal does not wait for its proposer's sync", PROPOSER,
     "if (n->commits.published < p->writes_append) return false;",
     "if (n->commits.synced < p->writes_append) return false;"),
))

LOST_COPY = tuple(Mutant(*fields, scenario="SIM-43d") for fields in (
    ("strict_restart_clears_floor", "after a restart the floor is all that the node holds", "src/node/node.c",
     "    acceptor_reset_floor(n);\n", ""),
    ("strict_empty_disk_votes", "a voter with another token has no history", QUORUM,
     "c->seats[seat].token == report->token)", "c->seats[seat].token != 0)"),
    ("strict_lost_voters_add_up", "... and completes only half of the voters", QUORUM,
     "2 * count.intact + (count.no_history > 0)", "2 * count.intact + 2 * count.no_history"),
    ("strict_backup_keeps_token", "a restored directory gets a new token", ELECTORATE,
     "        e->own.token = n->incarnation_id;\n", ""),
    ("strict_forgets_token", "a restarted node keeps its token", ELECTORATE,
     "directory == DIRECTORY_MAY_BE_OUTDATED", "!n->failed"),
))

TAKEOVERS = tuple(Mutant(*fields, scenario="SIM-43o") for fields in (
    ("strict_ignores_floors", "phase 1 fetches the floors of those that promise", PROPOSER,
     "           frontier_is_held(n, &l->votes.peer.floor);", "           !n->failed;"),
    ("strict_floor_stays", "writes that the node holds become part of its floor", ACCEPTOR,
     "    if (is_held) frontier_extend_to(n, &state->floor, w->replica, w->header.to);\n", ""),
    ("strict_votes_without_entries", "an acceptor holds the floor that it accepts", VOTER,
     "    if (request->kind != VOTE_PREPARE && !frontier_is_held(n, &request->floor)) {",
     "    if (request->kind == VOTE_NONE && !frontier_is_held(n, &request->floor)) {"),
    ("strict_never_probes", "a probe precedes a turn that could lose the vote", TURNS,
     "!lock_lacks_member(n) && proposer_is_current(n))", "proposer_is_current(n))"),
    ("strict_bypasses_lock", "a node without the lock runs no turn", TURNS,
     "if (lock_role(n) == ROLE_BYPASSES)\n", "if (lock_role(n) == ROLE_BYPASSES && n->failed)\n"),
))

RACES = tuple(Mutant(*fields, scenario="SIM-43e") for fields in (
    ("strict_returning_node_displaces", "a request waits while another node takes turns unknown to its sender", VOTER,
     "!= VOTE_PROPOSE && is_contested &&", "!= VOTE_PROPOSE && is_contested && n->failed &&"),
    ("strict_accepts_old_ballot", "an acceptor refuses a proposal below its promise", VOTER,
     "    return number < promised;", "    return false;"),
    ("strict_awaits_stalled_owner", "a voter fetches a stalled member's writes from the turn's node", FRONTIER,
     "if (owner && awaits_owner(n, owner, since_ms, is_backlog)) continue;",
     "if (owner && (!n->failed || awaits_owner(n, owner, since_ms, is_backlog))) continue;"),
))

JOINS = tuple(Mutant(*fields, scenario="SIM-43r") for fields in (
    ("strict_changes_without_lock", "a change of voters takes the region lock", TURNS,
     "    if (!acceptor_is_used(n)) {\n        proposer_probe", "    if (!has_waiters(n)) {\n        proposer_probe"),
))

MEMBERS = tuple(Mutant(*fields, scenario="SIM-43t") for fields in (
    ("strict_removal_overrides", "a voter that a timer has removed is not gone", ELECTORATE,
     "c->forced_out >> i != 0; i++) {\n        if (c->forced_out >> i & 1 &&", "i < c->count; i++) {\n        if ("),
    ("strict_believes_removal", "gossip does not remove a connected member", "src/node/peers/roster.c",
     "if (!l || l->options & OPTION_LEAVING ||", "if (!l || !n->failed ||"),
    ("strict_stops_without_vote", "a voter whose stop would end the quorum retires first", CHANGE,
     "if (!c || n->members.forget_after_ms == 0 ||", "if (!c || !n->failed ||"),
))

MACHINES = tuple(Mutant(*fields, scenario="SIM-43s") for fields in (
    ("strict_leaves_without_vote", "a node leaves only once it is no voter", CHANGE,
     "STANDING_NO_VOTER) return has_staying_member(n);", "STANDING_NO_VOTER) return false;"),
))

NEW_VOTERS = tuple(Mutant(*fields, scenario="SIM-43h") for fields in (
    ("strict_promotes_early", "a member becomes a voter once it has caught up", ANNOUNCER,
     "a->has_caught_up || has_caught_up(n);", "!n->failed || has_caught_up(n);"),
))

VOTERS = tuple(Mutant(*fields, scenario="SIM-43u") for fields in (
    ("strict_any_electorate", "nodes exchange votes only within one electorate", VOTER,
     "    if (link->request.id.electorate != electorate_id(n)) return true;\n", ""),
    ("strict_founds_without_peers", "the first configuration needs all configured peers", FOUNDING,
     "return n->founding->has_reached_peers;", "return !n->failed;"),
    ("strict_founds_on_demand", "... and is chosen without clients", CHANGE,
     " || (n->config.gc_enabled && membership_has_members(&n->members))", ""),
    ("strict_unused_region_locks", "a region without strict clients changes its voters without the lock", TURNS,
     "    if (!acceptor_is_used(n)) {\n        proposer_probe", "    if (n->failed) {\n        proposer_probe"),
    ("strict_founding_delays_command", "the rounds that choose the first voters delay no command", VOTER,
     "has_accepted_turn |= request->next.number == 0;", "has_accepted_turn = true;"),
    ("strict_surplus_refuses", "a member beyond the limit of voters serves", TURNS,
     "c->count == VOTERS_MAX &&", "n->failed &&"),
    ("strict_old_voters_suffice", "the next voters begin once a quorum of them holds the floor", PROPOSER,
     "return next->number == 0 || vote_quorum_is_met(", "return !n->failed || vote_quorum_is_met("),
    ("strict_stop_not_journaled", "an acceptor journals a stop", ACCEPTOR,
     " || next->number > 0) acceptor_journal", ") acceptor_journal"),
    ("strict_keeps_even_voters", "an absent voter is dropped from an even number", CHANGE,
     "    if (size % 2 == 0 && size > 2) size--;\n", ""),
    ("strict_suggests_unreachable", "a suggestion needs a quorum of the next voters", CHANGE,
     "!has_quorum(n, c) || !has_quorum(n, &next)) return false;", "!has_quorum(n, c)) return false;"),
    ("strict_keeps_removed_voters", "a voter that is no longer a member is dropped", CHANGE,
     "    if (m && !region_includes(m)) return;\n", ""),
    ("strict_keeps_old_token", "a voter that has lost its disk gets a new seat", CHANGE,
     "    if (report && is_fit(n, report)) seat.token = report->token;\n", ""),
    ("strict_half_never_suffices", "half of the voters and one without history are a quorum", QUORUM,
     "2 * count.intact + (count.no_history > 0)", "2 * count.intact"),
    ("strict_leave_ends_majority", "a leave that would end the majority is refused at once", ADMIN,
     "n->leave == LEAVE_NONE && ends_majority(n)", "n->failed && ends_majority(n)"),
    ("strict_leaves_before_sync", "a leave waits until the next voters have the configuration on disk", CHANGE,
     "return report->flags & REPORT_DURABLE && report", "return report"),
    ("strict_voter_keeps_spare_seat", "a stopping voter gives up its vote if that costs no fault tolerance", CHANGE,
     "&next)) < spare) return false;", "&next)) < spare || spare > 0) return false;"),
    ("strict_left_voter_stays", "a voter that has left without a vote is gone", "src/node/peers/roster.c",
     "    electorate_force_out(n, m->name_hash); ", "    "),
    ("strict_forget_always_overrides", "a forget overrides the vote only without a quorum", OVERRIDE,
     "if (c && !has_quorum(n, c)) return assess_voter", "if (c) return assess_voter"),
    ("strict_forget_never_overrides", "... but then it does", ADMIN,
     "    electorate_force_out(n, m->name_hash);\n", ""),
    ("strict_override_is_displaced", "... and wins over configurations that the node has missed", CHANGE,
     "(UINT64_C(1) << 20)", "1"),
    ("strict_foreign_voters_unknown", "a node passes on the configurations of other regions", ELECTORATE,
     "if (known && configuration_merge(known, c)) note_change(n);",
     "if (known && n->failed) note_change(n);"),
    ("strict_scaling_overrides", "an automatic forget overrides no vote", ADMIN,
     "risk == OVERRIDE_DANGEROUS && !has_consent", "risk == OVERRIDE_DANGEROUS && n->failed"),
    ("strict_minority_forgets_voter", "a minority refuses to forget a voter", OVERRIDE,
     "if (electorate_is_used(n, c)) return", "if (n->failed) return"),
    ("strict_minority_forgets_member", "... or another member of its region", OVERRIDE,
     "if (acceptor_is_used(n)) return", "if (n->failed) return"),
    ("strict_first_use_is_missed", "a minority that knows of no use keeps the voters", OVERRIDE,
     "return 2 * count > c->count;", "return count > c->count;"),
    ("strict_ignores_stop", "a probe completes the stop that it finds", PROPOSER,
     "    request->next = latest->next;\n", ""),
    ("strict_keeps_absent_voters", "new voters replace those that do not answer", CHANGE,
     "is_absent ? absent : present", "is_absent && n->failed ? absent : present"),
    ("strict_serves_before_promotion", "a node serves only once it is a voter", TURNS,
     "c->count == VOTERS_MAX &&", ""),
    ("strict_founds_without_member", "the first configuration waits for all members", CHANGE,
     "return fit.intact + fit.no_history == fit.voters;", "return fit.intact + fit.no_history > 0;"),
    ("strict_unused_voters_not_journaled", "a region without strict clients journals its voters too",
     "src/node/records.c", "    voters_record_put_items(n, out);\n", ""),
    ("strict_clusters_stay_apart", "of two unrelated configurations, one prevails", "src/node/strict/configuration.c",
     ": configuration_id(c) > configuration_id(other);", ": false;"),
))

IDENTITY = tuple(Mutant(*fields, scenario="SIM-43v") for fields in (
    ("strict_moves_at_once", "a node with a new --region keeps voting in its former one", ELECTORATE,
     "has_met_region && directory != DIRECTORY_RESTORED", "has_met_region && n->failed"),
    ("strict_joiner_moves_at_once", "... also during its initial sync, once it knows the voters", ELECTORATE,
     "DIRECTORY_NEW || e->current.count > 0", "DIRECTORY_NEW"),
    ("strict_mover_is_foreign", "... whose members still include it", "src/node/peers/region.c",
     " && l->votes.report.region != voting_region", " && voting_region != 0"),
    ("strict_empty_mover_founds", "... also if it has lost its disk and its seat", ELECTORATE,
     "(peer->flags & REPORT_SAME_REGION) != 0", "false"),
    ("strict_renames_early", "a region is renamed once all members have the new name", CHANGE,
     " || strcmp(m->status.region, n->status.region) != 0", ""),
    ("strict_renames_into_voters", "... unless that name has voters", CHANGE,
     " || electorate_cannot_move(n)", ""),
    ("strict_blocked_mover_serves", "... in which case the node refuses", TURNS,
     "    if (electorate_cannot_move(n)) return STRICT_CANNOT_MOVE;\n", ""),
    ("strict_leaves_no_forward", "a renamed region leaves a forward", ELECTORATE,
     "if (next->region != region) electorate_learn", "if (n->failed) electorate_learn"),
    ("strict_moved_voter_stays", "a voter that has begun anew in another region is gone", ELECTORATE,
     "!= node.token ? 1u << seat : 0;", "== 0 ? 1u << seat : 0;"),
    ("strict_former_name_stays", "a renamed node forces its former self out", ELECTORATE,
     "    if (was_renamed) electorate_force_out(n, e->recovered_name);\n", ""),
    ("strict_override_ignores_members", "a quorum that is no majority waits for all members", FOUNDING,
     "return is_override ?", "return is_override && n->failed ?"),
    ("strict_backup_trusts_voters", "... and without an intact voter, for the configured peers", FOUNDING,
     "return !n->founding->has_reached_peers || ", "return "),
    ("strict_sole_voter_skips_peers", "a sole voter first meets its new peers", FOUNDING,
     ": !n->founding->has_met_peers;", ": false;"),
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

COMPLETE_QUERIES = tuple(Mutant(*fields, scenario="SIM-43w") for fields in (
    ("poll_skips_open_turn", "a complete query waits for a turn that is being voted on",
     "src/node/replication/barrier.c", "        in->awaits_proposal = keyspace_is_proposing(n->keyspace);\n", ""),
    ("poll_skips_orphan", "... and for one whose proposer has gone", "src/node/meters/full_poll.c",
     " && !announcer_has_seen_orphan(n, p->started_ms)", ""),
))

DEFERRED_SYNC = tuple(Mutant(*fields, scenario="SIM-43x") for fields in (
    ("strict_votes_before_sync", "a vote counts once it is on disk", VOTER,
     "link->verdict != VOTE_REFUSE ? acceptor_persist(n) : 0;", "0;"),
    ("strict_copy_drops_value", "a copied directory keeps its accepted value", "src/node/identity.c",
     "if (salvage_is_corrupt(n)) acceptor_clear_value", "if (may_be_outdated) acceptor_clear_value"),
    ("read_precedes_recovery", "after a restart, reads wait for the probe that recovers acknowledged writes",
     "src/node/replication/catch_up.c", " || atomic_load(&c->status.awaits_probe);", ";"),
    ("exact_precedes_recovery", "... also those of the level exact", "src/command/admission.c",
     " && atomic_load(&service->waits->options.admission.catch_up->awaits_probe);", " && r->writes;"),
    ("recovery_ignores_peers", "... also if only a peer has those writes", "src/node/strict/turns.c",
     "l->votes.report.flags & REPORT_ORPHAN &&", "n->stopping &&"),
    ("recovery_ends_without_quorum", "... and that peer returns later", "src/node/strict/turns.c",
     "if (!may_probe(n) && find_obstacle(n) != STRICT_NO_TIME) return false;",
     "if (!may_probe(n) && catch_up_state(n) != CATCH_UP_DONE) return false;"),
    ("wait_keeps_sync_deferred", "a client that waits for a strict write's sync ends its deferral",
     "src/node/replication/acks.c", "if (n->config.durability_sync) staging_expedite(n, n->commits.published);", ""),
))

RECOVERED_VOTE = "src/node/strict/recovered_vote.c"
POWER_LOSS = tuple(Mutant(*fields, scenario="SIM-43z") for fields in (
    ("undecided_key_is_read", "after a power loss, a node refuses to read the keys of its vote",
     "src/command/admission.c", "r->reads_undecided && command_has", "r->reads_undecided && r->writes && command_has"),
    ("restart_forgets_undecided", "... also after another restart", RECOVERED_VOTE,
     "if (!is_undecided && (!acceptor_is_used(n) || n->stopping)) return;",
     "if (!acceptor_is_used(n) || n->stopping) return;"),
    ("new_voters_decide_vote", "... and after it has heard of new voters", RECOVERED_VOTE,
     "(state->accepted > 0 && !is_accepted)", "!is_accepted"),
    ("kill_is_power_loss", "a crash of the process causes no refusal", RECOVERED_VOTE,
     "v->found_boot_id != boot_marker_boot_id(n)", "n->epoch < UINT32_MAX"),
    ("stop_keeps_voter_marker", "... nor does a reboot after a stop", RECOVERED_VOTE,
     "(!acceptor_is_used(n) || n->stopping)", "!acceptor_is_used(n)"),
)) + (
    Mutant("power_loss_is_unnoticed", "a restarted node has each write that it has acknowledged, or refuses its key",
           RECOVERED_VOTE, "if (!v->has_found_marker) return false;", "if (!n->failed) return false;",
           scenario="SIM-43m"),
)

REPLICA_IDS = (
    Mutant("turn_abandoned_repeatedly", "a failed proposal costs one replica id, whatever the node's statistics say",
           "src/node/strict/turns.c", "        divergence_abandon_replica(n);\n",
           "        divergence_abandon_replica(n);\n"
           "        stats_add(n->stats, STAT_strict_abandoned, 1);\n"
           "        if (stats_get(n->stats, STAT_strict_abandoned) % 5 != 0) return;\n", scenario="SIM-43p"),
)

STRICT_MUTANTS = (SAFETY + PROPOSALS + FAILED_TURNS + SICK_MEMBERS + LOST_COPY + TAKEOVERS + RACES + JOINS +
                  MEMBERS + MACHINES + NEW_VOTERS + VOTERS + IDENTITY + PARTIAL_DELTA + UNDONE_VALUES + UNDONE_EFFECTS +
                  COMPLETE_QUERIES + DEFERRED_SYNC + POWER_LOSS + REPLICA_IDS)
