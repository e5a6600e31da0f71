# SPDX-License-Identifier: Apache-2.0
"""Mutants of the readers' gate (src/node/strict_gate.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

ADMISSION = "src/command/admission.c"
WAITS = "src/command/waits.c"
UNDECIDED = "src/command/undecided.c"
TURNS = "src/node/strict/turns.c"
WRITES = "src/node/strict/writes.c"

# scenario, name, rule, file, old text, new text
READ_GATE_MUTANTS = tuple(Mutant(*fields[1:], scenario=fields[0]) for fields in (
    # --- No read shows an undecided write

    ("SIM-43i", "read_ignores_proposal", "a read of a key that the turn has written waits", ADMISSION,
     "return r->avoids_proposal(c, r->request) ? ADMIT_RUN : await_gate(c);", "return ADMIT_RUN;"),
    ("SIM-43i", "pipeline_checks_first_read", "... also after another read of its pipeline", ADMISSION,
     "    if (waits_await_readers_gate(c)) return ADMIT_WAIT;\n",
     "    if (c->waits.is_in_readers_gate) return ADMIT_RUN;\n"
     "    if (waits_await_readers_gate(c)) return ADMIT_WAIT;\n"),
    ("SIM-43i", "script_follows_read", "a request that names no keys waits, also after a read that has passed", WAITS,
     "    if (waits_try_gate(c)) return false;\n",
     "    if (c->waits.is_in_readers_gate || waits_try_gate(c)) return false;\n"),
    ("SIM-43i", "proposal_lists_members", "a write of a member counts as one of its collection", WRITES,
     "keyspace_hash_key(n->keyspace, name_decode(name).key);", "keyspace_hash_key(n->keyspace, name);"),
    ("SIM-43a", "proposal_lists_first_key", "the proposal's set has all its keys", WRITES,
     "if (hashes->len == 0 || hash != previous)", "if (hashes->len == 0 || hash == previous)"),
    ("SIM-43a", "proposal_keys_unsorted", "... in the order in which readers search them", WRITES,
     "    qsort(hashes->ptr, hashes->len / sizeof(uint64_t), sizeof(uint64_t), undecided_keys_compare);\n", ""),
    ("SIM-43a", "budget_read_ignores_proposal", "a budget's read waits if one of its keys is written", UNDECIDED,
     "return has_key(c, call, command_key_is_proposed);", "return has_key(c, call, command_key_is_undecided);"),
    ("SIM-43i", "reader_enters_running_turn", "no read runs among the commands of a turn", WAITS,
     "strict_gate_enter_as_reader(q->options.strict, q->lists[WAIT_READERS].has_turn)",
     "strict_gate_enter_as_reader(q->options.strict, true)"),
    ("SIM-43i", "turn_overtakes_reader", "... which wait for the readers that have entered", TURNS,
     "if (exclude_readers(n)) run_commands(n, true);", "(void)exclude_readers(n);\n        run_commands(n, true);"),

    # --- Other reads pass, and turns go on

    ("SIM-43i", "read_waits_for_vote", "a read of another key does not wait for the vote", ADMISSION,
     "return r->avoids_proposal(c, r->request) ? ADMIT_RUN : await_gate(c);", "return await_gate(c);"),
    ("SIM-43i", "readers_gate_opens_late", "the readers' gate opens when the turn is proposed", TURNS,
     "    if (fits && !n->failed) admit_readers(n);\n", ""),
    ("SIM-43a", "read_waits_for_undo", "... and stays open while the turn is undone", TURNS,
     "    t->stage = TURN_ABANDONING;\n", "    t->stage = TURN_ABANDONING;\n    (void)exclude_readers(n);\n"),
    ("SIM-43a", "readers_starve_turn", "a turn closes the readers' gate before it waits for them", TURNS,
     "if (exclude_readers(n)) run_commands(n, true);",
     "if (atomic_load(&t->gate.readers.holders) == 0 && exclude_readers(n)) run_commands(n, true);"),
    ("SIM-43a", "reader_stays_in_gate", "a reader leaves its gate at the end of its input", WAITS,
     "    leave(c->service->waits, WAIT_READERS);\n", ""),
    ("SIM-43a", "last_reader_wakes_no_turn", "... and the last one has the node stepped", WAITS,
     "? strict_gate_leave_as_reader(q->options.strict)", "? strict_gate_leave_as_reader(q->options.strict) && false"),

    # --- A read waits for the unsynced entries of its own key

    ("SIM-43a", "published_key_seems_synced", "a key is marked when its unsynced entry is published",
     "src/keyspace/merge/commit.c",
     "i < count && k->unsynced.expected > 0;", "i < count && k->unsynced.expected == 0;"),
    ("SIM-43a", "merged_key_seems_synced", "... or merged", "src/keyspace/merge/merge.c",
     "    unsynced_keys_add(&k->unsynced, hash);\n", ""),
    ("SIM-43a", "read_waits_for_any_sync", "a read of another key waits for no sync",
     "src/keyspace/store/unsynced_keys.c",
     "    if (keyspace_unsynced_commit(k) == 0) return 0;\n",
     "    if (keyspace_unsynced_commit(k) > 0) return keyspace_unsynced_commit(k);\n"),
))
