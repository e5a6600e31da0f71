/* SPDX-License-Identifier: Apache-2.0 */
/* shard_table: the shards of --shards-file, each a cluster that owns a range of slots, and the one rule that decides
 * whether a request may run on this node.
 *
 *  (1) The ranges are in order, cover every slot once, and never change while the process runs.
 *  (2) Each line always has a report with at least one node, so there is always an address to redirect to.
 *  (3) A dispatcher routes all keys of a request before it runs any part, so no node stores another shard's key.
 *  (4) A ready node serves its shard's keys. Any other node redirects them only to a member that reports itself ready,
 *      so redirects form no cycle. If there is none, it serves them unless it is empty or in its initial sync.
 *
 * Any thread. */
#ifndef QUIPU_COMMAND_SHARD_TABLE_H
#define QUIPU_COMMAND_SHARD_TABLE_H

#include "base/lock.h"
#include "command/service.h"
#include "node/routing.h"

struct slot_range {
    uint32_t first, last;
};

#define SLOTS_ALL ((struct slot_range){ 0, ROUTING_SLOTS - 1 })

enum primary_state {
    PRIMARY_UNKNOWN,     /* the shard is unreachable, or has no ready node */
    PRIMARY_UNCONFIRMED, /* the reporting node may be in a minority (node/routing.h) */
    PRIMARY_CONFIRMED,
};

struct shard_node {
    char id[ADDRESS_BYTES_MAX];
    bool is_ready;
    uint64_t offset; /* stands for Redis's replication offset; 0 exactly if it is not ready */
};

/* The members of one shard. Reference-counted, and immutable once it is in the table. */
struct shard_report {
    atomic_uint holders;
    struct slot_range slots;
    enum primary_state state;
    uint32_t primary; /* an index into nodes; with PRIMARY_UNKNOWN, a guess */
    uint32_t count;
    struct shard_node nodes[];
};

struct shard_line {
    struct slot_range slots;
    const struct shard_report *listed; /* the addresses in the file */
    const struct shard_report *report; /* under the lock */
};

struct shard_table {
    struct slot_range own_slots;
    uint32_t own; /* this node's line */
    uint32_t count;
    struct shard_line *lines;
    struct spinlock lock;
    atomic_uint own_state;         /* enum own_slots */
    atomic_bool is_down;           /* whether that is OWN_SLOTS_DOWN, for the requests that wait */
    _Atomic(const char *) unready; /* why the node is kept from being ready, as a static text; NULL: it is not */
};

/* These two return one reference, or NULL without memory. The first leaves the nodes zeroed. */
MUST_USE struct shard_report *shard_report_new(struct slot_range slots, uint32_t count);
MUST_USE struct shard_report *shard_report_of_view(struct slot_range slots, const struct view *view);
const struct shard_report *shard_report_hold(const struct shard_report *report);
void shard_report_drop(const struct shard_report *report); /* accepts NULL */

static inline const char *shard_report_primary(const struct shard_report *report)
{
    return report->nodes[report->primary].id;
}

void shard_table_free(struct shard_table *table); /* accepts NULL */
/* The line's latest report, for shard_report_drop. */
const struct shard_report *shard_table_report(struct shard_table *table, uint32_t line);
/* Takes over one reference. */
void shard_table_replace(struct shard_table *table, uint32_t line, const struct shard_report *report);

/* Updates the report of this node's own shard, and the state of rule (4). */
void shard_table_observe(struct shard_table *table, const struct view *view, bool is_stepping_down);

static inline enum own_slots shard_table_own_state(const struct shard_table *table)
{
    return table ? (enum own_slots)atomic_load(&table->own_state) : OWN_SLOTS_SERVED;
}

static inline bool shard_table_owns(const struct shard_table *table, uint32_t slot)
{
    return slot >= table->own_slots.first && slot <= table->own_slots.last;
}

/* How far apart the keys of a request are, in increasing order. */
enum key_spread { SPREAD_NO_KEYS, SPREAD_ONE_SLOT, SPREAD_ONE_SHARD, SPREAD_SEVERAL_SHARDS };

/* Collects the keys of one request. Zero-initialize it. */
struct key_route {
    uint16_t slot;  /* of the first key */
    uint8_t spread; /* enum key_spread */
};

enum route_verdict { ROUTE_HERE, ROUTE_MOVED, ROUTE_TOO_WIDE };

void key_route_add(struct key_route *route, const struct shard_table *table, struct bytes name);
/* Rule (3). ROUTE_TOO_WIDE: the keys are spread more widely than `widest`. */
enum route_verdict key_route_verdict(struct key_route route, const struct shard_table *table, enum key_spread widest);
/* The report of the shard that owns the route's first key, for shard_report_drop. */
const struct shard_report *key_route_owner(struct key_route route, struct shard_table *table);

#endif
