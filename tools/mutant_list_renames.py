# SPDX-License-Identifier: Apache-2.0
"""Mutants of finishing an interrupted RENAME (docs/internals/KEYS.md). mutant_list.py describes the fields."""
from mutant_list import Mutant

JOB = "src/keyspace/keys/key_job.c"
CUTOFF = "src/keyspace/keys/copy_cutoff.c"

RENAME_MUTANTS = tuple(Mutant(*fields, scenario="SIM-82r") for fields in (
    ("rename_retry_starts_again", "a repeated RENAME continues the interrupted one", JOB,
     "if (err == ERR_OK && continues) return resume(",
     "if (err == ERR_OK && continues && !copy->moves) return resume("),
    ("rename_takes_later_source_writes", "the restart leaves later writes to the source there", JOB,
     "    return age_is_later(&age);", "    return age_is_later(&age) && !p->moves;"),
    ("rename_overwrites_later_value", "a later assignment to the target wins", CUTOFF,
     "        to->assigned == ASSIGNED_LATER || (", "        ("),
    ("rename_clears_later_increments", "finishing keeps the old target's members that were written later", CUTOFF,
     "    if (age.has_later && attempt != ATTEMPT_FIRST) return ERR_OK;\n", "    (void)attempt;\n"),
    ("rename_refills_deleted_target", "a DEL of the target ends the rename", "src/keyspace/ops/change.c",
     "if (ret_changed->work.members > 0 && ret_changed->done) {",
     "if (ret_changed->work.members > 0 && !ret_changed->done) {"),
    ("rename_keeps_unseen_copies", "copies that arrive after the target's replacement go back", JOB,
     "? CLEARING_TARGET : WITHDRAWING,", "? CLEARING_TARGET : CLOSING,"),
))
