/* SPDX-License-Identifier: Apache-2.0 */
/* handover_table: the reserved hash in which leaving nodes name the member that drains their increments
 * (node/drain_handover.h). It replicates like any other key. */
#ifndef QUIPU_KEYSPACE_OPS_HANDOVER_TABLE_H
#define QUIPU_KEYSPACE_OPS_HANDOVER_TABLE_H

#include "keyspace/keys/members.h"

#define HANDOVER_TABLE_KEY RESERVED_PREFIX "handovers"

/* Adds the field of the leaving node's replica, even while the clients' writes are refused. ERR_NOMEM. */
MUST_USE enum err handover_table_add(struct keyspace *k, const struct id128 *replica, struct bytes value);
bool handover_table_has(struct keyspace *k, const struct id128 *replica);
uint64_t handover_table_length(struct keyspace *k);
/* As keyspace_scan_members. */
MUST_USE enum err handover_table_scan(struct keyspace *k, struct member_page *page);

#endif
