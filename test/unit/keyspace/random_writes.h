/* SPDX-License-Identifier: Apache-2.0 */
/* Random writes to a few keys of every type, and a description of a keyspace for comparing it with another. */
#ifndef QUIPU_TEST_UNIT_KEYSPACE_RANDOM_WRITES_H
#define QUIPU_TEST_UNIT_KEYSPACE_RANDOM_WRITES_H

#include "test/unit/keyspace/keyspace_cluster.h"

#define RANDOM_WRITES_FROM_MS UINT64_C(1800000000000) /* the clock of cluster_start_all */

/* Makes the write that the seed selects. Returns a number for its outcome: the error, a replay, or a failed condition.
 * With `is_repeatable`, the write does not depend on the cells in which members are stored. */
uint32_t random_write(struct keyspace *k, uint64_t seed, bool is_repeatable);

/* Lines of text, in any order. Zeroes are empty. */
struct description {
    struct buffer lines;
    const char *stage; /* begins each new line */
};

__attribute__((format(printf, 2, 3))) void describe(struct description *d, const char *format, ...);
/* All that clients can read of those keys, and which request ids are in force. */
void describe_reads(struct description *d, struct keyspace *k);
/* The entries and before-images in a snapshot, and the replicas' fingerprints. */
void describe_snapshot(struct description *d, const struct node *n);
/* Fails the test unless they have the same lines. Releases both. */
void descriptions_assert_equal(struct description *actual, struct description *expected, uint64_t seed);

#endif
