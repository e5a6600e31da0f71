/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/store.h"

#include "cli/ledger/driver.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* A statement is a macro that takes the dialect: SQLITE or POSTGRESQL. */
#define IN_BOTH(STATEMENT)                                                                                             \
    {                                                                                                                  \
        [DATABASE_SQLITE] = STATEMENT(SQLITE), [DATABASE_POSTGRESQL] = STATEMENT(POSTGRESQL)                           \
    }

/* The items of the parameter, as `value`, and their positions. */
#define SQLITE_ITEMS "json_each($1)"
#define POSTGRESQL_ITEMS "jsonb_array_elements(CAST($1 AS jsonb)) WITH ORDINALITY AS items (value, number)"
#define SQLITE_POSITION "key"
#define POSTGRESQL_POSITION "number - 1"
#define SQLITE_FIELD(index, type) "(value->>" #index ")"
#define POSTGRESQL_FIELD(index, type) "CAST(value->>" #index " AS " #type ")"
/* Without statistics, SQLite would prefer the primary key, and read all rows of a budget. */
#define SQLITE_PROVISIONAL " INDEXED BY quipu_ledger_provisional "
#define POSTGRESQL_PROVISIONAL " "

#define BUDGET(D) D##_FIELD(0, text)
#define DB(D) D##_FIELD(1, integer)
#define CHAIN(D) D##_FIELD(2, text)
#define SEQ(D) D##_FIELD(3, bigint)
#define AT(D) D##_FIELD(4, timestamptz)
#define OF_BUDGET(D) "budget = " BUDGET(D) " AND db = " DB(D)

/* clang-format off */
#define INSERT_ROWS(D)                                                                                                 \
    "INSERT INTO quipu_ledger (" EXPORT_COLUMNS ", provisional) SELECT "                                               \
    BUDGET(D) ", " DB(D) ", " CHAIN(D) ", " SEQ(D) ", " AT(D) ", " D##_FIELD(5, text) ", " D##_FIELD(6, text) ", "     \
    D##_FIELD(7, numeric) ", " D##_FIELD(8, jsonb) ", " D##_FIELD(9, text) ", " D##_FIELD(10, numeric) ", "            \
    D##_FIELD(11, numeric) ", " D##_FIELD(12, numeric) ", " D##_FIELD(13, jsonb) ", " D##_FIELD(14, text) ", "         \
    D##_FIELD(15, bigint) ", " CHAIN(D) " = '" PROVISIONAL_CHAIN "' "                                                  \
    "FROM " D##_ITEMS " WHERE true ON CONFLICT DO NOTHING"

/* A row supersedes nothing if the provisional rows follow from it, or if it is stored already. PostgreSQL could turn
 * EXISTS into a join that reads the whole table, but runs a scalar subquery as an index lookup. */
#define DELETE_SUPERSEDED(D)                                                                                           \
    "DELETE FROM quipu_ledger" D##_PROVISIONAL "WHERE provisional AND (budget, db) IN ("                               \
    "SELECT " BUDGET(D) ", " DB(D) " FROM " D##_ITEMS " WHERE CASE "                                                   \
    "WHEN (SELECT max(CASE WHEN parent_chain = " CHAIN(D) " AND parent_seq >= " SEQ(D) " THEN 1 ELSE 0 END) "          \
    "      FROM quipu_ledger" D##_PROVISIONAL "WHERE provisional AND " OF_BUDGET(D) ") = 0 "                           \
    "THEN (SELECT 1 FROM quipu_ledger WHERE " OF_BUDGET(D) " AND at = " AT(D) " AND chain = " CHAIN(D)                 \
    "      AND seq = " SEQ(D) ") IS NULL ELSE false END)"

#define DELETE_PROVISIONAL(D)                                                                                          \
    "DELETE FROM quipu_ledger" D##_PROVISIONAL "WHERE provisional AND (budget, db) IN ("                               \
    "SELECT " BUDGET(D) ", " DB(D) " FROM " D##_ITEMS ")"

/* The rows of each item's budget that meet a condition. OFFSET keeps PostgreSQL from planning a join of its own. */
#define GIVEN(D)                                                                                                       \
    "(SELECT " D##_POSITION " AS place, " BUDGET(D) " AS name, " DB(D) " AS number FROM " D##_ITEMS ") given"
#define SQLITE_ROWS(index, condition)                                                                                  \
    "SELECT place, " EXPORT_COLUMNS " FROM " GIVEN(SQLITE) " CROSS JOIN quipu_ledger" index                            \
    "WHERE budget = name AND db = number AND " condition " ORDER BY seq"
#define POSTGRESQL_ROWS(index, condition)                                                                              \
    "SELECT place, " EXPORT_COLUMNS " FROM " GIVEN(POSTGRESQL) ", LATERAL (SELECT * FROM quipu_ledger "                \
    "WHERE budget = name AND db = number AND " condition " OFFSET 0) found ORDER BY seq"

#define SELECT_PROVISIONAL(D) D##_ROWS(D##_PROVISIONAL, "provisional")
#define SELECT_LATEST(D)                                                                                               \
    D##_ROWS(" ", "(at, chain, seq) = (SELECT at, chain, seq FROM quipu_ledger WHERE budget = name AND db = number "   \
                  "AND NOT provisional AND at = (SELECT at FROM quipu_ledger WHERE budget = name AND db = number "     \
                  "AND NOT provisional ORDER BY at DESC LIMIT 1) ORDER BY seq DESC LIMIT 1)")

