# SPDX-License-Identifier: Apache-2.0
"""Mutants of the handover of drains (src/node/drain_handover.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

HANDOVER = "src/node/drain_handover.c"
LEAVE = "src/node/peers/admin_requests.c"
ROTATION = "src/node/rotation.c"

# name, rule, file, old text, new text
DRAIN_MUTANTS = tuple(Mutant(*fields, scenario="SIM-65h") for fields in (
    ("leaver_keeps_its_chain", "a node that has handed over takes an ID without predecessors", ROTATION,
     "is_backup || has_handed_over", "is_backup"),
    ("leaver_restarts_under_its_id", "... before it starts again", ROTATION,
     "rotation_has_handed_over(n) || (!n->config.keeps_id", "(!n->config.keeps_id"),
    ("failed_leaver_keeps_its_id", "... or runs on", LEAVE,
     "if (n->leave == LEAVE_HANDED_OVER) {", "if (n->leave == LEAVE_HANDED_OVER && false) {"),
    ("heir_of_heir_gets_nothing", "what an heir has inherited passes to its own heir", HANDOVER,
     "steps <= n->drain_handover->count;", "steps <= 1;"),
    ("heir_looks_only_at_ticks", "the heir has inherited when the leave ends", HANDOVER,
     "n->now_ms + 2 * (uint64_t)LEAVE_WITHIN_MS;", "0;"),
))
