/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/closing.h"

#include "cli/ledger/driver.h"
#include "cli/ledger/ledger_sql.h"
#include "cli/ledger/lineage_copies.h"
#include "cli/ledger/posting.h"
#include "cli/ledger/statement_rows.h"
#include "cli/ledger/store.h"

#define BATCH_ROWS 1000u
#define POSITION "closing_after" /* in the state: the last budget of the previous page */

/* A page of budgets, and whether their rows from $3 to $4 may not count as they are stored. $2 is a day before $3. Each
 * open row of the others follows the row before it, and so does not depend on any other. */
/* clang-format off */
#define IS_IRREGULAR                                                                                                   \
    "CASE WHEN at < $3 THEN lead(at) OVER w >= $3 AND " HAS_DETAIL("book_change")                                      \
    " WHEN type NOT IN ('charge', 'settle') AND " HAS_DETAIL("occurred_at") " THEN true"                               \
    " WHEN parent_chain IS NOT NULL THEN " HAS_DETAIL("merged")                                                        \
    "  OR parent_chain <> coalesce(lag(chain) OVER w, '') OR parent_seq <> lag(seq) OVER w"                            \
    " WHEN seq = 1 THEN lag(seq) OVER w IS NOT NULL"                                                                   \
    " ELSE chain <> coalesce(lag(chain) OVER w, '') OR seq <> lag(seq) OVER w + 1 END"
/* A cheaper test that most budgets pass. */
#define CONTINUES_ONE_CHAIN                                                                                            \
    "(SELECT CASE WHEN min(chain) = max(chain) THEN min(chain) END" OF_BUDGET("") " AND at >= $3) = (SELECT CASE WHEN "\
    HAS_DETAIL("book_change") " THEN '' ELSE chain END" OF_BUDGET("") " AND at < $3" NEWEST_FIRST " LIMIT 1)"          \
    " AND (SELECT " FIRST_ROWS " OR " HAS_DETAIL("occurred_at") OF_BUDGET("") " AND at >= $3" OLDEST_FIRST             \
    " LIMIT 1) IS NOT true"
#define SELECT_IRREGULAR(EVENTS)                                                                                       \
    BUDGETS_AFTER " SELECT budget, db, CASE"                                                                           \
    " WHEN (SELECT 1" OF_BUDGET("") " AND at >= $3 AND at < $4 LIMIT 1) IS NULL THEN false"                            \
    " WHEN (SELECT 1" OF_BUDGET(EVENTS) " AND " UNLISTED_ROWS " AND at >= $2 LIMIT 1) IS NOT NULL THEN true"           \
    " WHEN " CONTINUES_ONE_CHAIN " THEN false"                                                                         \
    " ELSE EXISTS (SELECT 1 FROM (SELECT " IS_IRREGULAR " AS is_irregular" OF_BUDGET("")                               \
    "  AND at >= coalesce((SELECT max(at)" OF_BUDGET("") " AND at < $3), $3)"                                          \
    "  WINDOW w AS (" OLDEST_FIRST ")) AS checked WHERE is_irregular) END"                                             \
    " FROM budgets AS k WHERE db IS NOT NULL ORDER BY budget, db"
/* clang-format on */

struct closing {
    struct database *database;
    int64_t closed_ms, until_ms;
    json_t *irregular;      /* the budgets of a page that need posting */
    json_t *position;       /* the page's last budget */
    json_t *budget;         /* whose rows are being posted */
    json_t *booked, *added; /* rows that are not stored yet */
    bool has_failed;        /* the reason is in database_error */
};

static void require_memory(struct closing *c, bool is_allocated)
{
    if (!is_allocated && !c->has_failed) c->has_failed = !driver_fail(c->database, "%s", err_text(ERR_NOMEM));
}

static json_t *convert_row(const struct closing *c, const struct lineage_row *row)
{
    const struct row_summary *s = &row->summary;
    json_t *detail = lineage_row_booked_detail(row);
    if (detail && json_object_size(detail) == 0) {
        json_decref(detail);
        detail = json_null();
    }
    const bool is_added = row_is_of_chain(s, LINEAGE_CORRECTIONS);
    return json_pack(
        "[O,O,s,I,s,s,s?,o,o,s?,o,o,o,o,n,n]", json_array_get(c->budget, EXPORT_BUDGET),
        json_array_get(c->budget, EXPORT_DB), s->name.chain, (json_int_t)s->name.seq, database_time(s->at_ms).text,
        entry_type_name(s->type), row->id, row->has_amount ? ledger_amount_json(row->amount) : json_null(),
        is_added && row->meters ? json_loads(row->meters, 0, NULL) : json_null(), row->user_name,
        ledger_amount_json(s->change), ledger_amount_json(s->balance), ledger_amount_json(s->purchased), detail);
}

