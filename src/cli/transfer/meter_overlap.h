/* SPDX-License-Identifier: Apache-2.0 */
/* meter_overlap: compares a meter of a file with the one on the node, and refuses an import that would lose events or
 * count them twice. It only reads. A period overlaps if both have a bucket in it.
 *
 * Setting buckets replaces their amounts, but ids stay. So in such a period:
 *  (1) If the node has an id that the file lacks, the file must bring neither another amount nor other ids.
 * A merge adds buckets. The buckets that an earlier run has added are left out of these rules:
 *  (2) No id may be in both, because ids have no amounts to subtract.
 *  (3) The node must not seem to contain the file's amount: it has the same, or a larger one and the ids of the two
 *      cannot be compared. The user may override this rule.
 *  (4) The node must not keep shorter buckets than the file has, because their sums are unknown. */
#ifndef QUIPU_CLI_TRANSFER_METER_OVERLAP_H
#define QUIPU_CLI_TRANSFER_METER_OVERLAP_H

#include "cli/transfer/file_meters.h"
#include "cli/transfer/pipeline.h"

#define OVERLAP_REASON_BYTES 400

struct meter_overlap {
    struct pipeline *node;
    bool merges, allows_overlap;
    uint64_t replaced;      /* periods that get another amount */
    struct seen receipts;   /* the periods in which the node has recent ids, which a meter may not list */
    uint32_t receipts_read; /* a bit for each database */
};

/* The meter's database must be selected, and no reply outstanding. Sorts m->buckets. The reason is empty unless the
 * meter is refused. False if the connection has failed. */
MUST_USE bool meter_overlap_check(struct meter_overlap *o, struct file_meter *m, char ret_reason[OVERLAP_REASON_BYTES]);

#endif
