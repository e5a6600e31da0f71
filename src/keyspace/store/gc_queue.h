/* SPDX-License-Identifier: Apache-2.0 */
/* gc_queue: a stripe's garbage collection state (gc/collect.h). counter.h declares the queue's operations. */
#ifndef QUIPU_KEYSPACE_STORE_GC_QUEUE_H
#define QUIPU_KEYSPACE_STORE_GC_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

struct gc_queue {
    uint32_t changed, now, waiting; /* lists of cells, linked by queue_next; `now` is being visited */
    uint32_t free_count;            /* cells that can be reused */
    uint64_t round;                 /* in which the waiting counters were last visited */
    uint64_t parked_ms;             /* watermarks_outage_id when counters were parked; 0: none is */
    uint32_t unparked;              /* the cell after which the scan for parked counters continues */
    bool is_changed_next;
};

#endif
