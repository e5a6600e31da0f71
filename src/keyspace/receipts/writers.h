/* SPDX-License-Identifier: Apache-2.0 */
/* writers: which replica IDs may have been lost with acknowledged events (docs/internals/METERS.md). The functions need
 * the store's lock. node/meters/lost_members.h changes the states, and lost_usage.h has the calls for workers.
 *
 *  (1) A writer without a record is running, in run 0.
 *  (2) Records merge by the greater run, and then by the greater state. So one node that saw a writer stop, or one
 *      acceptance, overrules every node that did not, however late that node learns of the removal.
 *  (3) A writer that runs again begins a new run, to which no earlier stop, loss or acceptance applies.
 *  (4) A full table keeps the losses, and then the latest records. All nodes make the same choice. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_WRITERS_H
#define QUIPU_KEYSPACE_RECEIPTS_WRITERS_H

#include "base/bytes.h"

#define WRITERS_MAX 128u
#define WRITER_NUMBERS 5u

enum writer_state {
    WRITER_RUNNING,
    WRITER_LOST,    /* it was removed or replaced, and may have had events that no member has */
    WRITER_SETTLED, /* it had none, or an operator has accepted their loss */
    WRITER_STATES,
};

struct writer_record {
    uint64_t writer;     /* removal_writer of the replica ID */
    uint64_t name_hash;  /* of its member */
    uint64_t contact_ms; /* a member had all its entries at this Unix time; 0: unknown */
    uint64_t since_ms;   /* when the run first had this state; for an accepted loss, that of the loss */
    uint32_t run;
    enum writer_state state;
    bool concerns_meters; /* the cluster had meters at the loss, or the loss has made an answer incomplete */

    /* These are neither stored nor sent. */
    bool is_unsent;
    uint64_t stop_by_ms; /* monotonic: a stop that is seen by then explains the end of its last link; 0: none does */
};

struct writers {
    uint32_t count;
    bool is_unjournaled;
    struct writer_record items[WRITERS_MAX];
};

/* NULL if there is no record. The pointer is valid until the next merge. */
struct writer_record *writers_find(struct writers *writers, uint64_t writer);
/* A copy of the record, or that of rule (1). */
struct writer_record writers_get(struct writers *writers, uint64_t writer, uint64_t name_hash);
/* The merged record is unsent if a peer may need it. */
void writers_merge(struct writers *writers, struct writer_record record);

void writer_record_encode(const struct writer_record *record, uint64_t ret_numbers[WRITER_NUMBERS]);
/* False if the numbers are invalid. */
MUST_USE bool writer_record_decode(const uint64_t numbers[WRITER_NUMBERS], struct writer_record *ret_record);

#endif
