# SPDX-License-Identifier: Apache-2.0
"""Mutants of the rules by which plans and purchases follow a payment provider. mutant_list.py describes the fields."""
from mutant_list import Mutant

BALANCE = "src/command/budget/balance.c"
PLAN = "src/command/budget/plan.c"
PLAN_CHANGE = "src/command/budget/plan_change.c"
PLAN_ORDER = "src/command/budget/plan_order.c"
PLAN_VERSIONS = "src/command/budget/plan_versions.c"
REVERSAL = "src/command/budget/reversal.c"
TERMS = "src/command/budget/terms.c"

# name, rule, file, old text, new text
PLAN_MUTANTS = tuple(Mutant(*fields, scenario="SIM-90i") for fields in (
    ("restart_keeps_spending", "a restart begins a period with the full allowance", PLAN_CHANGE,
     "return c->is_new_restart && ", "return false && "),
    ("restart_moves_cycle", "a restart at which the stored cycle renews keeps that cycle", PLAN_CHANGE,
     "may_keep_cycle && keep_cycle(t, c)", "may_keep_cycle && c->start_kind != START_RESTART && keep_cycle(t, c)"),
    ("restart_waits_for_own_clock", "a period that has begun by the provider's clock begins at once", PLAN_CHANGE,
     "if (provider_has_begun) return c->start_ms;", "if (provider_has_begun) return now_ms;"),
    ("late_start_begins_period", "a restart just after a renewal continues that period", PLAN_CHANGE,
     " && !continues_period(t, c, start_ms);", ";"),
    ("late_start_moves_cycle", "... and keeps the day of the cycle in a short month", PLAN_CHANGE,
     "kept->period < PERIOD_MONTH || ", "kept->period >= PERIOD_MONTH || "),
    ("older_restart_applies", "without as_of, a restart before the latest one changes nothing", PLAN_ORDER,
     "o->next_restart_ms : o->restart_ms)) return false;", "o->next_restart_ms : 0)) return false;"),
    ("repeated_restart_cancels", "without as_of, a repeated restart keeps a scheduled change", PLAN_ORDER,
     "c->keeps_scheduled = !is_ahead(c, t) && (", "c->keeps_scheduled = is_ahead(c, t) && ("),
    ("older_plan_applies", "a call with an older as_of changes nothing", PLAN_ORDER,
     "c->as_of_ms > 0 && c->as_of_ms < o.as_of_ms;", "false;"),
    ("same_second_is_outdated", "two events can share a second", PLAN_ORDER,
     "c->as_of_ms > 0 && c->as_of_ms < o.as_of_ms;", "c->as_of_ms > 0 && c->as_of_ms <= o.as_of_ms;"),
    ("only_last_call_is_replayed", "any earlier call with the same as_of changes nothing", PLAN_ORDER,
     "if (as_of_ms > o->as_of_ms) o->calls_count = 0;", "o->calls_count = 0;"),
    ("newer_plan_keeps_scheduled", "a call with a newer as_of cancels a scheduled change", PLAN_ORDER,
     "c->start_kind == START_RESTART && c->as_of_ms <= o->as_of_ms;", "c->start_kind == START_RESTART;"),
    ("refund_restores_revoked", "the refund of what a revoked top-up has paid lapses", REVERSAL,
     "if (lapsed == 0) return;", "if (lapsed >= 0) return;"),
    ("refund_lapses_first", "a refund first restores what has been paid since the latest revocation", REVERSAL,
     "paid < revoked.lasting_paid ? paid : revoked.lasting_paid;", "paid;"),
    ("refund_ignores_topups", "a refund to top-ups goes to purchased credit first", BALANCE,
     "if (credit->is_to_topups)", "if (credit->is_to_topups && lacking > 0)"),
    ("topups_ordered_by_clock", "top-ups are ordered by their steps", TERMS,
     "nextafter(score, INFINITY) : 0);", "score : 0);"),
))

PLAN_MUTANTS += tuple(Mutant(*fields, scenario="SIM-90") for fields in (
    ("upgrade_passes_for_renewal", "another plan begins a period once a restart has confirmed the renewal", PLAN_CHANGE,
     "CAUSE_CONFIRMED && is_same_plan)", "CAUSE_CONFIRMED && (is_same_plan || start_ms > 0))"),
))

PLAN_MUTANTS += tuple(Mutant(*fields, scenario="SIM-90j") for fields in (
    ("merge_follows_clock", "the later as_of wins in a merge", PLAN_VERSIONS,
     "return new->as_of_ms > old->as_of_ms ? LATER_APPLIES : LATER_IS_IGNORED;", "return LATER_APPLIES;"),
    ("merge_ignores_restarts", "... and the later restart without as_of", PLAN_VERSIONS,
     "return later->order.restart_ms > old.restart_ms;", "return true;"),
    ("merge_loses_period", "a merge keeps the period that the other region has begun", PLAN,
     "} else if (stamp->start.ms > own_ms &&", "} else if (stamp->start.ms < 0 &&"),
))
