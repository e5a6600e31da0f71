/* SPDX-License-Identifier: Apache-2.0 */
/* gc_queue: a shard's garbage collection state. counter.h declares the queue's operations. */
#ifndef QUIPU_KEYSPACE_GC_QUEUE_H
#define QUIPU_KEYSPACE_GC_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

/* Of a shard: the lists, and cells to be used again. */
struct untidy_cells {
    uint32_t changed, now, waiting; /* linked by queue_next */
    uint32_t free_count;
    uint64_t round;     /* those that wait were looked at in */
    uint64_t parked_ms; /* spread.contact_ms when counters left the lists to await an excused member; 0: none did */
    uint32_t unparked;  /* the cell after which the search for those continues */
    bool is_changed_next;
};

#endif
