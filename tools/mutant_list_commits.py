# SPDX-License-Identifier: Apache-2.0
"""Mutants of whole commits (docs/internals/DURABILITY.md). mutant_list.py describes the fields."""
from mutant_list import Mutant

COMMIT = "src/node/commit.c"
REASSEMBLY = "src/node/replication/reassembly.c"
SENDER = "src/node/replication/send_scheduler.c"

# name, rule, file, old text, new text
COMMIT_MUTANTS = tuple(Mutant(*fields, scenario="SIM-66") for fields in (
    ("commit_splits_a_script", "a script's writes are inside the commit gate", "src/command/write_group.c",
     "    if (c->group.depth == 0 || c->group.is_inside) return;\n",
     "    if (c->group.depth <= 1 || c->group.is_inside) return;\n"),
    ("commit_passes_the_gate", "a commit waits until the last writer has left, not only the earlier ones",
     "src/keyspace/gate.c",
     "g->state == GATE_CLOSED && g->inside == 0,", "g->state == GATE_CLOSED,"),
    ("commit_keeps_its_request", "a request for a commit that is no longer due is withdrawn", COMMIT,
     "    if (!is_due && n->commits.awaits_writers) gate_open(gate);\n", ""),
    ("parts_are_merged_at_once", "a block that ends before a commit boundary is held", REASSEMBLY,
     "header->from <= accepted && header->to <", "header->from < accepted && header->to <"),
    ("parts_end_at_the_first_boundary", "parts are held until the highest boundary that they name", REASSEMBLY,
     "if (block->boundary > delta->boundary) delta->boundary", "if (delta->boundary == 0) delta->boundary"),
    ("parts_are_joined_across_a_gap", "parts are joined only if each continues the previous one", REASSEMBLY,
     "!delta->is_catching_up && header->from != delta->to)", "!delta->is_catching_up && header->from < delta->to)"),
    ("parts_are_joined_across_incarnations", "a joined block is of one incarnation", REASSEMBLY,
     " || header->incarnation_id != incarnation_id ||\n        header->prev_incarnation_id != incarnation_id)",
     " || incarnation_id == 0)"),
    ("part_keeps_its_first_step", "the first seq of a joined part follows the entry before it",
     "src/crdt/block_write.c",
     "reader_signed(&entries) + (header->from - w->seq_last));", "reader_signed(&entries));"),
    ("forwarded_parts_are_unmarked", "a survivor names the boundary too", SENDER,
     "if (frame) send_delta(n, l, s->replica, s->from, frame);", "if (frame) node_send(n, l, frame);"),
    ("scanned_parts_are_unmarked", "... and so does a full scan", SENDER,
     "send_delta(n, l, range->replica, range->from,", "send_delta(n, l, range->replica, UINT64_MAX,"),
    ("scan_ends_at_a_boundary", "a full scan omits what was superseded meanwhile, so its end is no boundary", SENDER,
     "send_delta(n, l, range->replica, range->from,",
     "send_delta(n, l, range->replica, range->from == range->to ? UINT64_MAX : range->from,"),
))

COMMIT_MUTANTS += tuple(Mutant(*fields, scenario="SIM-66b") for fields in (
    ("joined_blocks_are_unmarked", "each block of a reassembled delta but the last is marked as continued",
     "src/node/replication/gossip.c", "body, reader_left(&blocks) > 0);", "body, false);"),
    ("merge_step_splits_a_delta", "the blocks of a reassembled delta are merged in one step",
     "src/node/replication/merge_queue.c", "        if (!item->is_continued) break;\n", "        break;\n"),
))