static void flush(struct closing *c)
{
    c->has_failed = c->has_failed || !store_set_details(c->database, c->booked) ||
                    !store_add_rows(c->database, c->added, &(uint64_t){ 0 });
    require_memory(c, json_array_clear(c->booked) == 0 && json_array_clear(c->added) == 0);
}

static bool close_row(void *context, const struct lineage_row *row)
{
    struct closing *c = context;
    const bool is_added = row_is_of_chain(&row->summary, LINEAGE_CORRECTIONS);
    if (row->summary.at_ms >= c->until_ms) return false;
    if (is_added || !lineage_row_is_plain(row))
        require_memory(c, json_array_append_new(is_added ? c->added : c->booked, convert_row(c, row)) == 0);
    if (json_array_size(c->booked) + json_array_size(c->added) == BATCH_ROWS) flush(c);
    return !c->has_failed;
}

/* A budget with a row that cannot be read must not stop the export. Its statements report that row. */
static void close_budget(struct closing *c, json_t *budget)
{
    char db[INT128_TEXT_BYTES];
    struct statement_rows rows;
    c->budget = budget;
    statement_rows_init(&rows, c->database, export_row_text(budget, EXPORT_BUDGET),
                        int128_text(export_row_integer(budget, EXPORT_DB), db));
    posting_run(&rows.source, c->closed_ms, c->until_ms, close_row, c);
    c->has_failed |= rows.source.err == ERR_IO;
    require_memory(c, rows.source.err != ERR_NOMEM);
}

static bool note_budget(void *context, const char *const *columns)
{
    struct closing *c = context;
    int64_t db;
    if (bytes_to_int64(bytes_of_text(columns[1]), &db) != ERR_OK) return true; /* no statement can name it */
    json_decref(c->position);
    c->position = json_pack("[s,I]", columns[0], (json_int_t)db);
    require_memory(c,
                   c->position && (strcmp(columns[2], "1") != 0 || json_array_append(c->irregular, c->position) == 0));
    return !c->has_failed;
}

/* Returns whether another page may follow. */
static bool close_page(struct closing *c)
{
    json_t *after = c->position;
    const struct database_time recent = database_time(c->closed_ms - COPIES_WINDOW_MS);
    const struct database_time closed = database_time(c->closed_ms), until = database_time(c->until_ms);
    const char *const parameters[] = { export_row_text(after, EXPORT_BUDGET), recent.text, closed.text, until.text };
    const char *sql =
        database_kind(c->database) == DATABASE_SQLITE ? SELECT_IRREGULAR(SQLITE_EVENT_ROWS) : SELECT_IRREGULAR("");
    c->position = NULL;
    c->has_failed |=
        !database_query(c->database, &(struct query){ sql, parameters, 4, note_budget, c, .is_long = true });
    for (size_t i = 0; !c->has_failed && i < json_array_size(c->irregular); i++)
        close_budget(c, json_array_get(c->irregular, i));
    flush(c);
    require_memory(c, json_array_clear(c->irregular) == 0);
    const bool has_advanced = c->position && strcmp(export_row_text(c->position, EXPORT_BUDGET), parameters[0]) != 0;
    json_decref(after);
    return has_advanced && !c->has_failed;
}

static bool keep_position(void *context, const char *const *columns)
{
    struct closing *c = context;
    c->position = json_pack("[s]", columns[0]);
    require_memory(c, c->position != NULL);
    return false;
}

/* Rule (2). */
static bool store_progress(const struct closing *c, bool has_ended)
{
    struct database *d = c->database;
    const struct query position = { "INSERT INTO quipu_ledger_state VALUES ('" POSITION "', '', '', $1)",
                                    (const char *[]){ export_row_text(c->position, EXPORT_BUDGET) },
                                    .parameters_count = 1 };
    return database_run(d,
                        "DELETE FROM quipu_ledger_state WHERE name IN ('" POSITION "', '" STATE_CLOSING_UNTIL "')") &&
           state_write_time(d, has_ended ? STATE_CLOSED_UNTIL : STATE_CLOSING_UNTIL, c->until_ms) &&
           (has_ended || database_query(d, &position));
}

