# SPDX-License-Identifier: Apache-2.0
"""Mutants of a worker's decisions (src/command/admission.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

ADMISSION = "src/command/admission.c"
WAITS = "src/command/waits.c"

# name, rule, file, old text, new text
ADMISSION_MUTANTS = tuple(Mutant(*fields, scenario="SIM-43p") for fields in (
    ("reply_precedes_outcome", "a strict reply waits for the outcome of its turn", ADMISSION,
     "    if (waits_await_outcome(c)) return REPLIES_WAIT;\n", ""),
    ("reply_hides_failed_turn", "a failed turn's reply is UNCONFIRMED", ADMISSION,
     "!w->was_stopped && strict_gate_is_confirmed(c->service->waits->options.strict, w->first_turn);",
     "!w->was_stopped;"),
    ("refused_turn_admits", "no command runs in a turn that was refused", WAITS,
     "        if (c->waits.refusal != STRICT_ADMITTED) return false;\n", ""),
    ("refused_request_runs", "... nor without a turn", ADMISSION,
     "return c->waits.hold == HOLD_NONE ? ADMIT_NO_REPLICAS : ADMIT_RUN;", "return ADMIT_RUN;"),
    ("client_keeps_turn", "a client leaves its turn at the end of its input", WAITS,
     "    leave(c->service->waits, c->waits.held);\n", ""),
    ("worker_keeps_turn", "a worker leaves its turn when it has resumed the clients", WAITS,
     "    list->has_turn = false;\n    leave(q, kind);\n", "    list->has_turn = false;\n"),
    ("client_stays_in_gate", "a client of another level leaves the strict gate", WAITS,
     "    leave(c->service->waits, WAIT_GATE);\n", ""),
    ("abandoned_write_admitted", "a write is refused if its client has given up during a stall", ADMISSION,
     "    if (r->writes && c->service->input == INPUT_ABANDONED) return ADMIT_ABANDONED;\n", ""),
    ("request_skips_catch_up", "a request that uses values waits until the node has caught up", ADMISSION,
     "if (needs_catch_up(c, r)) return", "if (needs_catch_up(c, r) && r->writes) return"),
    ("request_skips_gate", "other levels wait while a turn's writes are undecided", ADMISSION,
     "== ADMIT_RUN) verdict = await_gate_or_pass(c, r);", "== ADMIT_RUN && false) verdict = await_gate_or_pass(c, r);"),
    ("exact_request_skips_gate", "... also a client that holds the region lock", ADMISSION,
     "!command_holds_strict_turn(c) && waits_await_gate(c)", "c->waits.hold == HOLD_NONE && waits_await_gate(c)"),
))
