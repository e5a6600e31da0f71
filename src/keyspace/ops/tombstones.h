/* SPDX-License-Identifier: Apache-2.0 */
/* tombstones: how much awaits garbage collection, for monitoring. Any thread. */
#ifndef QUIPU_KEYSPACE_OPS_TOMBSTONES_H
#define QUIPU_KEYSPACE_OPS_TOMBSTONES_H

#include "keyspace/keyspace.h"

struct tombstones {
    uint64_t count; /* counters that are stored but deleted or expired */
    uint64_t bytes; /* estimated from a sample, so that writes need no bookkeeping for it */
};

struct tombstones keyspace_tombstones(const struct keyspace *k);

#endif
