/* SPDX-License-Identifier: Apache-2.0 */
/* alias_probe: keeps dialling a configured address that is not the ID of the member to which it has led. Such an alias
 * may be a load balancer, which would otherwise leave the nodes behind it in separate groups. Private to src/node.
 *
 *  (1) The probes follow the backoff of a failed dial, so they become rare but never end.
 *  (2) A probe's HELLO says that it is one. A receiver that already has a link to the sender closes the probe, so a
 *      probe never replaces a link.
 *  (3) With any other receiver, the probe is an ordinary link. Two groups that list the alias merge (cluster_guard.h).
 */
#ifndef QUIPU_NODE_PEERS_ALIAS_PROBE_H
#define QUIPU_NODE_PEERS_ALIAS_PROBE_H

#include "cluster/message.h"
#include "node/part.h"

void alias_probe_tick(struct node *n);
/* Rule (2), for the receiver of a HELLO. */
bool alias_probe_is_redundant(const struct node *n, const struct hello *hello);

#endif
