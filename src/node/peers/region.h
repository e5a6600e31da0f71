/* SPDX-License-Identifier: Apache-2.0 */
/* region: which members a node's clients wait for, and how it reaches them quickly. Private to src/node.
 *
 * A member counts as part of this node's region until it has reported another. A node that is moving
 * (strict/electorate.h) is part of both its regions. */
#ifndef QUIPU_NODE_PEERS_REGION_H
#define QUIPU_NODE_PEERS_REGION_H

#include "cluster/membership.h"
#include "node/part.h"

#define REGION_RTT_US_MAX 20000u

/* What a link's heartbeats say about the peer's distance. */
struct region_distance {
    uint64_t rtt_us_min;
    uint64_t latest_us, recent_us; /* the latest round trip, and the shorter of the latest two */
    uint64_t evidence;
    uint64_t replied_us, peer_bytes; /* at the latest reply: the time, and this node's traffic with all peers */
};

static inline bool region_includes(const struct member *m)
{
    return member_is_active(m) && !m->coordination.is_foreign;
}

/* Call when the peer has reported its region, or the region in which it votes has changed. */
void region_review(struct node *n, const struct peer_link *l, uint64_t voting_region);
/* Call when this node votes in another region. It forgets which members have been in the former one. */
void region_change(struct node *n, uint64_t voting_region);
/* Whether the member is included, and has not announced that it votes in another region than that. */
bool region_votes_in(const struct node *n, const struct member *m, uint64_t region);
/* Whether a member of another region writes under that replica ID. */
bool region_is_foreign_replica(const struct node *n, uint32_t replica);

/* The members record lists a member of another region first with this replica ID, so that a restart does not depend on
 * that region. The marker is void once this node's own region has changed. */
struct id128 region_foreign_marker(const struct node *n);
void region_recover(const struct node *n, struct member *m, const struct id128 *id); /* for each item's replica ID */
void region_discard(struct node *n);                                                 /* only the last record applies */

/* The member's link if it has completed the handshake and is not closing, or NULL. */
struct peer_link *region_link(const struct node *n, const struct member *m);
/* Dials a member that has no direct link, outside its backoff, at most twice per barrier timeout. */
void region_redial(struct node *n, struct member *m);
/* Call when the peer has answered a heartbeat. */
void region_note_round_trip(const struct node *n, struct peer_link *l);
/* Whether the round trip to this peer is much longer than that to another of the region. */
bool region_link_is_slow(const struct node *n, const struct peer_link *l);
/* Call when clients wait for this peer. Warns once if it is far away. */
void region_check_distance(struct node *n, const struct peer_link *l);

#endif
