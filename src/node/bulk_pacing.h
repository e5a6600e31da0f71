/* SPDX-License-Identifier: Apache-2.0 */
/* bulk_pacing: slows bulk writers and other regions' links down, by rules (3) to (6) of bulk.h. Private to
 * src/node. */
#ifndef QUIPU_NODE_BULK_PACING_H
#define QUIPU_NODE_BULK_PACING_H

#include "node/bulk.h"

/* Rule (6). The link is paused in all states but the first. */
enum bulk_reading { BULK_READS, BULK_AWAITS_MERGE, BULK_HAS_MERGED, BULK_RESTS };

struct bulk_link {
    /* Rule (4) */
    uint64_t spent_ms;              /* of the patience */
    uint64_t merged, merged_of_all; /* the entries for which it has earned patience: this node's, and any node's */
    uint64_t stepped_ms;
    bool is_outside; /* the window, at that step */
    /* Rule (6) */
    enum bulk_reading reading;
    uint64_t append;   /* that has the slice */
    uint64_t since_us; /* of that state */
    uint64_t until_ms; /* the end of the pause, at the latest */
};

/* Call after lock_step. */
void bulk_pace(struct node *n);
/* Rule (6). Call after a read from the link. */
void bulk_note_read(struct node *n, struct peer_link *l);

#endif
