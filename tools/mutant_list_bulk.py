# SPDX-License-Identifier: Apache-2.0
"""Mutants of bulk work, and of a node that is behind. mutant_list.py describes the fields."""
from mutant_list import Mutant

BULK = "src/node/bulk.c"
PACING = "src/node/bulk_pacing.c"
LOCK = "src/node/replication/lock.c"
BARRIER = "src/node/replication/barrier.c"
CATCH_UP = "src/node/replication/catch_up.c"
ADMISSION = "src/command/admission.c"

# name, rule, file, old text, new text, scenario
BULK_MUTANTS = tuple(Mutant(*fields[:5], scenario=fields[5]) for fields in (
    ("expiry_in_one_step", "expiry runs in slices", BULK,
     "n->config.slice_cells + bulk_repay(n, DEBTOR_EXPIRY)", "UINT32_MAX", "SIM-44b"),
    ("flush_not_paced", "each slice of a long write passes the bulk gate", ADMISSION,
     "(writes && await_allowance(", "(writes && c->is_atomic && await_allowance(", "SIM-44c"),
    ("pipeline_not_paced", "so does each feed of a long pipeline", ADMISSION,
     "r->writes && bytes >= BULK_INPUT_BYTES &&", "c->is_atomic &&", "SIM-44d"),
    ("writers_ignore_peers", "a bulk writer waits for a healthy peer", PACING,
     "return b->is_outside &&", "return n->failed &&", "SIM-44d"),
    ("peer_earns_no_patience", "a peer that keeps merging stays healthy", PACING,
     "earn_patience(n, l, merged) +", "earn_patience(n, l, merged) / UINT32_MAX +", "SIM-44d"),
    ("merging_not_reported", "a node reports each slice that it has merged", PACING,
     "reported + n->config.slice_cells)", "reported + UINT32_MAX)", "SIM-44d"),
    ("writers_await_sick_peer", "a bulk writer does not wait for a sick peer", PACING,
     "b->spent_ms < timeout_ms(n, TIMEOUT_BULK_PAUSE) &&", "!n->failed &&", "SIM-44i"),
    ("reclaiming_has_fixed_pace", "expiry and GC keep up with new entries", BULK,
     "DEBT_CELLS_PER_ENTRY 8u", "DEBT_CELLS_PER_ENTRY 0u", "SIM-44j"),
    ("foreign_backlog_read_at_once", "a backlog from another region is read in slices", PACING,
     "if (!has_staged_slice(n) ||", "if (!n->failed ||", "SIM-44g"),
    ("slice_awaits_sync", "a slow sync does not keep a node from merging", PACING,
     "(has_staged_slice(n) || receipt_sync_needs_append(n))", "(has_staged_slice(n) && n->failed)", "SIM-44l"),
    ("commit_awaits_merge", "a client's write does not wait until a backlog is merged", "src/node/commit.c",
     "return c->written == c->appended &&", "return c->merged == c->appended &&", "SIM-8k"),
    ("new_id_decodes_all", "a new replica ID decodes few counters", "src/keyspace/merge/reassign.c",
     "return reassignment->has_later_entries ||", "return reassignment->k ||", "SIM-44h"),
    ("former_id_needs_a_scan", "a former ID's last entries are sent without a scan",
     "src/node/replication/divergence.c",
     "(is_abandoned ? sync_reset", "(!n->failed ? sync_reset", "SIM-44h"),
    ("behind_runs_alone", "a node that is behind and hears a peer does not bypass the lock",
     "src/node/replication/lock_role.c", "if (role == ROLE_BEHIND && r->withdrawn_ms > 0)", "if (n->failed)",
     "SIM-44e"),
    ("behind_does_not_withdraw", "the peers do not wait for a node that is behind", LOCK,
     "if (c.role == ROLE_BEHIND)", "if (n->failed)", "SIM-44e"),
    ("merging_node_blames_peer", "a peer is not silent while the node is too busy to read",
     "src/node/peers/peer_wait.c",
     "is_unread = merge_queue_is_merging(n) ||", "is_unread = n->failed &&", "SIM-44o"),
    ("withdrawals_cross", "a node that has withdrawn ignores its peer's withdrawal", BARRIER,
     "        if (lock->withdrawal != WITHDRAWAL_NONE) return;\n", "", "SIM-41r"),
    ("withdrawal_outlasts_stall", "a stall ends a permission that has no time limit", LOCK,
     "== UINT64_MAX && is_old)", "== UINT64_MAX && is_old && n->failed)", "SIM-41r"),
    ("relayed_backlog_not_awaited", "the lock waits for all of a dead member's backlog", CATCH_UP,
     "region_is_foreign_replica(n, replica) ||", "!n->failed ||", "SIM-44k"),
    ("returned_owner_stays_silent", "a member that takes over from a relay gets a new timeout", CATCH_UP,
     "if (owner && known < w->to &&", "if (owner && n->failed &&", "SIM-44p"),
    ("ready_by_closing_link", "only a connected peer shows that a node has caught up", "src/node/peers/readiness.c",
     "FOR_EACH_PEER (n, l) met |=", "FOR_EACH_LINK (n, l) met |=", "SIM-44q"),
    ("backlog_is_silence", "a peer that sends a backlog is no longer silent", LOCK,
     "|| is_sending;", "|| (is_sending && n->failed);", "SIM-44r"),
    ("voter_blames_source", "a voter with a slow disk keeps the link that carries its backlog",
     "src/node/strict/frontier.c", "if (is_backlog ||", "if ((is_backlog && n->failed) ||", "SIM-44s"),
    ("lock_awaits_slow_return", "the lock does not wait for a restarted peer's first syncs", LOCK,
     "returns_slowly(n, m, l) ?", "returns_slowly(n, m, l) && n->failed ?", "SIM-43c"),
    ("repeated_probe_has_no_time", "a probe that has waited long for the lock still awaits its votes",
     "src/node/strict/turns.c", "(!is_late || is_recent)", "(!is_late || (is_recent && n->failed))", "SIM-43p"),
    ("restart_needs_a_scan", "a restarted node sends its last entries without a scan", "src/node/node.c",
     "if (boot_marker_was_found(n) &&", "if (n->failed &&", "SIM-44m"),
    ("held_grant_is_silent", "a peer is told that a new link waits for a sync", LOCK,
     "        report_held_grant(n, l, &c);\n", "        if (n->failed) report_held_grant(n, l, &c);\n", "SIM-41s"),
    ("ready_while_behind", "a node is not ready while it makes progress", "src/node/peers/readiness.c",
     " || progress != n->readiness->progress || catch_up_state(n) == CATCH_UP_BEHIND", "", "SIM-44e"),
))
