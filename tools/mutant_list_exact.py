# SPDX-License-Identifier: Apache-2.0
"""Mutants of the region lock and of catching up. mutant_list.py describes the fields."""
from mutant_list import Mutant

LOCK = "src/node/replication/lock.c"
BARRIER = "src/node/replication/barrier.c"
CATCH_UP = "src/node/replication/catch_up.c"
STALL = "src/node/stall.c"

# name, rule, file, old text, new text
EXACT_MUTANTS = tuple(Mutant(*fields, scenario="SIM-41") for fields in (
    ("lock_needs_no_unlinked_member", "a lost link is not silence", LOCK,
     "if (!l && region_has_stopped(m, n->lock.resumed_ms)) {", "if (!l) {"),
    ("lock_granted_while_held", "a node grants a request only when it has no holders", LOCK,
     "if (atomic_load(&k->shared.holders) > 0 || (", "if (atomic_load(&k->shared.holders) > 9 || ("),
    ("lock_always_deferred", "a node grants a request that is older than its waiters", LOCK,
     "return own > 0 && (own != peer ? own < peer :", "return own > 0 && (own != peer ? true :"),
    ("lock_stays_open", "while a peer waits, new clients queue", LOCK,
     "is_next &= s->is_withdrawn || precedes(n, n->links[i]);", "is_requested &= !is_next;"),
    ("lock_keeps_permission", "a grant ends the permission from that peer", LOCK,
     "    l->barrier.lock.permission_until_ms = 0;\n", ""),
    ("lock_keeps_request", "a grant voids the open request to that peer", BARRIER,
     "    l->barrier.out[BARRIER_LOCK] = (struct barrier_outgoing){ 0 };\n", ""),
    ("lock_grants_uncommitted", "a grant follows all executed writes, not only the committed ones", BARRIER,
     "if (keyspace_is_dirty(n->keyspace)) in->append", "if (keyspace_is_dirty(n->keyspace) && n->failed) in->append"),
    ("lock_lease_from_arrival", "a permission is timed from its request, because a stall can delay the reply", LOCK,
     "l->barrier.out[BARRIER_LOCK].requested_ms + lease_ms(n);", "n->now_ms + lease_ms(n);"),
    ("lock_lease_too_long", "a permission ends before the peer's timeout", LOCK,
     "return n->barrier.timeout_ms - n->barrier.timeout_ms / 4;", "return n->barrier.timeout_ms * 4;"),
    ("lock_times_the_wait", "a peer that reports that it is busy is not silent", LOCK,
     "if (link->is_busy || (link->has_new_request", "if ((link->has_new_request"),
    ("lock_never_times_out", "a node goes on without a silent peer", LOCK,
     "    m->coordination.is_silent = true;\n", ""),
    ("lock_ignores_own_stall", "after its own stall a node restarts its timeouts", LOCK,
     "k->step_ms == 0 || n->now_ms - k->step_ms >= n->barrier.timeout_ms / 2;", "k->step_ms == 0;"),
    ("lock_without_relay", "a node fetches what a peer has seen of a failed member", LOCK,
     "(!was_held && catch_up_awaits_relay(", "(!was_held && n->failed && catch_up_awaits_relay("),
    ("lock_ignores_stuck_disk", "a node whose disk is stuck does not blame its peers", LOCK,
     "return k->sync_began_ms > 0 &&", "return n->failed &&"),
    ("lock_waits_for_backoff", "a lost link is redialled at once", LOCK,
     "    if (!l) region_redial(n, m);\n", ""),
    ("stall_not_noticed", "a node catches up after a stall", CATCH_UP,
     "    if (!c->is_alone) catch_up_begin(n);\n", ""),
    ("stall_not_noticed_by_workers", "workers notice a stall before the node does", CATCH_UP,
     "is_alone ? UINT64_MAX : stall_at_ms);", "is_alone ? UINT64_MAX : UINT64_MAX - 1);"),
    ("restart_not_caught_up", "a node catches up after a restart", CATCH_UP,
     "    if (!membership_has_members(&n->members)) return;\n", "    if (n->started) return;\n"),
    ("catch_up_takes_old_reply", "only a poll from after the stall shows that the node has caught up", CATCH_UP,
     "if (poll->answered >= c->poll) return false;", "if (poll->answered + 1 >= c->poll) return false;"),
)) + tuple(Mutant(*fields, scenario="SIM-80") for fields in (
    ("abandoned_write_runs", "after a stall, no write from a closed connection runs", STALL,
     "if (c->state == INPUT_DELAYED && is_closed)", "if (c->state == INPUT_ABANDONED && is_closed)"),
    ("short_stall_overlooked", "a worker finds a stall that the node has overlooked", STALL,
     "else if (waited_ms >= STALL_MS)", "else if (waited_ms >= DISCARD_MS)"),
    ("new_client_discarded", "a client that comes after a stall may send and close at once", STALL,
     "if (c->served_ms > 0 || ", "if (c->state == INPUT_TIMELY || "),
)) + (
    Mutant("lock_requested_while_behind", "a node that catches up does not compete for the lock", LOCK,
           " n->catch_up.state != CATCH_UP_DONE ||", "", scenario="SIM-41b"),
    Mutant("lost_request_not_repeated", "a request for entries is repeated at once if its link has ended",
           "src/node/replication/replica_sync.c", "!asked || asked->stage != LINK_TALKING;",
           "asked && asked->stage != LINK_TALKING;", scenario="SIM-41d"),
    Mutant("lock_ignores_congestion", "a peer whose entries arrive is not silent", LOCK,
           "CONGESTED_TIMEOUTS 3u", "CONGESTED_TIMEOUTS 1u", scenario="SIM-41b"),
)
