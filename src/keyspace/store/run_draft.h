/* SPDX-License-Identifier: Apache-2.0 */
/* run_draft: new rows for a run, whose table is then encoded anew. Private to the store; call under the stripe's lock.
 */
#ifndef QUIPU_KEYSPACE_STORE_RUN_DRAFT_H
#define QUIPU_KEYSPACE_STORE_RUN_DRAFT_H

#include "keyspace/store/packed.h"

/* Set the first two, and zero the rest. */
struct run_draft {
    struct run_index *runs;
    uint32_t run;
    struct bit_row *rows; /* in any order of slots */
    uint32_t count, cap;
    uint64_t slots; /* that have rows here */
};

void run_draft_release(struct run_draft *d);
/* `view` has all entries of the bucket. The first `packed_count` of them are in the table already. False if the
 * encoding cannot hold them, or without memory. */
bool run_draft_add(struct run_draft *d, const struct replicas *replicas, struct packed_place place,
                   struct counter_view view, uint32_t packed_count);
/* The slots become packed. The caller frees any cells that they had. ERR_NOMEM changes nothing. */
MUST_USE enum err run_draft_install(struct run_draft *d);

/* The slots of a run whose period ended a few minutes ago, or earlier. */
uint64_t run_closed_slots(const struct stripe *s, const struct bucket_run *run);

#endif
