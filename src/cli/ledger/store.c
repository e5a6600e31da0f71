/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/store.h"

#include "cli/ledger/driver.h"
#include "cli/ledger/ledger_sql.h"

#include <inttypes.h>
#include <stdio.h>

/* clang-format off */

/* --- PostgreSQL. A statement gets all items as one JSON array, which saves a round trip for each. The planner could
 * turn EXISTS or a plain join into a scan of the whole table, so lookups are scalar subqueries, or have OFFSET. --- */

#define ITEMS "jsonb_array_elements($1::jsonb) WITH ORDINALITY AS items (item, number)"
#define GIVEN_BUDGETS                                                                                                  \
    "(SELECT number - 1 AS place, item->>0 AS name, (item->>1)::integer AS number, item FROM " ITEMS ") given"
#define FOR_EACH_BUDGET(lookup)                                                                                        \
    "SELECT place, " EXPORT_COLUMNS " FROM " GIVEN_BUDGETS ", LATERAL (" lookup " OFFSET 0) found ORDER BY seq"

#define GIVEN_ROWS                                                                                                     \
    "WITH given (" EXPORT_COLUMNS ") AS (SELECT item->>0, (item->>1)::integer, item->>2, (item->>3)::bigint, "         \
    "  (item->>4)::timestamptz, item->>5, item->>6, (item->>7)::numeric, nullif(item->8, 'null'), item->>9, "          \
    "  (item->>10)::numeric, (item->>11)::numeric, (item->>12)::numeric, nullif(item->13, 'null'), item->>14, "        \
    "  (item->>15)::bigint FROM " ITEMS ") "
#define IS_GIVEN " given g WHERE (l.budget, l.db, l.at, l.chain, l.seq) = (g.budget, g.db, g.at, g.chain, g.seq)"
#define OF_GIVEN " given g WHERE l.provisional AND l.budget = g.budget AND l.db = g.db"

/* --- SQLite. A statement runs once for each item, with its values as $1 to $16 and its place as $17. Without
 * statistics, SQLite would prefer the primary key to the partial index, and read all rows of a budget. --- */

#define SQLITE_PROVISIONAL " INDEXED BY quipu_ledger_provisional"
#define HAS_KEY " WHERE (budget, db, at, chain, seq) = ($1, $2, $5, $3, $4)"

/* --- Both --- */

#define INSERT_ROWS "INSERT INTO quipu_ledger (" EXPORT_COLUMNS ", provisional) "
#define STEP_ROWS(name, number)                                                                                        \
    " FROM quipu_ledger WHERE budget = " name " AND db = " number                                                      \
    " AND chain NOT IN ('" LINEAGE_PROVISIONAL "', '" LINEAGE_CORRECTIONS "')"
#define FROM_LATEST(name, number)                                                                                      \
    STEP_ROWS(name, number) " AND at = (SELECT at" STEP_ROWS(name, number) " ORDER BY at DESC LIMIT 1)"                \
    " ORDER BY seq DESC LIMIT 1"
#define PROVISIONAL_OF(name, number) " WHERE provisional AND budget = " name " AND db = " number
#define PROVISIONAL_ENDS(index, name, number, seq)                                                                     \
    " FROM quipu_ledger" index PROVISIONAL_OF(name, number) " AND (seq <= " seq                                        \
    " OR seq = (SELECT min(seq) FROM quipu_ledger" index PROVISIONAL_OF(name, number) ")"                              \
    " OR seq = (SELECT max(seq) FROM quipu_ledger" index PROVISIONAL_OF(name, number) "))"
#define SAME_TIME(name, number, own_chain, own_seq, time)                                                              \
    " FROM quipu_ledger WHERE budget = " name " AND db = " number " AND at = " time " AND (chain, seq) >= ("           \
    own_chain ", " own_seq ") AND (chain <> " own_chain " OR seq = " own_seq ")"                                       \
    " AND chain <> '" LINEAGE_PROVISIONAL "' ORDER BY chain, seq LIMIT 1"
