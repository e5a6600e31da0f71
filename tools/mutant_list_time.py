# SPDX-License-Identifier: Apache-2.0
"""Mutants of the node's time (src/node/peers/timekeeper.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

KEEPER = "src/node/peers/timekeeper.c"
CLOCK = "src/keyspace/store/clock.c"

# name, rule, file, old text, new text
TIME_MUTANTS = tuple(Mutant(*fields, scenario="SIM-14b") for fields in (
    ("time_follows_jump", "a jump is held back", KEEPER, "t->followed_ms >= CLOCK_JUMP_HOLD_MS",
     "t->followed_ms >= 1000"),
    ("time_worker_follows_jump", "... also before the node loop has seen it", CLOCK,
     "return has_jumped ?", "return has_jumped && wall_us == 0 ?"),
    ("time_never_follows", "... until it has lasted", KEEPER,
     "n->now_ms - t->followed_ms >= CLOCK_JUMP_HOLD_MS", "n->failed"),
    ("time_holds_correction", "... unless it returns to the previous time", KEEPER,
     "agree(t->wall_lead_ms, t->previous_lead_ms)", "false"),
    ("time_holds_supported_jump", "... or to that of the peers", KEEPER,
     "!t->is_confirmed && l->clock.is_known", "n->failed && l->clock.is_known"),
    ("time_trusts_new_peer", "... but not to the clock of a peer that has started during the jump", KEEPER,
     "l->clock.is_witness && agree(", "l->clock.is_known && agree("),
    ("time_never_steps_back", "a large correction moves the time back", KEEPER,
     "t->lead_ms - lead_ms > (t->is_confirmed ? CLOCK_SPREAD_MS : precision_ms(n))", "n->failed"),
    ("time_tolerates_a_minute", "a clock that is 2 s from the median is outvoted", KEEPER,
     "/ 2 : CLOCK_TOLERANCE_MS;", "/ 2 : CLOCK_ERROR_MS_MAX;"),
    ("time_earliest_wins", "the latest confirmed time decides between two medians", KEEPER,
     "c->lead_ms_min > latest_ms", "c->lead_ms_min < latest_ms"),
    ("time_confirms_itself", "only a majority confirms a time", KEEPER,
     "t->is_confirmed || has_majority(n)", "!n->failed || has_majority(n)"),
    ("time_drops_correction", "a node that is cut off keeps its correction", KEEPER,
     "if (t->is_outvoted) return", "if (n->failed) return"),
))

TIME_MUTANTS += tuple(Mutant(*fields, scenario="SIM-14c") for fields in (
    ("time_ignores_witness", "a jump to a confirmed clock that has never jumped applies at once", KEEPER,
     "l->clock.is_witness && agree(", "n->failed && agree("),
    ("time_holds_boot_correction", "so does a node's plausible jump in its first minute", KEEPER,
     "t->started_ms < CLOCK_STARTUP_MS", "t->started_ms < 1"),
    ("time_precedes_data", "... but not one that leads before the stored time", KEEPER,
     "past_ms >= -margin_ms", "margin_ms > 0"),
    ("time_skips_months", "... or over a month past it", KEEPER, " && past_ms <= CLOCK_DOWNTIME_MS_MAX", ""),
    ("time_collects_at_boot", "a node collects by its stored time in its first minute", KEEPER,
     "provisional_until_ms = n->now_ms + CLOCK_STARTUP_MS", "provisional_until_ms = 0"),
    ("time_collects_after_step", "... and until a jump in that minute has lasted", KEEPER,
     "provisional_until_ms = n->now_ms + CLOCK_JUMP_HOLD_MS", "provisional_until_ms += 0"),
    ("time_counts_boot_clocks", "nodes that have just started do not outvote an established clock", KEEPER,
     "all_vote = !has_established_witness(n);", "all_vote = !has_established_witness(n) || !n->failed;"),
    ("time_establishes_together", "nodes that start together do not vouch for each other's clocks", KEEPER,
     "ends |= l->clock.is_established &&", "ends |= l->clock.is_known &&"),
    ("time_drops_ids_at_boot", "... which also keeps its ids", "src/node/ids/corrector.c",
     "timekeeper_collection_limit_ms(n)", "UINT64_MAX"),
    ("time_leaves_keys_expired", "keys count again after a step back", KEEPER,
     "keyspace_rewind_expiry(n->keyspace);", ""),
    ("time_trusts_implausible_start", "a member that starts alone does not use a time before its data", KEEPER,
     "doubts_own_clock(n) ? t->stored_lead_ms", "doubts_own_clock(n) ? t->steady_lead_ms"),
    ("time_confirms_doubtful_clock", "... and a single node does not impose such a time on a new one", KEEPER,
     " && !doubts_own_clock(n);", ";"),
    ("time_runs_strict_in_dispute", "no strict command runs at a disputed time", KEEPER,
     " || t->status.source == TIME_DISPUTED", ""),
    ("time_rejects_true_event", "an event with the time of the wall clock is not invalid",
     "src/keyspace/meter/record.c", "(uint64_t)keyspace_wall_ahead_ms(o->k)", "0"),
))

TIME_MUTANTS += tuple(Mutant(*fields, scenario="SIM-91") for fields in (
    ("time_limits_without_time", "a node that does not know the time answers no rate limit", "src/command/limit.c",
     "!s->context->has_atomic_writes", "batch->count == 0"),
))

TIME_MUTANTS += tuple(Mutant(*fields, scenario="SIM-14e") for fields in (
    ("time_keeps_boot_error", "a small correction moves an unconfirmed time back", KEEPER,
     "CLOCK_SPREAD_MS : precision_ms(n)", "CLOCK_SPREAD_MS : CLOCK_TOLERANCE_MS"),
    ("time_keeps_small_skew", "a clock that is under 2 s from the median is corrected too", KEEPER,
     "margin_ms = precision_ms(n) /", "margin_ms = CLOCK_TOLERANCE_MS /"),
    ("time_worker_follows_step", "a small step does not move the time before the node loop has seen it", KEEPER,
     "? precision_ms(n) * 1000 : 0", "? CLOCK_TOLERANCE_MS * 1000 : 0"),
    ("time_follows_step_alone", "... nor while the node is cut off", KEEPER,
     "kept_ms = has_jumped ?", "kept_ms = has_jumped || !n->failed ?"),
    ("time_outvotes_restarted_peer", "... nor when its only peer has just restarted", KEEPER,
     "c->is_known && !t->is_provisional &&", "c->is_known && !t->has_started &&"),
    ("time_ignores_bounds", "the time may stay anywhere within the bounds of the medians", KEEPER,
     "{ least.min_ms, most.max_ms }", "{ nearer_ms, nearer_ms }"),
    ("time_ignores_neighbour", "a node advances to a time that a peer has reached", KEEPER,
     "own_ms > reached_ms ? own_ms : reached_ms", "own_ms"),
    ("time_joins_during_pause", "a new node's time stands still with that of its peers", KEEPER,
     "if (is_joining) join_pause", "if (is_joining && n->failed) join_pause"),
))

TIME_MUTANTS += tuple(Mutant(*fields, scenario="SIM-14f") for fields in (
    ("time_follows_upper_bound", "only a time that a peer has certainly reached moves another", KEEPER,
     "reached_ms = c->lead_ms_min;", "reached_ms = lead_ms_max;"),
    ("time_serves_by_slow_report", "a node with a wrong clock waits for a fast report", KEEPER,
     "age_ms <= CLOCK_ROUND_TRIP_MS_MAX", "age_ms <= CLOCK_ERROR_MS_MAX"),
    ("time_drops_large_correction", "a node that is cut off keeps a correction of about 2 s", KEEPER,
     "kept_ms = has_jumped ?", "kept_ms = has_jumped || !agree(t->lead_ms, t->steady_lead_ms) ?"),
    ("time_awaits_fast_link", "a node does not wait for ever on a slow link", KEEPER,
     "slow_reports > SLOW_REPORTS_MAX", "slow_reports > 1000 * SLOW_REPORTS_MAX"),
))
