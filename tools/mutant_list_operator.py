# SPDX-License-Identifier: Apache-2.0
"""Mutants of how a node comes to know its cluster (src/node/peers/bootstrap.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

BOOTSTRAP = "src/node/peers/bootstrap_review.c"

# name, rule, file, old text, new text
OPERATOR_MUTANTS = tuple(Mutant(*fields, scenario="SIM-95") for fields in (
    ("empty_nodes_trust_each_other", "a node learns its cluster only from a peer that knows it", BOOTSTRAP,
     "has_source |= peer_knows_cluster(n, l);", "has_source |= has_reported(n, l);"),
    ("stale_address_delays_joining", "... and then waits for no other address", BOOTSTRAP,
     "status = has_source ? ", "status = has_source && !membership_find_unanswered(&n->members, n->now_ms) ? "),
    ("loading_peer_is_not_awaited", "an empty node is not ready while its peer loads", BOOTSTRAP,
     "initial_sync_hold(n, status.state == BOOTSTRAP_AWAITS_LOAD);", "initial_sync_hold(n, false);"),
    ("named_region_beside_unnamed", "new machines found no named region beside an unnamed one", BOOTSTRAP,
     "if (conflict) return waiting(", "if (conflict && n->failed) return waiting("),
    ("unused_region_moves_at_once", "a restart with a new --region keeps a node under its region's lock",
     "src/node/strict/electorate.c", "return !is_name_in_use;", "return !is_name_in_use || !n->failed;"),
    ("balancer_is_dialled_once", "an address that is no member's ID is dialled again", "src/node/peers/alias_probe.c",
     "c->probe_ms > 0 ? link_connect", "n->failed ? link_connect"),
))
