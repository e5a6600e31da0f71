# SPDX-License-Identifier: Apache-2.0
"""Mutants of meters. mutant_list.py describes the fields."""
from mutant_list import Mutant

USAGE = "src/keyspace/meter/usage.c"
SWEEP = "src/keyspace/meter/sweep.c"
SWEEPER = "src/node/meters/sweeper.c"
DUPLICATES = "src/keyspace/receipts/duplicates.c"

# name, rule, file, old text, new text
METER_MUTANTS = tuple(Mutant(*fields, scenario="SIM-25f") for fields in (
    ("meter_ids_per_bucket", "an id is unique in its meter", "src/keyspace/receipts/receipts.c",
     "name_decode(stored).kind != NAME_BUCKET)", "name_decode(stored).kind != NAME_HEAD)"),
    ("meter_ignores_duplicates", "a waiting duplicate makes an answer incomplete", USAGE,
     "if (err == ERR_OK && q->checks_duplicates)", "if (err != ERR_OK && q->checks_duplicates)"),
    ("meter_ignores_repairs", "a bucket that differs from its leaves makes an answer incomplete", USAGE,
     "needs_repair = usage->difference != 0;", "needs_repair = usage->difference == 1;"),
    ("meter_confirms_without_poll", "a complete answer waits for the members", "src/node/meters/full_poll.c",
     "if (state == POLL_PENDING || n->commits.synced < p->append) return false;",
     "if (state == POLL_PENDING) return true;"),
    ("meter_frees_duplicates", "a bucket stays while it has receipts", SWEEP,
     "if (may_be_corrected(v, b))", "if (b.resolution == RESOLUTION_DAY && may_be_corrected(v, b))"),
    ("meter_abandons_ids", "a meter's receipts outlast an outage", "src/keyspace/receipts/receipts.c",
     "if (r->meters == 0) return false;", "if (r->meters < UINT32_MAX) return false;"),
    ("meter_never_repairs", "a coarse bucket is set to the sum of the finer ones", SWEEP,
     "differs && is_certain && !lacks_floor ?", "differs && is_certain && lacks_floor ?"),
    ("meter_own_retention_only", "the longest retention applies", SWEEPER,
     "        lengthen(&retention, &m->status.usage);\n", ""),
)) + tuple(Mutant(*fields, scenario="SIM-25g") for fields in (
    ("meter_rename_leaves_winner", "an event that RENAME has moved does not count in the old meter", DUPLICATES,
     "is_surplus = is_duplicate || find_taken_copy(e, suspect);",
     "is_surplus = is_duplicate || (find_taken_copy(e, suspect) && e->has_corrections);"),
    ("meter_reset_takes_floor", "a floor survives with the events that depend on it", "src/keyspace/meter/record.c",
     "leaf.resolution > RESOLUTION_MINUTE ? meter_hold_floor(", "leaf.resolution > RESOLUTION_DAY ? meter_hold_floor("),
))