#define SAME_EVENT(name, number, chain, seq, at)                                                                       \
    " WHERE " EVENT_ROWS " AND budget = " name " AND db = " number " AND at <= " at " AND chain = " chain              \
    " AND seq <= " seq " ORDER BY at DESC, seq DESC LIMIT 1"
/* clang-format on */

struct statement {
    const char *postgresql, *sqlite;
};

static const struct statement add_rows = {
    GIVEN_ROWS INSERT_ROWS "SELECT *, chain = '" PROVISIONAL_CHAIN "' FROM given ON CONFLICT DO NOTHING", INSERT_ROWS
    "VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $3 = '" PROVISIONAL_CHAIN
    "') ON CONFLICT DO NOTHING"
};
static const struct statement delete_rows = { GIVEN_ROWS "DELETE FROM quipu_ledger l USING" IS_GIVEN,
                                              "DELETE FROM quipu_ledger" HAS_KEY };
static const struct statement set_details = { GIVEN_ROWS "UPDATE quipu_ledger l SET detail = g.detail FROM" IS_GIVEN,
                                              "UPDATE quipu_ledger SET detail = $14" HAS_KEY };
static const struct statement unmark_rows = { GIVEN_ROWS "UPDATE quipu_ledger l SET provisional = false FROM" IS_GIVEN,
                                              "UPDATE quipu_ledger SET provisional = false" HAS_KEY };
static const struct statement select_provisional = {
    FOR_EACH_BUDGET("SELECT *" PROVISIONAL_ENDS("", "name", "number", "(item->>3)::bigint")),
    "SELECT $17, " EXPORT_COLUMNS PROVISIONAL_ENDS(SQLITE_PROVISIONAL, "$1", "$2", "$4") " ORDER BY seq"
};
/* The items of these have a time, or the name of a chain. */
static const struct statement unmark_provisional = {
    GIVEN_ROWS "UPDATE quipu_ledger l SET provisional = false FROM" OF_GIVEN " AND l.at < g.at",
    "UPDATE quipu_ledger" SQLITE_PROVISIONAL " SET provisional = false" PROVISIONAL_OF("$1", "$2") " AND at < $5"
};
static const struct statement delete_provisional = { GIVEN_ROWS "DELETE FROM quipu_ledger l USING" OF_GIVEN,
                                                     "DELETE FROM quipu_ledger" SQLITE_PROVISIONAL PROVISIONAL_OF(
                                                         "$1", "$2") };
static const struct statement rename_provisional = {
    GIVEN_ROWS "UPDATE quipu_ledger l SET provisional = false, chain = g.chain FROM" OF_GIVEN,
    "UPDATE quipu_ledger" SQLITE_PROVISIONAL " SET provisional = false, chain = $3" PROVISIONAL_OF("$1", "$2")
};
static const struct statement select_latest = { FOR_EACH_BUDGET("SELECT *" FROM_LATEST("name", "number")),
                                                "SELECT $17, " EXPORT_COLUMNS FROM_LATEST("$1", "$2") };
static const struct statement select_same = { FOR_EACH_BUDGET("SELECT *" SAME_TIME("name", "number", "item->>2",
                                                                                   "(item->>3)::bigint",
                                                                                   "(item->>4)::timestamptz")),
                                              "SELECT $17, " EXPORT_COLUMNS SAME_TIME("$1", "$2", "$3", "$4", "$5") };
static const struct statement select_same_event = {
    FOR_EACH_BUDGET("SELECT * FROM quipu_ledger" SAME_EVENT("name", "number", "item->>2", "(item->>3)::bigint",
                                                            "(item->>4)::timestamptz")),
    "SELECT $17, " EXPORT_COLUMNS " FROM quipu_ledger" SQLITE_EVENT_ROWS SAME_EVENT("$1", "$2", "$3", "$4", "$5")
};

