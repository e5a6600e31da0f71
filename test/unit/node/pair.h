/* SPDX-License-Identifier: Apache-2.0 */
/* Two real nodes with journals on simulated disks, connected by zero-latency links. Unlike in the simulator, any call
 * may fail: a node whose step, journal or start returns an error terminates, as the process would, and can be restarted
 * from its disk. The fixture allocates with malloc, so injected failures hit only the nodes. Increments are positive,
 * and the fixture tracks which were acknowledged. */
#ifndef QUIPU_TEST_UNIT_NODE_PAIR_H
#define QUIPU_TEST_UNIT_NODE_PAIR_H

#include "test/unit/testing.h"

#include "base/random.h"
#include "journal/journal.h"
#include "keyspace/change.h"
#include "node/node.h"
#include "sim/world/disk.h"

#define PAIR_COUNTERS 64u
#define PAIR_SEGMENT_BYTES 4096u

struct pair_node {
    struct disk *disk;
    struct node *node; /* NULL while stopped */
    struct journal *journal;
    struct journal_report report;
    struct stats stats;
    struct keyspace *keyspace;
    struct actions actions; /* reused between steps, as in the server */
    uint64_t synced, incarnation;
    uint32_t notices[NOTICE_COUNT];
    struct notice last[NOTICE_COUNT];
    bool is_restored; /* the next start acts as after `quipu restore` to restored_to */
    uint64_t restored_to;
};

struct pair_wire;
struct pair_event;

struct pair {
    struct pair_node nodes[2];
    bool is_partitioned; /* all dials fail */
    bool snapshots_fail;
    uint64_t now_ms, link_last, snapshot_bytes;
    uint32_t stripes; /* for nodes started from now on */
    struct random random;
    struct pair_wire *wires;
    uint32_t wires_count;
    struct pair_event *first, *last;
    int64_t acked[PAIR_COUNTERS], maybe[PAIR_COUNTERS]; /* maybe: unacknowledged */
};

struct bytes pair_name(uint32_t counter, char into[40]);
/* Kills the process. The test decides what happens to its disk. */
void pair_kill(struct pair *p, uint32_t which);
/* Returns the last error that terminated a node. */
MUST_USE enum err pair_advance(struct pair *p, uint64_t ms);
/* Starts the node from its disk. On error it stays stopped. */
MUST_USE enum err pair_start(struct pair *p, uint32_t which);
/* Runs a client's increment to completion. Fails if the node was stopped or terminates meanwhile. */
MUST_USE enum err pair_add(struct pair *p, uint32_t which, uint32_t counter, int64_t delta);
/* The outcome of any other change. The fixture does not track these, so the test checks the result. */
enum pair_outcome {
    PAIR_REFUSED, /* the client got an error, and nothing changed */
    PAIR_UNACKED, /* may or may not have been applied */
    PAIR_ACKED,
};
MUST_USE enum err pair_change(struct pair *p, uint32_t which, uint32_t counter, const struct change *change,
                              enum pair_outcome *ret_outcome);
struct read_result pair_read(struct pair *p, uint32_t which, uint32_t counter);
int64_t pair_value(struct pair *p, uint32_t which, uint32_t counter);
/* Both nodes run, and have the same values and version vectors. */
bool pair_agrees(struct pair *p);
/* Lets time pass until they agree. */
void pair_settle(struct pair *p);
/* Every acknowledged increment is present, and nothing else except unacknowledged ones. */
void pair_expect_exact(struct pair *p, uint32_t which);
MUST_USE enum err pair_join(struct pair *p, uint32_t which);  /* `quipu join` with the other node's address */
MUST_USE enum err pair_leave(struct pair *p, uint32_t which); /* sends a leave request */

/* Creates two empty disks and starts no node. */
void pair_new(uint64_t seed, struct pair *ret_pair);
void pair_free(struct pair *p);

#endif
