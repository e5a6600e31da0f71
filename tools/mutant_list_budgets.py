# SPDX-License-Identifier: Apache-2.0
"""Mutants of budgets (docs/reference/budgets.md). mutant_list.py describes the fields."""
from mutant_list import Mutant
from mutant_list_forwarding import FORWARDING_MUTANTS
from mutant_list_guard import GUARD_MUTANTS
from mutant_list_homes import HOME_MUTANTS
from mutant_list_resends import RESEND_MUTANTS

CARRIED = "src/command/budget/carried.c"
CARRIED_HOLDS = "src/command/budget/carried_holds.c"
CREDITS = "src/command/budget/credits.c"
BALANCE = "src/command/budget/balance.c"
PLAN_CHANGE = "src/command/budget/plan_change.c"
RECORD = "src/command/budget/record.c"
REVERSAL = "src/command/budget/reversal.c"
SPENDING = "src/command/budget/spending.c"
SURVEY = "src/command/budget/survey.c"
TERMS = "src/command/budget/terms.c"
TOPUPS = "src/command/budget/topups.c"
USAGE = "src/command/budget/usage.c"

# name, rule, file, old text, new text
ORDERED = tuple(Mutant(*fields, scenario="SIM-90") for fields in (
    ("budget_latest_credit_pays", "the credit that ends soonest pays first", CREDITS,
     "for (uint32_t i = 0; i < t->count; i++) t->grants[i].used +=",
     "for (uint32_t i = t->count; i-- > 0;) t->grants[i].used +="),
    ("budget_debt_stays", "the next credit pays a debt", CREDITS,
     "    (void)take(&t->recent, pay(t, spent - t->covered - lasting)); /* rule (2) */\n", "    (void)lasting;\n"),
    ("budget_refund_skips_purchase", "a refund goes first to the purchased credit that has just paid", CREDITS,
     "    t->recent -= take(&amount, t->recent);\n    t->covered", "    t->covered"),
    ("budget_set_forgets_spending", "a change of the allowance keeps the period's spending", CREDITS,
     "insert_period(t, period, used);", "insert_period(t, period, used * 0);"),
    ("budget_allowance_before_start", "there is no allowance before its start", CREDITS,
     "period.start_ms > 0 ? t->allowance.amount : 0", "t->allowance.amount"),
    ("budget_division_not_stored", "a top-up or refund stores the division among the credits", TERMS,
     "    t->have_changed = true;\n    if (credit->end_ms == 0) return;",
     "    if (credit->end_ms == 0) return;\n    t->have_changed = true;"),
    ("budget_checks_first_only", "every budget of a step must have the amount", SPENDING,
     "if (named->available >= needed ||", "if (i > 0 || named->available >= needed ||"),
    ("budget_settles_twice", "a resent cost does not count again", SPENDING,
     "    if (!has_step(s, RECORDED_SETTLE)) add_cost(s);\n", "    add_cost(s);\n"),
    ("budget_holds_after_end", "a reservation that arrives after its request's end holds nothing", SPENDING,
     "    check_same_amount(s, RECORDED_RESERVE);\n    if (has_ended(s)) return ended_state(s);\n",
     "    check_same_amount(s, RECORDED_RESERVE);\n"),
    ("budget_renewal_shortens", "a renewal never shortens a hold", BALANCE,
     "{ .kind = CHANGE_SET, .direction = SCORE_ONLY_UP }", "{ .kind = CHANGE_SET }"),
    ("budget_cache_has_expired_holds", "the cached sum of the holds loses those that are swept", BALANCE,
     "    if (b->has_holds_sum) b->holds_sum -= sum_holds(b, 0, count);\n", ""),
    ("budget_forgets_early", "an ended request is remembered for the whole retention", RECORD,
     "? retention + open_ms : 0", "? open_ms : 0"),
    ("budget_late_cost_on_first", "a cost that follows a release applies to all budgets of the reservation", RECORD,
     "ended.was_reserved && ended.step == RECORDED_RELEASE", "!ended.was_reserved && ended.step > 1"),
    ("budget_limits_resend", "a limit neither counts nor refuses a resent reservation", SPENDING,
     "record_exists(&s->record) ? USAGE_RESENT", "has_ended(s) ? USAGE_RESENT"),
    ("budget_meters_limited_step", "a step that a limit refuses records nothing", USAGE,
     "mode == USAGE_RESENT || call->batch.is_rejected", "mode == USAGE_RESENT"),
    ("budget_busy_uses_limits", "a step that max_holds refuses counts in no limit", SPENDING,
     " || call->state == BUDGET_IS_BUSY;", ";"),
    ("budget_expired_hold_is_busy", "a hold that has expired frees its place", SPENDING,
     "balance_open_holds(&s->balances[i])", "s->balances[i].holds_count"),
    ("budget_checks_first_meter", "a step checks all meters before it writes", USAGE,
     "check_meter(r, i, mode);", "check_meter(r, 0, mode);"),
    ("budget_refund_skips_meter", "a refund subtracts from its meters", USAGE,
     "is_refund(call) ? -meter->amount : meter->amount", "is_refund(call) ? 0 : meter->amount"),
    ("budget_schedules_at_once", "a plan runs until the start of the next", PLAN_CHANGE,
     "c->is_scheduled = current_ms > 0 &&", "c->is_scheduled = current_ms < 0 &&"),
    ("budget_later_hold_is_carried", "only the holds that were open at its end use a credit", CARRIED,
     "o->number > mark ? amount", "o->number >= mark ? amount"),
    ("budget_lowering_uncovers", "open holds keep their part of an allowance that is lowered", CREDITS,
     "carried_add(&t->carried, needed, true);", "carried_add(&t->carried, 0, true);"),
    ("budget_topup_spares_cap", "a top-up pays for what the cap has paid beside an allowance", BALANCE,
     "b->terms.exist ? cap_use(b, b->cap_forgiven) : 0;", "b->terms.exist ? cap_use(b, b->cap_paid) : 0;"),
    ("budget_topup_repays_cap", "... but not for what it had paid before the first allowance", BALANCE,
     "set_cap_paid(b, b->cap_paid, paid_by_cap(b));", "set_cap_paid(b, b->cap_paid, 0);"),
    ("budget_move_skips_renewal", "a small move of the start does not skip a renewal", PLAN_CHANGE,
     "0, 5 * MINUTE_MS, 2 * HOUR_MS, 26 * HOUR_MS,", "0, 0, 0, 0,"),
    ("budget_refund_ignores_to", "a refund to top-ups goes to purchased credit first", BALANCE,
     "if (credit->is_to_topups)", "if (credit->is_to_topups && lacking > 0)"),
    ("budget_import_uses_balance", "imported spending never uses purchased credit", CREDITS,
     "    t->spent += amount;\n    t->covered += amount;", "    t->spent += amount;\n    t->covered += period->used;"),
    ("budget_unreserved_gives_back", "only a request that was reserved gives a cost back to a limit", USAGE,
     " || (mode == USAGE_NEW && *cost < 0)", ""),
    ("budget_cap_takes_back", "a lower cap does not take back what the cap has paid", BALANCE,
     "    cap = effective_cap(b, cap);\n", ""),
    ("budget_raise_is_free", "a raise needs the credit for its increase", SPENDING,
     "return !is_raise || check_available(s, amount) ?", "return is_raise || check_available(s, amount) ?"),
    ("budget_raise_is_carried", "the increase of a hold does not use credit that has ended", CARRIED_HOLDS,
     "carried_count(c, c->last_number, raised - amount);", "carried_count(c, 0, raised - amount);"),
    ("budget_left_ignores_revocations", "what is left of a top-up excludes its partial revocations", TOPUPS,
     "credit.amount - revoked);", "revoked >= REVOKE_ALL ? 0 : credit.amount);"),
    ("budget_late_topup_pays", "a top-up whose expires_at has passed grants nothing", TERMS,
     " && credit->end_ms > r->now_ms) add_grant(", ") add_grant("),
))