/* It skips through the primary key, so its time does not depend on the number of rows. */
#define SELECT_BUDGETS                                                                                                 \
    "WITH RECURSIVE names (name, position) AS ("                                                                       \
    "  SELECT (SELECT min(budget) FROM quipu_ledger WHERE budget > $1), 1 UNION ALL"                                   \
    "  SELECT (SELECT min(budget) FROM quipu_ledger WHERE budget > name), position + 1 FROM names"                     \
    "  WHERE name IS NOT NULL AND position < 1000), "                                                                  \
    "budgets (name, number) AS ("                                                                                      \
    "  SELECT name, -1 FROM names WHERE name IS NOT NULL UNION ALL"                                                    \
    "  SELECT name, (SELECT min(db) FROM quipu_ledger WHERE budget = name AND db > number) FROM budgets"               \
    "  WHERE number IS NOT NULL) "                                                                                     \
    "SELECT name, number FROM budgets WHERE number >= 0 ORDER BY name, number"
/* clang-format on */

static const char *const insert_rows[] = IN_BOTH(INSERT_ROWS);
static const char *const delete_superseded[] = IN_BOTH(DELETE_SUPERSEDED);
static const char *const delete_provisional[] = IN_BOTH(DELETE_PROVISIONAL);
static const char *const select_provisional[] = IN_BOTH(SELECT_PROVISIONAL);
static const char *const select_latest[] = IN_BOTH(SELECT_LATEST);

static bool fail_without_memory(struct database *d)
{
    return driver_fail(d, "%s", err_text(ERR_NOMEM));
}

/* Runs the query once for each statement, with the items as the parameter. The list ends with NULL. */
static bool run_with_items(struct database *d, const char *const *const *statements, const json_t *items,
                           struct query query)
{
    if (json_array_size(items) == 0) return true;
    char *text = json_dumps(items, JSON_COMPACT);
    bool is_ok = text || fail_without_memory(d);
    const char *const parameters[] = { text };
    query.parameters = parameters;
    query.parameters_count = 1;
    for (; is_ok && *statements; statements++) {
        query.sql = (*statements)[database_kind(d)];
        is_ok = database_query(d, &query);
    }
    free(text);
    return is_ok;
}

#define STATEMENTS(...) ((const char *const *const[]){ __VA_ARGS__, NULL })

bool store_add_rows(struct database *d, const json_t *rows, uint64_t *ret_added)
{
    *ret_added = 0;
    return run_with_items(d, STATEMENTS(delete_superseded, insert_rows), rows, (struct query){ .changes = ret_added });
}

bool store_replace_provisional(struct database *d, const json_t *budgets, const json_t *rows)
{
    return run_with_items(d, STATEMENTS(delete_provisional), budgets, (struct query){ 0 }) &&
           run_with_items(d, STATEMENTS(insert_rows), rows, (struct query){ 0 });
}

struct collection {
    json_t *array;
    bool has_failed;
};

static json_t *finish_collection(struct database *d, struct collection *c, bool is_queried)
{
    if (is_queried && !c->has_failed) return c->array;
    if (c->has_failed) driver_fail(d, "cannot read a row of quipu_ledger: it is malformed, or memory is short");
    json_decref(c->array);
    return NULL;
}

static bool collect_row(void *context, const char *const *columns)
{
    struct collection *c = context;
    int64_t place;
    REQUIRE(bytes_to_int64(bytes_of_text(columns[0]), &place) == ERR_OK);
    c->has_failed =
        json_array_append_new(json_array_get(c->array, (size_t)place), export_row_from_database(columns + 1)) != 0;
    return !c->has_failed;
}

static json_t *read_rows(struct database *d, const char *const *statement, const json_t *budgets)
{
    struct collection c = { .array = json_array() };
    c.has_failed = !c.array;
    for (size_t i = 0; !c.has_failed && i < json_array_size(budgets); i++)
        c.has_failed = json_array_append_new(c.array, json_array()) != 0;
    const struct query query = { .row = collect_row, .context = &c };
    return finish_collection(d, &c, !c.has_failed && run_with_items(d, STATEMENTS(statement), budgets, query));
}

json_t *store_read_latest(struct database *d, const json_t *budgets)
{
    return read_rows(d, select_latest, budgets);
}

json_t *store_read_provisional(struct database *d, const json_t *budgets)
{
    return read_rows(d, select_provisional, budgets);
}

static bool note_row(void *context, const char *const *columns)
{
    (void)columns;
    return *(bool *)context = true;
}

bool store_has_row(struct database *d, const json_t *budget, const char *chain, int64_t seq, bool *ret_has)
{
    char db_text[24], seq_text[24];
    snprintf(db_text, sizeof db_text, "%" PRId64, export_row_integer(budget, EXPORT_DB));
    snprintf(seq_text, sizeof seq_text, "%" PRId64, seq);
    const char *const parameters[] = { export_row_text(budget, EXPORT_BUDGET), db_text, chain, seq_text };
    *ret_has = false;
    return database_query(d, &(struct query){ "SELECT 1 FROM quipu_ledger WHERE budget = $1 AND db = $2 AND "
                                              "chain = $3 AND seq = $4 ORDER BY at DESC LIMIT 1",
                                              parameters, 4, .row = note_row, .context = ret_has });
}

static bool collect_budget(void *context, const char *const *columns)
{
    struct collection *c = context;
    int64_t db;
    c->has_failed = bytes_to_int64(bytes_of_text(columns[1]), &db) != ERR_OK ||
                    json_array_append_new(c->array, json_pack("[s,I]", columns[0], (json_int_t)db)) != 0;
    return !c->has_failed;
}

json_t *store_list_budgets(struct database *d, const char *after)
{
    struct collection c = { .array = json_array() };
    c.has_failed = !c.array;
    const struct query query = { SELECT_BUDGETS, &after, 1, .row = collect_budget, .context = &c };
    return finish_collection(d, &c, !c.has_failed && database_query(d, &query));
}
