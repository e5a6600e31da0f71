# SPDX-License-Identifier: Apache-2.0
"""Mutants of the homes of budgets (src/command/budget/home.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

HOME = "src/command/budget/home.c"
REGION_TABLE = "src/node/region_table.c"

# name, rule, file, old text, new text
HOME_MUTANTS = tuple(Mutant(*fields, scenario="SIM-90w") for fields in (
    ("any_region_runs_steps", "only the home runs a budget's steps", HOME,
     "if (home.region.state == REGION_OTHER) refuse", "if (home.region.state > REGION_OWN) refuse"),
    ("empty_home_keeps_budgets", "... unless it has no members", REGION_TABLE,
     "add_row(t, c->region, REGION_EMPTY)", "add_row(t, c->region, REGION_OTHER)"),
    ("silent_home_has_no_members", "a member that is down still belongs to its region", REGION_TABLE,
     "!(c->forced_out >> seat & 1)) return c->region;", "i == 0) return c->region;"),
    ("renamed_home_has_no_members", "a region keeps its budgets under a new name", REGION_TABLE,
     "find_row(t, follow_renames(t, id));", "find_row(t, id);"),
    ("new_home_does_not_wait", "a node of the new home first needs all writes of the old one", REGION_TABLE,
     "is_held = row && row->seq >= item.seq;", "is_held = row != NULL;"),
))
