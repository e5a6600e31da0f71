/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/statement_rows.h"

#include "os/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define PARAMETERS_MAX 8

struct selection_sql {
    struct buffer text;
    const char *parameters[PARAMETERS_MAX];
    int count;
};

struct delivery {
    struct statement_rows *rows;
    row_visitor *visit;
    void *context;
};

static void add_condition(struct selection_sql *sql, const char *before, const char *value, const char *after)
{
    REQUIRE(sql->count < PARAMETERS_MAX);
    sql->parameters[sql->count++] = value;
    buffer_printf(&sql->text, " AND %s$%d%s", before, sql->count, after);
}

static void begin_select(struct selection_sql *sql, enum row_set set, bool is_sqlite)
{
    static const struct {
        const char *index, *condition;
    } sets[] = {
        [ROWS_ALL] = { "", "true" },
        [ROWS_FIRST] = { SQLITE_FIRST_ROWS, FIRST_ROWS },
        [ROWS_UNTIMED] = { "", "type NOT IN ('renewal', 'expiry')" },
        [ROWS_DELETE] = { SQLITE_EVENT_ROWS, EVENT_ROWS " AND type = 'delete'" },
        [ROWS_UNLISTED] = { SQLITE_EVENT_ROWS, UNLISTED_ROWS },
    };
    buffer_printf(&sql->text, "SELECT " LINEAGE_COLUMNS " FROM quipu_ledger%s WHERE %s",
                  is_sqlite ? sets[set].index : "", sets[set].condition);
}

static bool deliver_row(void *context, const char *const *columns)
{
    const struct delivery *delivery = context;
    struct lineage_row row;
    const char *column = lineage_row_parse(columns, &row);
    if (column) {
        snprintf(delivery->rows->invalid, sizeof delivery->rows->invalid,
                 "the row with chain %s and seq %s has an invalid %s", text_brief(columns[0] ? columns[0] : "").text,
                 text_brief(columns[1] ? columns[1] : "").text, column);
        return false;
    }
    delivery->visit(delivery->context, &row);
    lineage_row_release(&row);
    return true;
}

static enum err read_rows(struct row_source *source, const struct row_filter *filter, row_visitor *visit, void *context)
{
    struct statement_rows *rows = (struct statement_rows *)source;
    const bool is_sqlite = database_kind(rows->database) == DATABASE_SQLITE;
    const struct database_time from = database_time(filter->from_ms), to = database_time(filter->to_ms);
    char seq_min[INT128_TEXT_BYTES], seq_max[INT128_TEXT_BYTES];
    char *ids = filter->ids ? json_dumps(filter->ids, JSON_COMPACT) : NULL; /* without them, it only reads more */
    struct selection_sql sql = { 0 };
    begin_select(&sql, filter->set, is_sqlite);
    add_condition(&sql, "budget = ", rows->budget, "");
    add_condition(&sql, "db = ", rows->db, "");
    add_condition(&sql, "at >= ", from.text, "");
    add_condition(&sql, "at < ", to.text, "");
    if (filter->chain) add_condition(&sql, "chain = ", filter->chain, "");
    if (filter->seq_min > 0) add_condition(&sql, "seq >= ", int128_text(filter->seq_min, seq_min), "");
    if (filter->seq_max > 0) add_condition(&sql, "seq <= ", int128_text(filter->seq_max, seq_max), "");
    if (ids && is_sqlite) add_condition(&sql, "id IN (SELECT value FROM json_each(", ids, "))");
    /* IS TRUE makes PostgreSQL hash the ids, where a join could compare every row with each. */
    if (ids && !is_sqlite) add_condition(&sql, "(id IN (SELECT json_array_elements_text(", ids, "))) IS TRUE");
    buffer_text(&sql.text, filter->is_newest_first ? NEWEST_FIRST : OLDEST_FIRST);
    if (filter->limit > 0) buffer_printf(&sql.text, " LIMIT %d", filter->limit);
    buffer_u8(&sql.text, '\0');
    struct delivery delivery = { rows, visit, context };
    const struct query query = { (const char *)sql.text.ptr, sql.parameters, sql.count, deliver_row,
                                 .context = &delivery };
    enum err err = buffer_end(&sql.text);
    if (err == ERR_OK && !database_query(rows->database, &query)) err = ERR_IO;
    buffer_release(&sql.text);
    free(ids);
    return err == ERR_OK && rows->invalid[0] ? ERR_CORRUPT : err;
}

void statement_rows_init(struct statement_rows *rows, struct database *d, const char *budget, const char *db)
{
    *rows = (struct statement_rows){ { read_rows }, d, budget, .db = db };
}

bool statement_rows_report(const struct statement_rows *rows, const struct output *out, enum err err)
{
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
