/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/statement_rows.h"

#include "cli/ledger/ledger_sql.h"
#include "os/text.h"

#include <stdio.h>

#define PARAMETERS_MAX 10
#define PAGE_ROWS_FIRST 4 /* many visitors want only a few */
#define PAGE_ROWS_MAX 2048
#define PAGE_BYTES_MAX (16u << 20)

struct selection_sql {
    struct buffer text;
    const char *parameters[PARAMETERS_MAX];
    int count;
};

/* The rows are visited after their query has ended, so that a visitor can use the database. */
struct page {
    struct buffer columns; /* each is a byte that says whether it has a value, and that value with a NUL */
    int count, limit;
    struct row_summary last; /* of the visited rows, or none */
};

static void add_condition(struct selection_sql *sql, const char *before, const char *value)
{
    REQUIRE(sql->count < PARAMETERS_MAX);
    sql->parameters[sql->count++] = value;
    buffer_printf(&sql->text, "%s$%d", before, sql->count);
}

static void begin_select(struct selection_sql *sql, enum row_set set, bool is_sqlite)
{
    static const struct {
        const char *index, *condition;
    } sets[] = {
        [ROWS_CHAINS] = { "", CHAIN_ROWS },
        [ROWS_FIRST] = { SQLITE_FIRST_ROWS, FIRST_ROWS " AND " CHAIN_ROWS },
        [ROWS_UNTIMED] = { "", "type NOT IN ('renewal', 'expiry') AND " CHAIN_ROWS },
        [ROWS_DELETE] = { SQLITE_EVENT_ROWS, EVENT_ROWS " AND type = 'delete' AND " CHAIN_ROWS },
        [ROWS_UNLISTED] = { SQLITE_EVENT_ROWS, UNLISTED_ROWS " AND " CHAIN_ROWS },
        [ROWS_ALL] = { "", "true" },
    };
    buffer_printf(&sql->text, "SELECT " LINEAGE_COLUMNS " FROM quipu_ledger%s WHERE %s",
                  is_sqlite ? sets[set].index : "", sets[set].condition);
}

static bool keep_row(void *context, const char *const *columns)
{
    struct page *page = context;
    for (int i = 0; i < LINEAGE_COLUMNS_COUNT; i++) {
        buffer_u8(&page->columns, columns[i] != NULL);
        if (columns[i]) buffer_bytes(&page->columns, bytes_of(columns[i], strlen(columns[i]) + 1));
    }
    page->count++;
    if (page->columns.len > PAGE_BYTES_MAX) page->limit = page->count;
    return page->count < page->limit;
}

static enum err read_page(const struct statement_rows *rows, const struct row_filter *filter, struct page *page)
{
    const struct row_summary *last = page->last.name.seq > 0 ? &page->last : NULL;
    const struct database_time from = database_time(last && !filter->is_newest_first ? last->at_ms : filter->from_ms);
    const struct database_time to = database_time(last && filter->is_newest_first ? last->at_ms + 1 : filter->to_ms);
    const struct database_time last_time = database_time(page->last.at_ms);
    char seq_min[INT128_TEXT_BYTES], seq_max[INT128_TEXT_BYTES], last_seq[INT128_TEXT_BYTES];
    struct selection_sql sql = { 0 };
    begin_select(&sql, filter->set, database_kind(rows->database) == DATABASE_SQLITE);
    add_condition(&sql, " AND budget = ", rows->budget);
    add_condition(&sql, " AND db = ", rows->db);
    add_condition(&sql, " AND at >= ", from.text);
    add_condition(&sql, " AND at < ", to.text);
    if (filter->chain) add_condition(&sql, " AND chain = ", filter->chain);
    if (filter->seq_min > 0) add_condition(&sql, " AND seq >= ", int128_text(filter->seq_min, seq_min));
    if (filter->seq_max > 0) add_condition(&sql, " AND seq <= ", int128_text(filter->seq_max, seq_max));
    if (last) {
        add_condition(&sql, filter->is_newest_first ? " AND (at, chain, seq) < (" : " AND (at, chain, seq) > (",
                      last_time.text);
        add_condition(&sql, ", ", last->name.chain);
        add_condition(&sql, ", ", int128_text(last->name.seq, last_seq));
        buffer_u8(&sql.text, ')');
    }
    buffer_printf(&sql.text, "%s LIMIT %d", filter->is_newest_first ? NEWEST_FIRST : OLDEST_FIRST, page->limit);
    buffer_u8(&sql.text, '\0');
    buffer_clear(&page->columns);
    page->count = 0;
    const struct query query = {
        (const char *)sql.text.ptr, sql.parameters, sql.count, keep_row, page, .is_long = true
    };
    enum err err = buffer_end(&sql.text);
    if (err == ERR_OK) err = database_query(rows->database, &query) ? buffer_end(&page->columns) : ERR_IO;
    buffer_release(&sql.text);
    return err;
}

