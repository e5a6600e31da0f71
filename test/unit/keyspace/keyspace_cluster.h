/* SPDX-License-Identifier: Apache-2.0 */
/* Some nodes that are no more than a keyspace each: they commit, hear each other's blocks as late as a test likes, and
 * tidy up by what they know of each other. */
#ifndef QUIPU_TEST_UNIT_KEYSPACE_CLUSTER_H
#define QUIPU_TEST_UNIT_KEYSPACE_CLUSTER_H

#include "test/unit/testing.h"

#include "base/random.h"
#include "crdt/replicas.h"
#include "keyspace/change.h"
#include "keyspace/gc/collect.h"
#include "keyspace/keys/key_job.h"
#include "keyspace/replica.h"

#define NODES_MAX 4u
#define BLOCKS_MAX 1024u
#define FLIGHTS_MAX 3u

struct block {
    struct buffer bytes;
    uint32_t step;
    uint64_t to, at_ms;       /* the last seq, and when it began */
    uint64_t seen[NODES_MAX]; /* how far its writer knew the others then */
};

struct flight {
    struct batch batch;
    struct block *block;
};

struct node {
    uint32_t index;
    int64_t skew_us;
    struct replicas *replicas;
    struct keyspace *keyspace;
    uint64_t commit, seq, rounds;
    uint64_t fails;                     /* so many requests on memory runs out, once in each call; 0: never */
    struct flight flights[FLIGHTS_MAX]; /* commits on their way to the disk */
    uint32_t flying;
    struct block *published[BLOCKS_MAX];
    uint32_t published_count;
    uint32_t heard[NODES_MAX];           /* blocks of each node */
    uint32_t told[NODES_MAX];            /* blocks that each node had published when it was asked last, */
    uint64_t says[NODES_MAX][NODES_MAX]; /* ... and how far it knew each other */
};

struct cluster {
    struct node nodes[NODES_MAX];
    uint32_t count;
    uint64_t now_us;
    uint32_t commits;     /* by cluster_commit */
    uint64_t empty_bytes; /* of a node, by cluster_start_all */
};

/* All know each other, node i as replica i + 1. */
void cluster_start(struct node *n, uint32_t index, int64_t skew_us);
void cluster_release(struct cluster *c);
/* Returns what its clock shows. */
uint64_t cluster_wake(const struct cluster *c, const struct node *n);
/* A commit begins; the oldest one ends. */
void cluster_take(const struct cluster *c, struct node *n, uint32_t step);
void cluster_publish(struct node *n);
void cluster_publish_all(struct node *n);
/* All that was published up to that step. */
void cluster_hear(struct node *n, const struct node *from, uint32_t step);
/* What the other has heard of all; cluster_tidy goes by that. */
void cluster_ask(const struct cluster *c, struct node *n, const struct node *other);
void cluster_tidy(const struct cluster *c, struct node *n);

/* --- Whole operations --- */

/* With equal clocks, at a time of this century. */
void cluster_start_all(struct cluster *c, uint32_t count);
void cluster_commit(struct cluster *c, struct node *n);
/* The nodes commit, and exchange all that they have, including what came from others. That ends catching up. */
void cluster_sync_pair(struct cluster *c, struct node *a, struct node *b);
void cluster_sync(struct cluster *c);
/* A new node with the durable entries of `n`. The caller frees its keyspace and replicas. */
void cluster_restart(const struct cluster *c, const struct node *n, struct node *ret_node);
/* Asserts the invariants of every node. */
void cluster_check(const struct cluster *c);
/* Runs FLUSHALL, lets an hour pass and collects garbage. True if every node is back at its initial size. */
bool cluster_flush_frees_everything(struct cluster *c);

#endif
