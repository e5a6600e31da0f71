/* SPDX-License-Identifier: Apache-2.0 */
/* collect: applies the rules of crdt/gc/rules.h to the stored counters.
 *
 * Each stripe queues a counter when a change may have left garbage in it, and keeps it queued while it waits for the
 * watermarks. So an idle node visits nothing, however many counters it has. A counter that waits for an excused member
 * is *parked*: it leaves the queue, and a scan finds it again once the contact time has changed. */
#ifndef QUIPU_KEYSPACE_GC_COLLECT_H
#define QUIPU_KEYSPACE_GC_COLLECT_H

#include "crdt/gc/rules.h"
#include "keyspace/keyspace.h"

struct gc_pass {
    struct watermarks marks;
    uint64_t round;     /* above 0; when it changes, the waiting counters are visited again */
    uint32_t cells_max; /* to visit in this call */
    bool may_drop;      /* false: own entries are rewritten, but no tombstone is dropped */
    /* Results */
    uint64_t dropped;   /* counters */
    uint64_t dismissed; /* counters that stay, but have left the queue */
    uint64_t written;   /* own entries */
    uint64_t until_ms;  /* some counter waits for marks.delivered_ms to reach this; 0: none does */
    bool more;          /* some counters were not visited */
};

/* Rewritten entries wait for the next commit like any other change. ERR_NOMEM: call it again. */
MUST_USE enum err keyspace_collect(struct keyspace *k, struct gc_pass *pass);
/* False: no counter is queued or parked. */
bool keyspace_has_garbage(const struct keyspace *k);

#endif
