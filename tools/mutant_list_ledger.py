# SPDX-License-Identifier: Apache-2.0
"""Mutants of the ledger's rules (docs/internals/LEDGER.md). mutant_list.py describes the fields."""
from mutant_list import Mutant

CHAIN = "src/command/budget/chain.c"
CREDITS = "src/command/budget/credits.c"
HEADS = "src/command/ledger/heads.c"
PAYERS = "src/command/budget/payers.c"
QUEUE = "src/command/ledger/queue.c"
SPENDING = "src/command/budget/spending.c"
TIMELINE = "src/command/budget/timeline.c"

# scenario, name, rule, file, old text, new text
LEDGER_MUTANTS = tuple(Mutant(name, rule, file, old, new, scenario=scenario)
                       for scenario, name, rule, file, old, new in (
    ("SIM-92", "ledger_lists_first_budget", "a step has a row in each of its budgets", SPENDING,
     "s->affected |= 1U << (b - s->balances);", "s->affected |= b == s->balances;"),
    ("SIM-92", "ledger_lists_resent_cost", "a resent cost has no row", SPENDING,
     "    if (!has_step(s, RECORDED_SETTLE)) add_cost(s);\n",
     "    if (!has_step(s, RECORDED_SETTLE)) add_cost(s);\n    note_effect(s, s->balances);\n"
     "    s->run->has_written = true;\n"),
    ("SIM-92", "ledger_stores_without_effect", "due rows are stored only with the terms that they follow from", CHAIN,
     "is_writable(chain) && run_of(chain)->has_written", "is_writable(chain)"),
    ("SIM-92", "ledger_dates_events_at_step", "a renewal or expiry has the time at which it took effect", CHAIN,
     "    row.at_ms = event->at_ms;\n", ""),
    ("SIM-92", "ledger_lapses_before_hold", "carried credit lapses when its hold expires", TIMELINE,
     "if (r->err == ERR_OK && ends.count > 0) replay(", "if (r->err != ERR_OK && ends.count > 0) replay("),
    ("SIM-92", "ledger_summary_counts_one", "a summary has the number of its costs", CHAIN,
     "{ costs->count + 1,", "{ 1,"),
    ("SIM-92", "ledger_refuses_settlement", "a full ledger refuses only new charges and holds", SPENDING,
     "    if (!has_step(s, RECORDED_SETTLE)) add_cost(s);\n",
     "    chain_require_room(s->run);\n    if (!has_step(s, RECORDED_SETTLE)) add_cost(s);\n"),
    ("SIM-92", "ledger_chain_lacks_parent", "a new chain names its parent", CHAIN,
     "    first->parent = heads->latest.position;\n", ""),
    ("SIM-92", "ledger_acknowledges_whole_ms", "an acknowledgement removes only the rows that it names", QUEUE,
     "if (!bsearch(&key, keys, count, sizeof *keys, compare_keys)) continue;",
     "if (!bsearch(&key, keys, count, sizeof *keys, compare_keys) && count == 0) continue;"),
    ("SIM-92", "ledger_due_omits_budget", "a read of the due rows names every budget, also one without such rows",
     "src/command/budget/due.c",
     "        slice->visit(slice->context, &due);\n",
     "        if (due.rows.len > 0) slice->visit(slice->context, &due);\n"),
    ("SIM-92", "ledger_hides_carried_payer", "a cost names the carried credit that has paid it", PAYERS,
     ".carried = now->carried_paid - before->carried_paid,", ".carried = 0,"),
    ("SIM-92", "ledger_omits_carried_expiry", "a top-up's expiry has a row, even if holds keep all of it", CREDITS,
     "(event.change == 0 && event.left == 0)", "event.change == 0"),
    ("SIM-92i", "ledger_skips_idle_months", "an idle month has an expiry and a renewal", CREDITS,
     "t->allowance.period < PERIOD_MONTH) return;", "t->allowance.period <= PERIOD_MONTH) return;"),
    ("SIM-92m", "ledger_outage_keeps_rows", "acknowledged rows are freed while a member is down", "src/crdt/gc/rules.c",
     "time > 0 && time / 1000 < marks->contact_ms + marks->grace_ms;", "time > 0;"),
    ("SIM-92r", "ledger_merges_no_region", "a new chain names the other regions' rows that it includes", HEADS,
     "if (has_foreign_news && !has_seen_all) list_merged(", "if (!has_foreign_news && !has_seen_all) list_merged("),
))
