# SPDX-License-Identifier: Apache-2.0
"""Mutants of the guard of budgets' keys, and of their export and import. mutant_list.py describes the fields."""
from mutant_list import Mutant

# name, rule, file, old text, new text
GUARD_MUTANTS = tuple(Mutant(*fields, scenario="SIM-90") for fields in (
    ("budget_guard_skips_missing_keys", "a budget also owns the keys that it has not created yet",
     "src/command/budget_guard.c", "if (!reading.exists) return true;", "if (!reading.exists) return false;"),
    ("budget_guard_lets_keys_leave", "a client cannot rename a budget's key", "src/command/counter.c",
     "if (copy->moves) err = budget_guard_key(", "if (!copy->moves) err = budget_guard_key("),
    ("dump_omits_the_cost", "an export has all keys of a budget", "src/command/budget/dump.c",
     "if (k->part == PART_SPENT) add_cost(r, k);", "if (k->part == PARTS) add_cost(r, k);"),
    ("restore_keeps_no_scores", "an import restores when each hold and top-up ends", "src/command/budget/restore.c",
     "if (type == KEY_SORTED_SET) REQUIRE(score_parse(", "if (type == KEY_SET) REQUIRE(score_parse("),
))
