# SPDX-License-Identifier: Apache-2.0
"""Mutants of forwarded budget steps (src/node/strict/origin.h, runner.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

FORWARD_LOG = "src/command/budget/forward_log.c"
ORIGIN = "src/node/strict/origin.c"
RUNNER = "src/node/strict/runner.c"
TRANSFER = "src/command/budget/transfer.c"

# name, rule, file, old text, new text
FAULTS = tuple(Mutant(*fields, scenario="SIM-90f") for fields in (
    ("copy_runs_in_later_turn", "a copy runs only in the turn that its permit names", RUNNER,
     "return permit.number >= proposer_latest_turn(n) && ", "return "),
    ("permit_covers_recalled", "a permit does not cover recalled steps", RUNNER,
     "    drop_steps(link, ended);\n", ""),
    ("copy_stays_queued", "a copy runs once", RUNNER,
     "drop_steps(&l->runner, last);", "(void)last;"),
    ("copy_skips_earlier_writes", "a copy runs after its origin's earlier writes", RUNNER,
     "return step->origin_seq <= (", "return step->origin_seq > 0 || step->origin_seq <= ("),
    ("copy_precedes_commit", "... also those that are not published yet", ORIGIN,
     "return append <= n->commits.published;", "return true;"),
    ("failed_turn_has_results", "a failed turn has no results", RUNNER,
     "(is_confirmed ? report_results : report_failure)",
     "(is_confirmed || !n->failed ? report_results : report_failure)"),
    ("failed_turn_returns_steps", "... and its steps may have run", RUNNER,
     "number, FORWARD_UNKNOWN,", "number, FORWARD_RETURNED,"),
    ("recalled_step_has_not_run", "a recalled step may have run", ORIGIN,
     "o->steps[i].link == 0 || *state == FORWARD_RETURNED ? FORWARD_RETURNED : FORWARD_UNKNOWN", "FORWARD_RETURNED"),
    ("recalled_step_is_refused", "... so it never gets NOREPLICAS", "src/command/admission.c",
     "    if (c->forward.state == FORWARD_UNKNOWN) verdict = ADMIT_UNCONFIRMED;\n", ""),
    ("recalled_step_fails_locally", "... nor an error that only its origin has", "src/command/budget/call.c",
     "return is_local_failure(call, err) ?", "return is_local_failure(call, err) && false ?"),
    ("recalled_step_is_replay", "a recalled step does not take its own copy for an earlier request",
     FORWARD_LOG, "call->is_replayed = !is_own_record;", "call->is_replayed = true;"),
    ("answer_precedes_writes", "the origin answers once it can read the step's writes", ORIGIN,
     "if (frontier_is_held(n, &o->steps[count].floor)) continue;", "if (o->count > 0) continue;"),
    ("copy_lacks_cap", "a copy has all arguments of its step", TRANSFER,
     "        *next++ = &b->cap;\n", ""),
    ("result_names_first_budget", "a result names the budget that has refused the step", TRANSFER,
     "buffer_u8(out, (uint8_t)call->refused_by);", "buffer_u8(out, 0);"),
))

EARLY_RESULTS = tuple(Mutant(*fields, scenario="SIM-90k") for fields in (
    ("origin_awaits_runner", "an origin that is a quorum with its runner replies by itself", RUNNER,
     "l->options & OPTION_EARLY_RESULTS &&", "l->options & OPTION_EARLY_RESULTS && n->failed &&"),
    ("proposal_is_runners_vote", "... once the runner's vote is on disk", RUNNER,
     "|| !proposer_has_voted(n)) continue;", ") continue;"),
    ("origins_vote_not_synced", "... and its own", "src/node/strict/voter.c",
     "n->commits.synced >= link->verdict_append;", "n->commits.written >= link->verdict_append;"),
    ("any_pair_is_quorum", "... but not on five nodes", "src/node/strict/vote_quorum.c",
     "    return vote_quorum_is_met(count);", "    return count.intact == 2;"),
    ("early_reply_precedes_merge", "... and it merges the writes first", "src/node/strict/frontier.c",
     "if (writes->bytes && extend(", "if (writes->bytes && n->failed && extend("),
    ("fresh_misses_early_reply", "a read barrier awaits a turn that an origin may have acknowledged",
     "src/node/replication/barrier.c", "kind == BARRIER_READ && n->barrier->is_proposal_disclosed;", "false;"),
    ("exact_misses_early_reply", "... and so does the lock, if the runner undoes that turn", "src/node/strict/turns.c",
     "    if (!barrier_is_proposal_disclosed(n)) (void)leave_lock(n);",
     "    barrier_proposal_ended(n);\n    (void)leave_lock(n);"),
))

AVAILABILITY = tuple(Mutant(*fields, scenario="SIM-90d") for fields in (
    ("late_step_not_recalled", "the origin recalls a step that is late", ORIGIN,
     "#define LATE_PERIODS 2u", "#define LATE_PERIODS 40u"),
    ("failed_vote_awaits_lock", "a command behind a failed vote is refused within a second", "src/node/strict/turns.c",
     "    if (is_late) t->late_vote_ms = n->now_ms;\n", ""),
))

COSTS = tuple(Mutant(*fields, scenario="SIM-90e") for fields in (
    ("permit_not_renewed", "the origin renews its permit after each proposal", ORIGIN,
     "l->origin.permit.number != voter_latest_proposal(n).number", "l->origin.permit.number == 0"),
    ("runner_forwards_too", "the offering node with the lowest name runs the steps", ORIGIN,
     "strcmp(n->name, link_name(n, best)) < 0", "strcmp(n->name, link_name(n, best)) > 0"),
    ("idle_runner_offers", "a node offers only while its own clients send steps", RUNNER,
     "    if (r->wants_offer && is_healthy) offer(n);",
     "    runner_note_own_step(n);\n    if (r->wants_offer && is_healthy) offer(n);"),
    ("chosen_turn_syncs_again", "the append that publishes a turn shares the next turn's sync", "src/node/commit.c",
     "next->may_defer_sync = !is_own &&", "next->may_defer_sync = !is_own && !is_chosen &&"),
    ("slow_link_is_used", "an offer over a slow link does not count", ORIGIN,
     "        if (region_link_is_slow(n, l)) continue;\n", ""),
    ("slow_writer_offers", "a node that writes slowly makes no offer", RUNNER,
     " && !disk_health_holds_up_steps(n);", ";"),
    ("probe_ends_permit", "a permit outlasts the runner's probes without phase 1", "src/node/strict/proposer.c",
     "return latest == n->proposer->probed_to ? n->proposer->probed_from : latest;", "return latest;"),
    ("origin_merges_after_sync", "a forwarded step does not wait for its origin's disk", ORIGIN,
     "        commit_hurry(n, true);\n        break;", "        break;"),
    ("runner_merges_after_sync", "... nor for its runner's", RUNNER,
     "    if (r->has_queue && staging_blocks(n)->count > 0) commit_hurry(n, true);\n", ""),
))

REPLAYS = tuple(Mutant(*fields, scenario="SIM-90p") for fields in (
    ("recalled_resend_is_no_replay", "a recalled step that finds an earlier attempt is a replay", FORWARD_LOG,
     "call->is_replayed = !is_own_record;", "call->is_replayed = false;"),
    ("replayed_copy_is_logged", "... also if its copy has run and found that attempt", FORWARD_LOG,
     "if (call->is_replayed || action", "if (action"),
))

FORWARDING_MUTANTS = FAULTS + REPLAYS + EARLY_RESULTS + AVAILABILITY + COSTS
