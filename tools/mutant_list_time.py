# SPDX-License-Identifier: Apache-2.0
"""Mutants of the node's time (src/node/peers/timekeeper.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

KEEPER = "src/node/peers/timekeeper.c"
CLOCK = "src/keyspace/store/clock.c"

# name, rule, file, old text, new text
TIME_MUTANTS = tuple(Mutant(*fields, scenario="SIM-14b") for fields in (
    ("time_follows_jump", "a jump is held back", KEEPER, "< CLOCK_JUMP_HOLD_MS) return;", "< 1000) return;"),
    ("time_worker_follows_jump", "... also before the node thread has seen it", CLOCK,
     "return has_jumped || ", "return (has_jumped && wall_us == 0) || "),
    ("time_never_follows", "... until it has lasted", KEEPER, " && n->now_ms - t->followed_ms < CLOCK_JUMP_HOLD_MS", ""),
    ("time_holds_correction", "... unless it returns to the previous time", KEEPER,
     "agree(t->wall_lead_ms, t->previous_lead_ms)", "false"),
    ("time_holds_supported_jump", "... or to that of the peers", KEEPER,
     "2 * agreeing >= known", "agreeing > known"),
    ("time_trusts_new_peer", "... but not to the clock of a peer that has started during the jump", KEEPER,
     "counts && agree(l->clock.lead_ms,", "counts && agree(l->clock.steady_lead_ms,"),
    ("time_never_steps_back", "a large correction moves the time back", KEEPER,
     "t->lead_ms - lead_ms > CLOCK_SPREAD_MS", "n->failed"),
    ("time_tolerates_a_minute", "a clock that is 2 s from the median is not used", KEEPER,
     "/ 2 : CLOCK_TOLERANCE_MS;", "/ 2 : CLOCK_ERROR_MS_MAX;"),
    ("time_earliest_wins", "the latest confirmed time decides between two medians", KEEPER,
     "l->clock.lead_ms > latest_ms", "l->clock.lead_ms < latest_ms"),
    ("time_confirms_itself", "only a majority confirms a time", KEEPER,
     "t->is_confirmed || has_majority(n)", "!n->failed || has_majority(n)"),
    ("time_drops_correction", "a node that is cut off keeps its correction", KEEPER,
     "count == 1 && t->is_outvoted", "count == 0 && t->is_outvoted"),
))
