/* SPDX-License-Identifier: Apache-2.0 */
/* retire: scans the keyspace for entries that crdt/gc/retirement.h allows to remove. */
#ifndef QUIPU_KEYSPACE_GC_RETIRE_H
#define QUIPU_KEYSPACE_GC_RETIRE_H

#include "crdt/gc/retirement.h"
#include "keyspace/gc/discard.h"

struct retirement_scan {
    struct retirement_rules rules;
    struct walk walk;
    bool is_done;
    /* Called under a stripe's lock. The scan itself removes nothing. */
    void (*found)(void *context, const struct counter_versions *counter);
    void *context;
};

/* Examines the next few counters, and rewrites own entries that are in the way. ERR_NOMEM. */
MUST_USE enum err keyspace_scan_retirable(struct keyspace *k, struct retirement_scan *scan);

#endif