static bool fail_without_memory(struct database *d)
{
    return driver_fail(d, "%s", err_text(ERR_NOMEM));
}

static bool run_with_array(struct database *d, const char *sql, const json_t *items, struct query query,
                           struct buffer *text)
{
    for (size_t i = 0; i < json_array_size(items); i++) {
        buffer_u8(text, i == 0 ? '[' : ',');
        export_row_write(json_array_get(items, i), text);
    }
    buffer_bytes(text, bytes_of("]", sizeof "]"));
    query.sql = sql;
    query.parameters = (const char *[]){ (const char *)text->ptr };
    query.parameters_count = 1;
    return text->failed ? fail_without_memory(d) : database_query(d, &query);
}

static bool run_with_item(struct database *d, const char *sql, const json_t *item, size_t place, struct query query,
                          struct buffer *text)
{
    const char *parameters[EXPORT_COLUMNS_COUNT + 1];
    char place_text[INT128_TEXT_BYTES];
    size_t starts[EXPORT_COLUMNS_COUNT];
    buffer_clear(text);
    for (size_t i = 0; i < EXPORT_COLUMNS_COUNT; i++) {
        const json_t *value = json_array_get(item, i);
        parameters[i] = json_string_value(value);
        starts[i] = !value || parameters[i] || json_is_null(value) ? SIZE_MAX : text->len;
        if (starts[i] == SIZE_MAX) continue;
        export_row_write_column(value, text);
        buffer_u8(text, '\0');
    }
    if (text->failed) return fail_without_memory(d);
    for (size_t i = 0; i < EXPORT_COLUMNS_COUNT; i++) {
        if (starts[i] != SIZE_MAX) parameters[i] = (const char *)text->ptr + starts[i];
    }
    parameters[EXPORT_COLUMNS_COUNT] = int128_text(place, place_text);
    query.sql = sql;
    query.parameters = parameters;
    query.parameters_count = EXPORT_COLUMNS_COUNT + 1;
    return database_query(d, &query);
}

static bool run_with_items(struct database *d, const struct statement *statement, const json_t *items,
                           struct query query)
{
    struct buffer text = { 0 };
    bool is_ok = true;
    if (database_kind(d) == DATABASE_POSTGRESQL) {
        is_ok = json_array_size(items) == 0 || run_with_array(d, statement->postgresql, items, query, &text);
    } else {
        for (size_t i = 0; is_ok && i < json_array_size(items); i++)
            is_ok = run_with_item(d, statement->sqlite, json_array_get(items, i), i, query, &text);
    }
    buffer_release(&text);
    return is_ok;
}

bool store_add_rows(struct database *d, const json_t *rows, uint64_t *ret_added)
{
    *ret_added = 0;
    return run_with_items(d, &add_rows, rows, (struct query){ .changes = ret_added });
}

bool store_delete_rows(struct database *d, const json_t *rows)
{
    return run_with_items(d, &delete_rows, rows, (struct query){ 0 });
}

bool store_set_details(struct database *d, const json_t *rows)
{
    return run_with_items(d, &set_details, rows, (struct query){ 0 });
}

bool store_unmark_rows(struct database *d, const json_t *rows)
{
    return run_with_items(d, &unmark_rows, rows, (struct query){ 0 });
}

bool store_end_provisional(struct database *d, const json_t *budgets, int64_t complete_ms)
{
    const struct database_time complete = database_time(complete_ms);
    json_t *items = json_array();
    bool is_ok = true;
    for (size_t i = 0; is_ok && i < json_array_size(budgets); i++) {
        const json_t *budget = json_array_get(budgets, i);
        is_ok = json_array_append_new(items, json_pack("[O,O,n,n,s]", json_array_get(budget, EXPORT_BUDGET),
                                                       json_array_get(budget, EXPORT_DB), complete.text)) == 0 ||
                fail_without_memory(d);
    }
    is_ok = is_ok && run_with_items(d, &unmark_provisional, items, (struct query){ 0 }) &&
            run_with_items(d, &delete_provisional, items, (struct query){ 0 });
    json_decref(items);
    return is_ok;
}

