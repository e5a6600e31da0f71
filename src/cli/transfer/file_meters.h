/* SPDX-License-Identifier: Apache-2.0 */
/* file_meters: the meters of a file, collected in memory so that each can be checked and merged as a whole. No I/O.
 *
 * A merge records each bucket as an event, whose id is derived from the bucket and from all that the file has of the
 * meter. The cluster counts such an event once, so a merge can be repeated on any node after any failure. */
#ifndef QUIPU_CLI_TRANSFER_FILE_METERS_H
#define QUIPU_CLI_TRANSFER_FILE_METERS_H

#include "cli/table/seen.h"
#include "cli/transfer/row.h"

struct file_meter {
    struct buffer name;
    struct row first;      /* only its database, line and TTL */
    struct buffer buckets; /* struct bucket_amount */
    struct buffer ids;     /* struct stored_id */
    uint64_t digest;       /* of its rows, in any order */
};

/* Zero-initialized, it is empty. */
struct file_meters {
    struct file_meter *items;
    uint32_t count, capacity;
    struct seen by_name;
};

/* Takes a valid row of a meter. One that is omitted only changes the digest. False without memory. */
MUST_USE bool file_meters_add(struct file_meters *all, const struct row *row);
/* Appends a struct stored_id for each id in a field and value of QUIPU.BUCKETS. False if they hold no ids. */
bool file_ids_parse(struct bytes field, struct bytes text, struct buffer *ids);
/* Passes on the rows that merge the meter: its buckets as events, and then its ids. */
MUST_USE bool file_meter_merge(const struct file_meter *m, row_consumer *consume, void *context);
/* How a meter lists the id of the event that adds this bucket. */
struct stored_id file_meter_marker(const struct file_meter *m, struct bucket bucket);
void file_meters_release(struct file_meters *all);

#endif
