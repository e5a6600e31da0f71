/* SPDX-License-Identifier: Apache-2.0 */
/* cell: direct access to a counter's cell in the keyspace, for the oracles only. */
#ifndef QUIPU_SIM_CELL_H
#define QUIPU_SIM_CELL_H

#include "keyspace/keyspace.h"

cell_ref cell_of(const struct keyspace *k, struct bytes name); /* 0: no cell */
/* Visits one counter. Returns false if it has no cell. */
bool cell_visit(struct keyspace *k, struct bytes name, keyspace_visitor *visitor, void *context);
/* The entries of an expanded counter, including pending writes; none for an inline one. Valid until the next call. */
uint32_t cell_entries(const struct keyspace *k, struct bytes name, const struct replica_entry **ret_entries);
/* A hash of everything in an entry except its net, equal on all nodes. It excludes the provenance of baselines, which
 * each node drops when it learns of the finalization. */
uint64_t entry_extras_sum(const struct replicas *replicas, const struct entry *entry);
/* Whether the node has an entry of its own in an expanded counter. */
bool cell_has_own_entry(const struct keyspace *k, struct bytes name);
/* The node's own replica. */
uint32_t cell_own(const struct keyspace *k);
/* The part of entry_extras_sum that covers generations and the TTL record. */
uint64_t entry_lifetime_sum(const struct entry *entry);

#endif