/* Closes the next page, or all that remain, and updates *times. */
static bool close_pages(struct database *d, struct ledger_times *times, bool closes_all)
{
    struct closing c = { d,
                         times->closed_ms,
                         times->closing_ms > 0 ? times->closing_ms : times->complete_ms,
                         json_array(),
                         .booked = json_array(),
                         .added = json_array() };
    const struct query position = { "SELECT value FROM quipu_ledger_state WHERE name = '" POSITION "'",
                                    .row = keep_position, .context = &c };
    require_memory(&c, c.irregular && c.booked && c.added);
    bool has_more = !c.has_failed && statement_rows_prefer_indexes(d) && database_query(d, &position);
    c.has_failed |= !has_more;
    for (bool is_first = true; has_more && (is_first || closes_all); is_first = false) has_more = close_page(&c);
    const bool is_ok = !c.has_failed && store_progress(&c, !has_more);
    if (!has_more) times->closed_ms = c.until_ms;
    times->closing_ms = has_more ? c.until_ms : 0;
    json_decref(c.irregular);
    json_decref(c.position);
    json_decref(c.booked);
    json_decref(c.added);
    return is_ok;
}

int64_t closing_final_ms(const struct ledger_times *times)
{
    return times->closed_ms > 0 ? times->closed_ms : times->complete_ms;
}

bool closing_begin_transaction(struct database *d, struct ledger_times *ret_times)
{
    return database_begin(d) && state_read_times(d, ret_times) &&
           (closing_final_ms(ret_times) == ret_times->closed_ms || close_pages(d, ret_times, true));
}

bool closing_take_turn(struct database *d, bool *ret_is_done)
{
    struct ledger_times times;
    const bool is_ok =
        closing_begin_transaction(d, &times) &&
        ((times.closed_ms == times.complete_ms && times.closing_ms == 0) || close_pages(d, &times, false)) &&
        database_commit(d);
    *ret_is_done = is_ok && times.closed_ms == times.complete_ms && times.closing_ms == 0;
    return is_ok;
}

bool closing_reopen(struct database *d, int64_t from_ms)
{
    static const char *const remove_bookings[] = {
        [DATABASE_SQLITE] = "UPDATE quipu_ledger SET detail = json_remove(detail, '$.book_change', '$.book_balance', "
                            "'$.book_mark', '$.book_off_line') WHERE at >= $1 AND " HAS_DETAIL("book_change"),
        [DATABASE_POSTGRESQL] = "UPDATE quipu_ledger SET detail = detail - '{book_change, book_balance, book_mark, "
                                "book_off_line}'::text[] WHERE at >= $1 AND " HAS_DETAIL("book_change"),
    };
    static const char *const redate_late_rows[] = {
        [DATABASE_SQLITE] = "UPDATE quipu_ledger SET at = max(detail ->> 'occurred_at', $1), detail = CASE WHEN "
                            "detail ->> 'occurred_at' < $1 THEN detail ELSE json_remove(detail, '$.occurred_at') END "
                            "WHERE at > $1 AND " HAS_DETAIL("occurred_at"),
        [DATABASE_POSTGRESQL] = "UPDATE quipu_ledger SET at = greatest((detail ->> 'occurred_at')::timestamptz, $1), "
                                "detail = CASE WHEN (detail ->> 'occurred_at')::timestamptz < $1 THEN detail "
                                "ELSE detail - 'occurred_at' END WHERE at > $1 AND " HAS_DETAIL("occurred_at"),
    };
    const char *const statements[] = {
        "DELETE FROM quipu_ledger WHERE at >= $1 AND chain IN ('" LINEAGE_CORRECTIONS "', '" LINEAGE_PROVISIONAL "')",
        remove_bookings[database_kind(d)],
        redate_late_rows[database_kind(d)],
        "UPDATE quipu_ledger_state SET value = $1 WHERE value > $1 AND name IN ('complete_until', '" STATE_CLOSED_UNTIL
        "', '" STATE_CLOSING_UNTIL "')",
    };
    const struct database_time from = database_time(from_ms);
    bool is_ok = true;
    for (size_t i = 0; is_ok && i < sizeof statements / sizeof *statements; i++)
        is_ok = database_query(d, &(struct query){ statements[i], (const char *[]){ from.text }, 1, .is_long = true });
    return is_ok;
}
