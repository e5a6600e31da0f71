/* SPDX-License-Identifier: Apache-2.0 */
/* link_monitor: decides whether a member is reached directly or through a relay (relay.h). Private to src/node.
 *
 * A check is a race: one heartbeat on the member's link against CHECK_ROUNDS probes in a row through other members.
 * A stalled peer delays both alike, so only a fault of the link itself loses it.
 *
 *  (1) A check starts when a heartbeat is unanswered or slow, a link ends, a dial hangs or fails, or clients have
 *      waited for the member. Healthy links that are not slow cause no probes.
 *  (2) If the probes win, the node opens a tunnel through the member that answered first. A link that carries a bulk
 *      transfer is kept, because its heartbeats only wait in a queue, unless it holds up the region lock.
 *  (3) While a member is relayed, its address is dialled as if it had no link. Such a direct link is a standby: it
 *      carries only probes, until they have been quick for a time that doubles with each recent failure.
 *  (4) A closed port shows that a member has stopped only if no relay reaches it, since a firewall gives the same
 *      answer.
 *  (5) A member whose link has just ended counts as reachable for one barrier timeout, unless it has stopped.
 *  (6) No probe is sent on a link whose round trip is longer than a round of a check. Its reply would be too late, and
 *      repeated checks would keep the queues of a slow network full. The probe counts as unanswered. */
#ifndef QUIPU_NODE_PEERS_LINK_MONITOR_H
#define QUIPU_NODE_PEERS_LINK_MONITOR_H

#include "cluster/relay_message.h"
#include "node/part.h"

struct link_watch {
    uint64_t bytes_in, bytes_out;
    uint64_t previous_rtt_us;                    /* at the last tick */
    uint64_t suspect_rtt_us;                     /* that has started a check */
    uint64_t accepted_rtt_us, accepted_until_ms; /* a check found no quicker way than this round trip */
    /* A standby link, on the side that dialled it: */
    uint64_t probe_us; /* of its unanswered probe; 0: none */
    uint32_t score;    /* quick replies less slow ones, since the last lost probe */
    bool is_chosen;    /* peering_step makes it the member's link */
};

/* The least time between urgent checks of a member, and how long a direct dial is preferred to a tunnel. */
uint32_t link_monitor_period_ms(const struct node *n);
/* Call while clients wait for a member that has no link, or has not answered for a barrier period. */
void link_monitor_suspect(struct node *n, struct member *m);
/* Whether the member is between two links, so that its replies are late: within the last barrier timeout, it has
 * answered through a relay while its link has not, or its link has ended or was replaced. */
bool link_monitor_is_switching(const struct node *n, const struct member *m);

/* Call once per heartbeat interval for each link, before its heartbeat is sent. */
void link_monitor_tick(struct node *n, struct peer_link *l, bool is_lock_in_use);
/* Takes RELAY_PROBE, RELAY_PROBE_REPLY and RELAY_UNREACHABLE. */
void link_monitor_receive(struct node *n, struct peer_link *carrier, struct member *m,
                          const struct relay_message *message);
/* Call before the link becomes its member's. */
void link_monitor_linked(struct node *n, const struct peer_link *l);
/* The member's link has ended. */
void link_monitor_unlinked(struct node *n, const struct peer_link *l);
/* A dial to a member without a direct link has ended. */
void link_monitor_dial_failed(struct node *n, struct member *m, enum link_failure failure);
/* The node has one more link that can carry messages, so earlier checks are out of date. */
void link_monitor_carrier_added(struct node *n);
/* Call at wake.relay_ms, which it sets again. */
void link_monitor_step(struct node *n);

#endif
