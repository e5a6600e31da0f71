/* SPDX-License-Identifier: Apache-2.0 */
/* commands: the handlers of CLUSTER, SENTINEL and ROLE, which present node/routing.h to Redis clients.
 *
 * The subcommands with which standalone clients detect the server type are off by default: CLUSTER SLOTS and SHARDS
 * (rueidis), CLUSTER INFO (RedisInsight), CLUSTER NODES and SENTINEL MASTERS (StackExchange.Redis). After a successful
 * probe, such a client would bypass its load balancer. */
#ifndef QUIPU_RESP_TOPOLOGY_COMMANDS_H
#define QUIPU_RESP_TOPOLOGY_COMMANDS_H

#include "resp/table.h"

command_handler cluster_info, cluster_keyslot, cluster_myid, cluster_nodes, cluster_shards, cluster_slots;
command_handler quipu_local, cluster_asking, cluster_readonly, cluster_readwrite;
command_handler sentinel_address, sentinel_master, sentinel_masters, sentinel_replicas, sentinel_sentinels, server_role;

#endif
