/* SPDX-License-Identifier: Apache-2.0 */
/* region_table: the cluster's regions, and how much of their writes this node has merged, for the homes of budgets
 * (command/budget/home.h). The node writes it, and any thread may read it.
 *
 *  (1) A region's ID is the hash of the name under which it votes. After a rename, the former ID leads to the new one.
 *  (2) A member that is down counts for the region in which it was last known to vote, also after a restart.
 *  (3) The vector is that of the start of the latest strict turn, so it covers all earlier turns of this region. */
#ifndef QUIPU_NODE_REGION_TABLE_H
#define QUIPU_NODE_REGION_TABLE_H

#include "base/bytes.h"
#include "base/consistency.h"

struct node;
struct region_table;
struct region_table *node_region_table(const struct node *n);

enum region_state {
    REGION_UNKNOWN,
    REGION_EMPTY, /* it has no members any more */
    REGION_OTHER,
    REGION_OWN,
};

struct region {
    uint64_t id;
    enum region_state state;
    char name[REGION_BYTES]; /* empty if it has none, or if no member has reported it since this node's start */
};

uint64_t region_id_of_name(const char *name);

/* A NULL table is that of a single node without a region. */
uint64_t region_table_own_id(const struct region_table *t);
bool region_table_has_others(const struct region_table *t);
/* Follows renames. */
struct region region_table_find(struct region_table *t, uint64_t id);

/* A vector is a series of replica IDs in ascending order, each with a sequence number as a varint. */

/* Appends this node's vector, raised to at least `earlier`. */
void region_table_write_vector(struct region_table *t, struct bytes earlier, struct buffer *out);
/* False also if it is malformed. */
bool region_table_holds_vector(struct region_table *t, struct bytes vector);

/* For the node: in each step, and before a strict turn runs its commands. */
void region_table_step(struct node *n);
void region_table_begin_turn(struct node *n);

#endif