MINORITY = tuple(Mutant(*fields, scenario="SIM-90b") for fields in (
    ("budget_cost_has_new_id", "a cost has the same id at every level", BALANCE,
     "struct request_id id = ids->request;",
     "struct request_id id = request_id_derive(ids->request, 2 + b->run->call->level);"),
    ("budget_remembers_forever", "the keys of ended requests expire", RECORD,
     "? retention + open_ms : 0", "? 0 * open_ms : 0"),
    ("budget_event_has_new_id", "a meter's event has the same id at every level", USAGE,
     "event.id = ids->request;", "event.id = request_id_derive(ids->request, r->call->level);"),
))

PERIOD_ENDS = tuple(Mutant(*fields, scenario="SIM-90c") for fields in (
    ("budget_counts_duplicate", "a duplicate does not count while it awaits its correction", BALANCE,
     "    command_read_corrected(r->context, key_of(b, PART_SPENT), &b->cost);\n", ""),
    ("budget_carry_misses_settle", "carried credit pays for a hold that is settled below strict", CARRIED_HOLDS,
     "    if (t->credits.carried.held != held) recount_holds(t, kind_of_marks(&t->credits.carried));\n", ""),
))

REVERSALS = tuple(Mutant(*fields, scenario="SIM-90g") for fields in (
    ("budget_released_credit_pays", "carried credit pays only for its own holds", "src/command/budget/terms.c",
     "held != held) carried_list_apply(", "held != held && false) carried_list_apply("),
    ("budget_refund_never_lapses", "the refund of what ended credit has paid lapses", CREDITS,
     "t->covered += take(&amount, paid_earlier);", "t->covered += take(&amount, paid_earlier + amount);"),
    ("budget_refunds_beyond_cost", "a request's refund does not exceed its cost", SPENDING,
     "if (is_of_request && credit.amount > cost)", "if (is_of_request && credit.amount > cost && cost == 0)"),
    ("budget_keeps_ended_requests", "a deletion forgets the budget's ids", SURVEY,
     "part < PARTS && is_whole; part++", "part < PART_ENDED && is_whole; part++"),
    ("budget_cancelled_cut_stays", "replacing a scheduled plan restores the period's end", CREDITS,
     "    if (t->uncut_end_ms > 0) move_period_end(t, t->uncut_end_ms);\n", ""),
    ("budget_revokes_spent_credit", "a revocation takes only what is left", REVERSAL,
     ".rest = balance_revocable(b)", ".rest = b->topups"),
    ("budget_revokes_later_topup", "a revocation leaves later purchases alone", TOPUPS,
     "        w->rest -= left;\n", ""),
))

