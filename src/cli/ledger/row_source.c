/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/row_source.h"

#define SUM_MAX ((decimal)1 << 125) /* a few such sums can still be added */

void rows_fail(struct row_source *source, enum err err)
{
    if (source->err == ERR_OK) source->err = err;
}

void rows_read(struct row_source *source, struct row_filter filter, row_visitor *visit, void *context)
{
    if (source->err == ERR_OK && filter.from_ms < filter.to_ms) source->read(source, &filter, visit, context);
}

static bool keep_summary(void *context, const struct lineage_row *row)
{
    *(struct row_summary *)context = row->summary;
    return false;
}

struct row_summary rows_read_one(struct row_source *source, struct row_filter filter)
{
    struct row_summary found = { 0 };
    filter.limit = 1;
    rows_read(source, filter, keep_summary, &found);
    return found;
}

struct row_summary rows_latest(struct row_source *source, enum row_set set, int64_t to_ms)
{
    return rows_read_one(source, (struct row_filter){ set, .to_ms = to_ms, .is_newest_first = true });
}

struct row_summary rows_find(struct row_source *source, const struct row_name *name, int64_t near_ms)
{
    if (name->seq == 0) return (struct row_summary){ 0 };
    struct row_filter filter = {
        .chain = name->chain, .seq_max = name->seq, .to_ms = near_ms + 1, .is_newest_first = true
    };
    struct row_summary row = rows_read_one(source, filter);
    if (row.name.seq == name->seq) return row;
    row = rows_read_one(source, (struct row_filter){ .chain = name->chain,
                                                     .seq_min = name->seq,
                                                     .seq_max = name->seq,
                                                     .from_ms = near_ms + 1,
                                                     .to_ms = LINEAGE_END_MS });
    filter.to_ms = LINEAGE_END_MS;
    return row.name.seq > 0 ? row : rows_read_one(source, filter);
}

void rows_add(struct row_source *source, decimal *sum, decimal amount)
{
    if (*sum + amount > SUM_MAX || *sum + amount < -SUM_MAX)
        rows_fail(source, ERR_RANGE);
    else
        *sum += amount;
}

void *rows_remember(struct row_source *source, struct lineage_table *table, struct row_digest key)
{
    void *value = lineage_table_add(table, key);
    if (!value) rows_fail(source, ERR_NOMEM);
    return value;
}
