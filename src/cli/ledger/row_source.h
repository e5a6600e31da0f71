/* SPDX-License-Identifier: Apache-2.0 */
/* row_source: how statements ask for one budget's rows. The first failure stays in `err`, and later reads find no
 * rows. */
#ifndef QUIPU_CLI_LEDGER_ROW_SOURCE_H
#define QUIPU_CLI_LEDGER_ROW_SOURCE_H

#include "cli/ledger/lineage_row.h"
#include "cli/ledger/lineage_table.h"

enum row_set {
    ROWS_CHAINS,   /* without corrections, and without the closed provisional rows that a step has replaced */
    ROWS_FIRST,    /* of those, the first row of each chain */
    ROWS_UNTIMED,  /* of those, all but renewals and expiries */
    ROWS_DELETE,   /* of those, the ones of that type */
    ROWS_UNLISTED, /* of those, the ones of that type, with a change and a seq over 1 */
    ROWS_ALL,
};

/* All conditions apply. A field that is zero sets none, except for the times. */
struct row_filter {
    enum row_set set;
    int64_t from_ms, to_ms; /* the second is exclusive */
    const char *chain;
    int64_t seq_min, seq_max;
    bool is_newest_first;
    int limit;
};

/* Returns whether it wants further rows. It may read from the source itself. */
typedef bool row_visitor(void *context, const struct lineage_row *row);

struct row_source {
    /* Visits rows in the order of time, chain and seq, until the visitor declines or `err` is set. */
    void (*read)(struct row_source *source, const struct row_filter *filter, row_visitor *visit, void *context);
    enum err err; /* ERR_RANGE if a sum has overflowed */
};

void rows_fail(struct row_source *source, enum err err);
void rows_read(struct row_source *source, struct row_filter filter, row_visitor *visit, void *context);
/* The first row that matches, or none. */
struct row_summary rows_read_one(struct row_source *source, struct row_filter filter);
/* The last row before that time, or none. */
struct row_summary rows_latest(struct row_source *source, enum row_set set, int64_t to_ms);
/* The row with this name. If it is missing, the one before it in its chain, or none. It is found soonest if it is the
 * last of its chain up to near_ms. */
struct row_summary rows_find(struct row_source *source, const struct row_name *name, int64_t near_ms);

/* These two leave their failure in the source. */
void rows_add(struct row_source *source, decimal *sum, decimal amount);
MUST_USE void *rows_remember(struct row_source *source, struct lineage_table *table, struct row_digest key);

#endif