CORRECTIONS = tuple(Mutant(*fields, scenario="SIM-90t") for fields in (
    ("budget_correction_unforgives", "a negative top-up leaves the forgiven use of a cap alone", CREDITS,
     "    t->deducted += amount;\n", ""),
    ("budget_correction_spares_packs", "a negative top-up takes back expiring credit before the allowance pays",
     CREDITS, "taken = g->id == 0 ? 0 :", "taken = g->id >= 0 ? 0 :"),
    ("budget_partial_revokes_all", "a partial revocation takes at most its amount", REVERSAL,
     "taken = amount_within(asked, share.left)", "taken = share.left"),
))

LEAKS = (
    Mutant("incomplete_replica_stops_gc", "an incomplete replica does not keep other replicas' records in memory",
           "src/node/gc/watermarks.c", "(peer.known == version->known && peer.fingerprint",
           "(peer.known == version->complete && peer.fingerprint", scenario="SIM-90h"),
)

LONG_OUTAGE = tuple(Mutant(*fields, scenario="SIM-90m") for fields in (
    ("outage_keeps_deletions", "deletions after the grace period are collected", "src/crdt/gc/rules.c",
     "time > 0 && time / 1000 < marks->contact_ms + marks->grace_ms;", "time > 0;"),
    ("outage_keeps_expired_requests", "keys that are created during an outage are freed when they expire",
     "src/crdt/gc/rules.c", "!spans_outage(g->marks, generation, end_ms);", "g->marks->contact_ms == 0;"),
    ("outage_keeps_hours", "a sweeper that has restarted frees hours without the absent member",
     "src/node/meters/sweeper.c", "|| is_long_absent(n, m);", "&& !is_long_absent(n, m);"),
    ("budget_keeps_marks", "the mark of an abandoned hold is deleted", "src/command/budget/carried_holds.c",
     "if (t->credits.carried.last_number > 0)", "if (t->credits.carried.last_number < 0)"),
    ("budget_keeps_abandoned_holds", "later steps remove expired holds", BALANCE,
     "lesser(b->ended_count, SWEEP_HOLDS_MAX);", "lesser(b->ended_count, 0);"),
    ("outage_keeps_step_receipts", "the receipts of steps are abandoned during an outage", "src/node/ids/step_round.c",
     "s->is_busy = abandon_receipts(n) ||", "s->is_busy = (n->stopping && abandon_receipts(n)) ||"),
)) + (
    Mutant("void_buckets_stop_charges", "the buckets that ids keep do not count against the memory limit",
           "src/keyspace/meter/void_buckets.c", "scan->existing_bytes + lesser(", "lesser(", scenario="SIM-90n"),
)

BUDGET_MUTANTS = (ORDERED + MINORITY + PERIOD_ENDS + REVERSALS + CORRECTIONS + LEAKS + LONG_OUTAGE
                  + FORWARDING_MUTANTS + RESEND_MUTANTS + GUARD_MUTANTS + HOME_MUTANTS)
