# SPDX-License-Identifier: Apache-2.0
"""Mutants of how a node comes to know its cluster, and stays out of others (src/node/peers/bootstrap.h and
cluster_guard.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

BOOTSTRAP = "src/node/peers/bootstrap_review.c"
GUARD = "src/node/peers/cluster_guard.c"
IDS = "src/cluster/cluster_id.c"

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
    ("foreign_hello_is_admitted", "a node with another cluster ID gets no link", GUARD,
     "if (cluster_identity_has(&n->cluster_guard->identity, hello->cluster_id)) return true;",
     "if (!n->failed) return true;"),
    ("restore_keeps_cluster_id", "a restored backup gets a new cluster ID", GUARD,
     "if (backup != 0 && (point.replica == n->own ||", "if (n->failed && (point.replica == n->own ||"),
    ("discovery_moves_node_with_peers", "a node with configured peers joins no cluster by discovery", IDS,
     "(CLAIM_LISTS | CLAIM_HAS_MEMBER)) &&", "(CLAIM_LISTS | CLAIM_HAS_MEMBER | CLAIM_DISCOVERED)) &&"),
    ("balanced_groups_stay_apart", "groups that list one load balancer merge", IDS,
     "(has_same_backup && share_an_alias(a, b))", "(!has_same_backup && share_an_alias(a, b))"),
    ("new_node_awaits_no_dial", "an empty node without peers waits for the members of its former cluster",
     "src/node/peers/bootstrap.c", "b->dialled_by_ms = n->now_ms + wait_ms;", "b->dialled_by_ms = lesser(1, wait_ms);"),
    ("lost_member_is_dialled_rarely", "... which dial it within that time", "src/cluster/membership.c",
     "c->backoff.failures > 1 && is_member_name(m, c)", "c->backoff.failures > 99 && is_member_name(m, c)"),
))
