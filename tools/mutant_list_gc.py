# SPDX-License-Identifier: Apache-2.0
"""Mutants of garbage collection without absent members. mutant_list.py describes the fields."""
from mutant_list import Mutant

GC_MUTANTS = (
    Mutant(
        "excused_member_awaited",
        "garbage collection continues without an excused member",
        "src/node/replication/tidy.c",
        " && !m->absence.is_excused",
        "",
        scenario="SIM-50"),
    Mutant(
        "excused_without_grace",
        "a member is excused only after the grace period",
        "src/node/peers/outage.c",
        "n->now_ms < a->overdue_at_ms || ",
        "",
        scenario="SIM-50"),
    Mutant(
        "excused_though_reachable",
        "a member that a peer reaches is not excused",
        "src/node/peers/outage.c",
        " && a->reports >= peers",
        " && a->reports <= peers",
        scenario="SIM-50b"),
    Mutant(
        "old_ttl_collected",
        "a TTL that an excused member may have seen is not made permanent",
        "src/crdt/tidy.c",
        "return is_mortal(x) && predates_outage",
        "return !is_mortal(x) && x && predates_outage",
        scenario="SIM-50b"),
    Mutant(
        "contact_not_merged",
        "the contact time is the latest of any node",
        "src/node/peers/outage.c",
        "    if (contact_ms <= a->contact_ms) return;\n",
        "    if (contact_ms > 0) return;\n",
        scenario="SIM-50b"),
    Mutant(
        "contact_not_durable",
        "an absence survives a restart",
        "src/node/records.c",
        "        if (m->absence.is_absent) member_put(out, &item);\n",
        "",
        scenario="SIM-50d"),
    Mutant(
        "return_not_durable",
        "a return ends the absence on disk",
        "src/node/peers/outage.c",
        "        n->members_changed = true;\n        a->ended_append = n->commits.appended + 1;\n",
        "",
        scenario="SIM-50b"),
    Mutant(
        "persist_collected_in_outage",
        "a live counter keeps its PERSIST while a member is excused",
        "src/crdt/tidy.c",
        "    if (spread->contact_ms > 0 && shares_exist(replicas, shares, count)) return false;\n",
        "",
        scenario="SIM-50c"),
    Mutant(
        "earlier_incarnations_wait",
        "earlier incarnations are finalized without delay",
        "src/node/replication/finalize.c",
        "    if (trail_is_loose(trail, 0, n->boot_start))\n",
        "    if (trail_is_loose(trail, 0, n->boot_start) && has_listened(n))\n",
        scenario="SIM-50d"),
    Mutant(
        "unverified_vote_skipped",
        "only the vote of a verified member is skipped",
        "src/node/replication/finalize.c",
        "m->absence.is_verified && (",
        "m->absence.is_absent && (",
        scenario="SIM-50e"),
    Mutant(
        "rotation_ends_drains",
        "a running node that takes a new id still drains the former one",
        "src/node/rotation.c",
        "    mark_predecessor(n, n->own);\n",
        "",
        scenario="SIM-50e"),
    Mutant(
        "delete_of_old_ttl_collected",
        "a DEL stays while an excused member may bring back the TTL that it removed",
        "src/crdt/tidy.c",
        "    if (cancels_ttl && predates_outage(own->due.set, spread)) return false;\n",
        "    (void)cancels_ttl;\n",
        scenario="SIM-50c"),
    Mutant(
        "fields_of_old_ttl_collected",
        "the fields stay while an excused member may have extended the TTL of their hash",
        "src/keyspace/merge/keyspace_tidy.c",
        " || hash_ttl_is_protected(k, s, number, &t->spread)",
        "",
        scenario="SIM-50g"),
)
