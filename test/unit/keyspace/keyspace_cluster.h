/* SPDX-License-Identifier: Apache-2.0 */
/* A cluster whose nodes are only a keyspace each. They commit, receive each other's blocks when the test decides, and
 * collect garbage based on the version vectors that they have polled. */
#ifndef QUIPU_TEST_UNIT_KEYSPACE_KEYSPACE_CLUSTER_H
#define QUIPU_TEST_UNIT_KEYSPACE_KEYSPACE_CLUSTER_H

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
    uint64_t to, at_ms;        /* the commit's last seq and start time */
    uint64_t known[NODES_MAX]; /* the writer's version vector at that time */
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
    uint64_t fail_at;                   /* this allocation fails once in each call; 0: none */
    struct flight flights[FLIGHTS_MAX]; /* commits that are not durable yet */
    uint32_t flying;
    struct block *published[BLOCKS_MAX];
    uint32_t published_count;
    uint32_t received[NODES_MAX];                /* blocks received from each node */
    uint32_t polled_blocks[NODES_MAX];           /* blocks that each node had published when last polled */
    uint64_t polled_known[NODES_MAX][NODES_MAX]; /* each node's version vector when last polled */
};

struct cluster {
    struct node nodes[NODES_MAX];
    uint32_t count;
    uint64_t now_us;
    uint32_t commits;     /* counted by cluster_commit */
    uint64_t empty_bytes; /* an empty node's size, set by cluster_start_all */
};

/* Every node knows every replica. Node i is replica i + 1. */
void cluster_start(struct node *n, uint32_t index, int64_t skew_us);
void cluster_release(struct cluster *c);
/* Sets the node's clock to the cluster's time plus its skew, and expires keys. Returns that time in milliseconds. */
uint64_t cluster_advance_clock(const struct cluster *c, const struct node *n);
/* cluster_take begins a commit, and cluster_publish completes the oldest one. */
void cluster_take(const struct cluster *c, struct node *n, uint32_t step);
void cluster_publish(struct node *n);
void cluster_publish_all(struct node *n);
/* Merges the blocks that `from` has published, up to that step. */
void cluster_receive(struct node *n, const struct node *from, uint32_t step);
/* Records the other node's version vector, from which cluster_collect derives the stability watermarks. */
void cluster_poll(const struct cluster *c, struct node *n, const struct node *other);
void cluster_collect(const struct cluster *c, struct node *n);

/* --- Whole operations --- */

/* Starts the nodes with equal clocks, set to a realistic time. */
void cluster_start_all(struct cluster *c, uint32_t count);
void cluster_commit(struct cluster *c, struct node *n);
/* The nodes commit and exchange all their blocks, including those from other nodes. This ends catching up. */
void cluster_sync_pair(struct cluster *c, struct node *a, struct node *b);
void cluster_sync(struct cluster *c);
/* A new node with the durable entries of `n`. The caller frees its keyspace and replicas. */
void cluster_restart(const struct cluster *c, const struct node *n, struct node *ret_node);
/* Asserts the invariants of every node. */
void cluster_check(const struct cluster *c);
/* Runs FLUSHALL, lets an hour pass and collects garbage. True if every node is back at its initial size. */
bool cluster_flush_frees_everything(struct cluster *c);

#endif