/* Returns whether the visitor wants further rows. */
static bool visit_page(struct statement_rows *rows, struct page *page, row_visitor *visit, void *context)
{
    bool wants_rows = true;
    for (size_t at = 0; wants_rows && rows->source.err == ERR_OK && at < page->columns.len;) {
        const char *columns[LINEAGE_COLUMNS_COUNT];
        struct lineage_row row;
        for (int i = 0; i < LINEAGE_COLUMNS_COUNT; i++) {
            columns[i] = page->columns.ptr[at++] ? (const char *)page->columns.ptr + at : NULL;
            if (columns[i]) at += strlen(columns[i]) + 1;
        }
        const char *invalid = lineage_row_parse(columns, &row);
        if (invalid) {
            statement_rows_refuse(rows, columns[0], columns[1], invalid);
            return false;
        }
        page->last = row.summary;
        wants_rows = visit(context, &row);
        lineage_row_release(&row);
    }
    return wants_rows && rows->source.err == ERR_OK;
}

static void read_rows(struct row_source *source, const struct row_filter *filter, row_visitor *visit, void *context)
{
    struct statement_rows *rows = (struct statement_rows *)source;
    struct page page = { .limit = filter->limit > 0 ? filter->limit : PAGE_ROWS_FIRST };
    for (;; page.limit = (int)lesser((uint64_t)page.limit * 8, PAGE_ROWS_MAX)) {
        rows_fail(source, read_page(rows, filter, &page));
        if (!visit_page(rows, &page, visit, context) || page.count < page.limit || filter->limit > 0) break;
    }
    buffer_release(&page.columns);
}

void statement_rows_init(struct statement_rows *rows, struct database *d, const char *budget, const char *db)
{
    *rows = (struct statement_rows){ { .read = read_rows }, d, budget, .db = db };
}

void statement_rows_refuse(struct statement_rows *rows, const char *chain, const char *seq, const char *column)
{
    if (rows->source.err != ERR_OK) return;
    snprintf(rows->invalid, sizeof rows->invalid, "the row with chain %s and seq %s has an invalid %s",
             text_brief(chain ? chain : "").text, text_brief(seq ? seq : "").text, column);
    rows_fail(&rows->source, ERR_CORRUPT);
}

/* Every query follows an index. PostgreSQL's statistics cannot tell that one budget has millions of rows, so it might
 * sort them all to find the last. */
bool statement_rows_prefer_indexes(struct database *d)
{
    return database_kind(d) == DATABASE_SQLITE ||
           database_run(d, "SELECT set_config(name, 'off', true) FROM unnest(ARRAY['jit', 'enable_sort', "
                           "'enable_seqscan', 'enable_bitmapscan']) AS name");
}

bool statement_rows_report(const struct statement_rows *rows, const struct output *out)
{
    const enum err err = rows->source.err;
    const char *name = database_name(rows->database);
    const struct brief budget = text_brief(rows->budget);
    if (err == ERR_IO) return output_error(out, "%s", database_error(rows->database));
    if (err == ERR_NOT_FOUND)
        return output_error(out,
                            "%s has no rows of the budget \"%s\" in db %s; quipu ledger balances lists its budgets",
                            name, budget.text, rows->db);
    const char *reason = rows->invalid[0] ? rows->invalid : err == ERR_RANGE ? "a sum is too large" : err_text(err);
    return output_error(out, "%s: budget \"%s\" in db %s: %s", name, budget.text, rows->db, reason);
}
