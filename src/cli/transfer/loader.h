/* SPDX-License-Identifier: Apache-2.0 */
/* loader: writes rows to a node, or to one in each shard, in batches. The node applies one batch while the
 * caller fills the next.
 *
 * No batch is sent before the previous one is acknowledged, and none is retried. Unless the loader sets values, numbers
 * add, and other rows need a key that does not exist. A batch then cannot be repeated, so it is a transaction with a
 * checkpoint (checkpoint.h). If the address turns out to be an HTTP proxy, only plain increments work (http_batch.h).
 *
 * A batch is first checked against the node (type_check.h, meter_check.h), unless it has only increments, which the
 * node would refuse by itself. A dry run does only that. A file's meters are also compared as a whole
 * (meter_overlap.h): at the end of a dry run, or else with the rows of each batch.
 *
 * A meter's ids are written with or after its buckets, and not at all if one was refused.
 *
 * Whole budgets have batches of their own (budget_writer.h). A row for a key of an existing budget is refused. */
#ifndef QUIPU_CLI_TRANSFER_LOADER_H
#define QUIPU_CLI_TRANSFER_LOADER_H

#include "cli/options.h"
#include "cli/output.h"
#include "cli/transfer/budget_writer.h"
#include "cli/transfer/http_batch.h"
#include "cli/transfer/meter_check.h"
#include "cli/transfer/meter_overlap.h"
#include "cli/transfer/pipeline.h"
#include "cli/transfer/row.h"

#define LOADER_SMALL_BATCH_ROWS 1000u

struct row_batch {
    struct row *rows;
    size_t count;
    struct buffer names; /* allocated once, because the rows point into it */
};

enum loader_mode {
    LOADER_WRITE,
    LOADER_DRY_RUN,
    LOADER_VALIDATE, /* a dry run that leaves the warnings to the write that follows */
};

struct loader {
    const struct options *options;
    const struct output *out;
    enum loader_mode mode;
    bool sets;
    size_t batch_rows;               /* 0: the default */
    struct file_meters *file_meters; /* collects the meters to compare; NULL: they are not compared */
    const uint64_t *held_line;       /* the first whose row is written after those of later lines; NULL or 0: none */
    uint64_t skipped_lines;
    struct checkpoint checkpoint; /* the caller sets its run */

    struct pipeline node;
    struct http_batches http;
    bool uses_http, failed;
    bool is_offline; /* a dry run without a node; node.failure says why */
    bool has_items;  /* copied from the rows' is_item */
    uint32_t db;
    struct row_batch filling, sent;
    uint64_t acknowledged_line, refused;
    uint64_t tolerated;   /* refused rows that do not stop the loader, so that it can name all of them */
    uint64_t old_buckets; /* of meters, which the node has dropped */
    uint64_t replays;     /* buckets that an earlier merge has added */
    struct meter_check meters;
    struct meter_overlap overlap;
    struct seen refused_meters;
    struct seen own_keys;  /* collections that this import has begun to load */
    uint64_t resumed_rows; /* that an interrupted run has applied */
    uint64_t offered_budgets;
    bool has_meters;
    struct budget_writer budgets;
    struct {
        const struct row *next; /* only compared */
        uint64_t count, first_line, last_line;
        char name[128], reason[OVERLAP_REASON_BYTES];
    } refusal; /* consecutive rows with the same error, not yet reported */
};

#define LOADER_OFFLINE_WARNING "the rows were not checked against the node"

/* False after a message. */
MUST_USE bool loader_open(struct loader *l);
MUST_USE bool loader_add(struct loader *l, const struct row *row);
/* For a row that --skip omits. An earlier run has loaded it, so the other rows of its key may follow. */
void loader_note_skipped(struct loader *l, const struct row *row);
MUST_USE bool loader_add_budget(struct loader *l, const struct whole_budget *budget);
MUST_USE bool loader_flush(struct loader *l); /* waits until all rows are acknowledged */
/* Whether the row can be written through an HTTP proxy. */
bool loader_is_plain(const struct loader *l, const struct row *row);
/* False after a message, if the node is behind an HTTP proxy. */
MUST_USE bool loader_require_resp(const struct loader *l);
/* Sends the remaining rows if `is_complete`, waits for the replies and releases the loader. Returns whether the import
 * is complete; if not, it reports where to resume. */
MUST_USE bool loader_close(struct loader *l, bool is_complete);

#endif
