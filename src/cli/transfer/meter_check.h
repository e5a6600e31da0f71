/* SPDX-License-Identifier: Apache-2.0 */
/* meter_check: refuses the buckets whose import would lose data of a meter on the node, or that the node would drop.
 * It only reads.
 *
 *  (1) Setting a bucket merges all shorter buckets up to its end, so the meter must have none.
 *  (2) Buckets that the meter has already merged into a longer one cannot be set. They are accepted, and omitted, if
 *      they add up to that bucket, as they do when an old export is imported again.
 *  (3) Buckets beyond the node's retention are counted. The node drops them. */
#ifndef QUIPU_CLI_TRANSFER_METER_CHECK_H
#define QUIPU_CLI_TRANSFER_METER_CHECK_H

#include "cli/transfer/pipeline.h"
#include "cli/transfer/row.h"
#include "node/meters.h"

struct meter_check {
    bool merges;      /* the buckets are added, so only (3) applies, and those rows are omitted */
    uint64_t expired; /* by (3) */
    struct {
        bool is_open;
        struct row first; /* its name is in `name` */
        uint8_t name[NAME_BYTES_MAX];
        struct bucket_amount target;
        decimal sum;
    } merged; /* the rows of (2) for one bucket, which may continue in the next batch */
};

/* Skips the rows that are omitted or of other types. No reply may be outstanding. False if the connection has
 * failed. */
MUST_USE bool meter_check_rows(struct meter_check *m, struct pipeline *node, struct row *rows, size_t count,
                               struct row_rejecter rejecter);
/* Appends a struct bucket_amount for each bucket of the node's meter, in time order, and unless `ids` is NULL, a struct
 * stored_id for each id. False if the connection has failed. */
MUST_USE bool meter_check_read(struct pipeline *node, struct bytes name, struct buffer *leaves, struct buffer *ids);
/* After the last batch. */
void meter_check_finish(struct meter_check *m, struct row_rejecter rejecter);

#endif
