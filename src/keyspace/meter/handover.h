/* SPDX-License-Identifier: Apache-2.0 */
/* handover: one pass that stores the ids of recent events in their meters, so that the receipts can expire
 * (docs/internals/METERS.md). For the node only, after it has polled all members.
 *
 *  (1) It stores an id only if every member had the event and the meter's epoch before the poll, and both still count.
 *      So a deletion that this node has not received clears both.
 *  (2) It creates the anchor for a later pass if there is none.
 *  (3) Repeating it, on any node and from any point, changes nothing. */
#ifndef QUIPU_KEYSPACE_METER_HANDOVER_H
#define QUIPU_KEYSPACE_METER_HANDOVER_H

#include "keyspace/meter/recent_ids.h"

/* Set the first group, and zero the rest. */
struct handover {
    struct settled_seqs settled; /* what every member had on disk before the poll */
    uint64_t polled_ms;          /* the earliest of their clocks then */
    uint32_t number;             /* above 0, and not that of the previous pass */

    uint64_t stored_ms; /* at the end: the ids of all receipts up to this date are in blocks */
    bool has_begun;
    bool has_written; /* in the latest step */
    uint32_t chain;   /* the next to search in receipts.by_name */

    /* The meter that it is visiting. */
    size_t name_len; /* 0: none */
    struct name_buffer name;
    uint64_t epoch;
    struct id_selection selection;
    struct id_transfer transfer;
};

/* About a millisecond of work. True once the pass has ended. */
bool handover_step(struct keyspace *k, struct handover *h);
void handover_release(struct handover *h);

#endif
