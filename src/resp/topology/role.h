/* SPDX-License-Identifier: Apache-2.0 */
/* role: what INFO, HELLO and ROLE say about replication. In a shard they agree with the CLUSTER commands (listing.h),
 * although a replica takes writes too. Without shards, every node is a master without replicas. */
#ifndef QUIPU_RESP_TOPOLOGY_ROLE_H
#define QUIPU_RESP_TOPOLOGY_ROLE_H

#include "command/service.h"

bool role_is_replica(const struct service *service);
/* Redis's fields of INFO replication. */
void role_write_info(const struct service *service, struct buffer *out);

#endif
