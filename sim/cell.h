/* SPDX-License-Identifier: Apache-2.0 */
/* Where the keyspace has a counter, which nobody but the oracle asks from outside. */
#ifndef QUIPU_SIM_CELL_H
#define QUIPU_SIM_CELL_H

#include "keyspace/keyspace.h"

cell_ref cell_of(const struct keyspace *k, struct bytes name); /* 0: it has none */
/* Shows the visitor that one counter. False: it has no cell. */
bool cell_visit(struct keyspace *k, struct bytes name, keyspace_visitor *visitor, void *context);
/* Its shares, those of a full one with what is pending; none of a compact one. Good until the next call. */
uint32_t cell_shares(const struct keyspace *k, struct bytes name, const struct share **ret_shares);
/* What an entry says beyond its net, as a number that is the same on every node. Not which boots a base was split for:
 * that goes when these are firm, which not all nodes hear at once. */
uint64_t entry_extras_sum(const struct replicas *replicas, const struct entry *entry);
/* The replica that is this node's own. */
uint32_t cell_own(const struct keyspace *k);
/* The part of that sum which covers generations and the TTL record. */
uint64_t entry_lifetime_sum(const struct entry *entry);

#endif