bool store_keep_earlier_ledger(struct database *d, json_t *provisional, int64_t since_ms)
{
    const json_t *first = json_array_get(provisional, 0);
    char chain[LINEAGE_CHAIN_BYTES];
    if (!first || export_row_ms(first) >= since_ms) return true;
    snprintf(chain, sizeof chain, PROVISIONAL_CHAIN "%" PRIx64, export_row_ms(first)); /* it sorts as before */
    json_t *items =
        json_pack("[[O,O,s]]", json_array_get(first, EXPORT_BUDGET), json_array_get(first, EXPORT_DB), chain);
    const bool is_ok =
        items ? run_with_items(d, &rename_provisional, items, (struct query){ 0 }) : fail_without_memory(d);
    json_decref(items);
    return is_ok && json_array_clear(provisional) == 0;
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
    c->has_failed |=
        json_array_append_new(json_array_get(c->array, (size_t)place), export_row_from_database(columns + 1)) != 0;
    return !c->has_failed;
}

static json_t *read_rows(struct database *d, const struct statement *statement, const json_t *budgets)
{
    struct collection c = { .array = json_array() };
    c.has_failed = !c.array;
    for (size_t i = 0; !c.has_failed && i < json_array_size(budgets); i++)
        c.has_failed = json_array_append_new(c.array, json_array()) != 0;
    const struct query query = { .row = collect_row, .context = &c };
    return finish_collection(d, &c, !c.has_failed && run_with_items(d, statement, budgets, query));
}

json_t *store_read_latest(struct database *d, const json_t *budgets)
{
    return read_rows(d, &select_latest, budgets);
}

json_t *store_read_provisional(struct database *d, const json_t *budgets)
{
    return read_rows(d, &select_provisional, budgets);
}

json_t *store_read_same(struct database *d, const json_t *rows)
{
    return read_rows(d, &select_same, rows);
}

json_t *store_read_same_event(struct database *d, const json_t *rows)
{
    return read_rows(d, &select_same_event, rows);
}

static bool collect_seq(void *context, const char *const *columns)
{
    struct collection *c = context;
    int64_t seq;
    c->has_failed = bytes_to_int64(bytes_of_text(columns[0]), &seq) != ERR_OK ||
                    json_array_append_new(c->array, json_integer(seq)) != 0;
    return !c->has_failed;
}

json_t *store_read_late_seqs(struct database *d, const json_t *row)
{
    char db[INT128_TEXT_BYTES], seq[INT128_TEXT_BYTES];
    const char *const parameters[] = { export_row_text(row, EXPORT_BUDGET),
                                       int128_text(export_row_integer(row, EXPORT_DB), db),
                                       export_row_text(row, EXPORT_AT), export_row_text(row, EXPORT_CHAIN),
                                       int128_text(export_row_integer(row, EXPORT_SEQ), seq) };
    struct collection c = { .array = json_array() };
    c.has_failed = !c.array;
    const struct query query = {
        "SELECT seq FROM quipu_ledger WHERE budget = $1 AND db = $2 AND at > $3 AND chain = $4 "
        "AND seq >= $5 AND " HAS_DETAIL("occurred_at"),
        parameters,
        5,
        collect_seq,
        &c,
        .is_long = true
    };
    return finish_collection(d, &c, !c.has_failed && database_query(d, &query));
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
                                              parameters, 4, .row = database_note_row, .context = ret_has });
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
    const struct query query = { BUDGETS_AFTER
                                 " SELECT budget, db FROM budgets WHERE db IS NOT NULL ORDER BY budget, db",
                                 &after, 1, .row = collect_budget, .context = &c };
    return finish_collection(d, &c, !c.has_failed && database_query(d, &query));
}
