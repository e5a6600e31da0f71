/* SPDX-License-Identifier: Apache-2.0 */
/* balances: prints every budget's balance at one time. One query finds a page of budgets, and for each the last row
 * before that time. That row has the answer, unless it counts otherwise than it is stored, open rows may need a
 * correction, or the balance may be uncertain. Such budgets take the same path as a statement. */
#include "cli/ledger/actions.h"

#include "base/alloc.h"
#include "cli/ledger/breaks.h"
#include "cli/ledger/ledger_sql.h"
#include "cli/ledger/lineage_copies.h"
#include "cli/ledger/statement_rows.h"
#include "cli/ledger/topups_left.h"

#include <inttypes.h>

#define CHECKED_MS (31 * INT64_C(86400000)) /* --check looks for breaks this far back */

/* The parts of the query. $2 is the time, $3 is closed_until, and $4 a day before that. */
/* clang-format off */
#define LAST_ROW(EXPIRING)                                                                                             \
    "(SELECT CASE WHEN chain = '" LINEAGE_CORRECTIONS "' OR " HAS_DETAIL("book_change") " THEN '?' ELSE type END"      \
    " || ' ' || balance || ' ' || purchased || ' ' || coalesce(" EXPIRING ", '')"                                      \
    OF_BUDGET("") " AND at < $2" NEWEST_FIRST " LIMIT 1)"
#define HAS_UNLISTED(EVENTS, FROM)                                                                                     \
    "(SELECT 1" OF_BUDGET(EVENTS) " AND " UNLISTED_ROWS " AND at >= " FROM " LIMIT 1) IS NOT NULL"
#define MAY_BE_UNCERTAIN(EVENTS)                                                                                       \
    "CASE WHEN " HAS_UNLISTED(EVENTS, "$2") " THEN (SELECT type IN ('unlisted', 'correction') OR at >= $3 OR "         \
    HAS_DETAIL("book_change") OF_BUDGET("") " AND at >= $2" OLDEST_FIRST " LIMIT 1) ELSE false END"
/* An open chain merges rows, or does not begin at the row before it. */
#define HAS_OPEN_FORK(FIRSTS)                                                                                          \
    "(SELECT 1" OF_BUDGET(" AS f" FIRSTS) " AND " FIRST_ROWS " AND at >= $3 AND (" HAS_DETAIL("merged")                \
    " OR coalesce(parent_chain || ':' || parent_seq, '') <> coalesce((SELECT chain || ':' || seq" OF_BUDGET("")        \
    " AND at <= f.at AND (at, chain, seq) < (f.at, f.chain, f.seq)" NEWEST_FIRST " LIMIT 1), '')) LIMIT 1) IS NOT NULL"
#define PAGE_QUERY(EXPIRING, IS_IRREGULAR)                                                                             \
    BUDGETS_AFTER " SELECT budget, db, " LAST_ROW(EXPIRING) ", " IS_IRREGULAR                                          \
    " FROM budgets AS k WHERE db IS NOT NULL ORDER BY budget, db"
#define PAGE_QUERIES(EXPIRING, FIRSTS, EVENTS)                                                                         \
    { [AT_CLOSED] = PAGE_QUERY(EXPIRING, MAY_BE_UNCERTAIN(EVENTS)),                                                    \
      [AT_END] = PAGE_QUERY(EXPIRING, HAS_OPEN_FORK(FIRSTS)),                                                          \
      [AT_OPEN] = PAGE_QUERY(EXPIRING, HAS_OPEN_FORK(FIRSTS) " OR " HAS_UNLISTED(EVENTS, "$4")) }
/* clang-format on */

enum time_kind { AT_CLOSED, AT_END, AT_OPEN, TIME_KINDS };

static const char *const page_queries[][TIME_KINDS] = {
    [DATABASE_SQLITE] = PAGE_QUERIES("json_extract(detail, '$.expiring')", SQLITE_FIRST_ROWS, SQLITE_EVENT_ROWS),
    [DATABASE_POSTGRESQL] = PAGE_QUERIES("detail->>'expiring'", "", ""),
};

enum { BUDGET, DB, LAST, IS_IRREGULAR, COLUMNS };

struct balances {
    struct ledger_report report;
    int64_t at_ms, checked_from_ms;
    bool is_by_topup;
    struct buffer page;  /* the columns of its budgets, each with a NUL */
    struct buffer after; /* the last budget of the previous page */
    struct breaks breaks;
    uint64_t uncertain_count;
};

static bool keep_budget(void *context, const char *const *columns)
{
    for (int i = 0; i < COLUMNS; i++) {
        buffer_text(context, columns[i] ? columns[i] : "");
        buffer_u8(context, '\0');
    }
    return true;
}

/* False if the row does not have the answer. */
static bool read_last_row(struct bytes text, struct period_end *end)
{
    struct row_summary *last = &end->last;
    const struct bytes type = bytes_take_until(&text, ' ');
    last->name.seq = 1;
    last->type = bytes_equal(type, bytes_of_text("delete")) ? ENTRY_DELETE : ENTRY_UNLISTED;
    if (bytes_equal(type, bytes_of_text("?")) || !ledger_amount_parse(bytes_take_until(&text, ' '), &end->balance) ||
        !ledger_amount_parse(bytes_take_until(&text, ' '), &last->purchased))
        return false;
    last->has_expiring = text.len > 0;
    return !last->has_expiring || ledger_amount_parse(text, &last->expiring);
}

/* Rows that were deleted to save space are no break, if those after them give the balance. */
static void note_break(void *context, const struct chain_break *found)
{
    struct balances *b = context;
    const bool lacks_only_oldest = found->kind == BREAK_MISSING_ROWS && found->other.seq == 0;
    if (!lacks_only_oldest || found->row.at_ms >= b->at_ms) breaks_add(&b->breaks, found);
}

static struct period_end trace_balance(struct balances *b, struct statement_rows *rows)
{
    struct period period = { &rows->source,
                             b->report.closed_ms,
                             b->checked_from_ms,
                             b->at_ms,
                             .chain_break = b->report.o->check ? note_break : NULL,
                             .context = b };
    b->breaks.budget = rows->budget;
    period_walk(&period);
    b->breaks.budget = NULL;
    return period.closing;
}

static void print_name(struct ledger_report *r, const struct statement_rows *rows)
{
    ledger_report_stored_text(r, rows->budget);
    ledger_report_integer(r, rows->db);
}

static void print_topups(struct ledger_report *r, struct statement_rows *rows, const struct row_summary *last)
{
    decimal unknown;
    json_t *left = topups_left_read(&rows->source, last, &unknown);
    const char **ids = ledger_report_sort_names(r, left);
    for (const char **id = ids; id && *id && rows->source.err == ERR_OK; id++) {
        const char *amount = json_string_value(json_object_get(left, *id));
        if (strcmp(amount, "0") == 0) continue;
        print_name(r, rows);
        ledger_report_stored_text(r, *id);
        ledger_report_word(r, amount);
    }
    mem_free(ids);
    json_decref(left);
    if (unknown == 0 || rows->source.err != ERR_OK) return;
    print_name(r, rows);
    ledger_report_word(r, NULL);
    ledger_report_word(r, ledger_amount_text(unknown).text);
}

static void print_balance(struct ledger_report *r, const struct statement_rows *rows, const struct period_end *end)
{
    print_name(r, rows);
    ledger_report_word(r, ledger_amount_text(end->balance).text);
    ledger_report_word(r, ledger_amount_text(end->last.purchased).text);
    ledger_report_word(r, end->last.has_expiring ? ledger_amount_text(end->last.expiring).text : NULL);
}

/* The functions below return false after a message. */

static bool print_budget(struct balances *b, const char *const *columns)
{
    struct ledger_report *r = &b->report;
    struct statement_rows rows;
    struct period_end end = { 0 };
    int64_t db;
    if (bytes_to_int64(bytes_of_text(columns[DB]), &db) != ERR_OK)
        return output_error(r->out, "%s: a row has an invalid db", database_name(r->database));
    if ((columns[LAST][0] == '\0' && !r->o->check) || (r->o->has_db && db != r->o->db)) return true;
    statement_rows_init(&rows, r->database, columns[BUDGET], columns[DB]);
    const bool is_known = strcmp(columns[IS_IRREGULAR], "1") != 0 && read_last_row(bytes_of_text(columns[LAST]), &end);
    if (!is_known || r->o->check || (b->is_by_topup && end.last.purchased + end.last.expiring != 0))
        end = trace_balance(b, &rows);
    b->uncertain_count += end.uncertainty.change != 0;
    const bool exists = end.last.name.seq > 0 && end.last.type != ENTRY_DELETE;
    if (rows.source.err == ERR_OK && b->is_by_topup) print_topups(r, &rows, &end.last);
    if (rows.source.err == ERR_OK && !b->is_by_topup && (exists || end.balance != 0)) print_balance(r, &rows, &end);
    return rows.source.err == ERR_OK ? !r->has_write_failed : statement_rows_report(&rows, r->out);
}

static bool read_page(struct balances *b)
{
    struct database *d = b->report.database;
    const int64_t closed_ms = b->report.closed_ms;
    const enum time_kind kind = b->at_ms <= closed_ms ? AT_CLOSED : b->at_ms == LINEAGE_END_MS ? AT_END : AT_OPEN;
    const struct database_time at = database_time(b->at_ms), closed = database_time(closed_ms);
    const struct database_time recent = database_time(closed_ms - COPIES_WINDOW_MS);
    const char *const parameters[] = { b->after.len > 0 ? (const char *)b->after.ptr : "", at.text, closed.text,
                                       recent.text };
    const struct query query = { page_queries[database_kind(d)][kind],
                                 parameters,
                                 kind == AT_OPEN ? 4 : 3,
                                 keep_budget,
                                 .context = &b->page,
                                 .is_long = true };
    buffer_clear(&b->page);
    if (!b->after.failed && !database_query(d, &query)) return output_error(b->report.out, "%s", database_error(d));
    return (!b->after.failed && !b->page.failed) || output_error(b->report.out, "%s", err_text(ERR_NOMEM));
}

static bool print_page(struct balances *b)
{
    const char *columns[COLUMNS] = { "" };
    for (size_t at = 0; at < b->page.len;) {
        for (int i = 0; i < COLUMNS; at += strlen(columns[i++]) + 1) columns[i] = (const char *)b->page.ptr + at;
        if (!print_budget(b, columns)) return false;
    }
    /* In SQLite, a name that was inserted as a blob, or with a NUL, would be found again and again. */
    if (b->page.len > 0 && b->after.len > 0 && strcmp(columns[BUDGET], (const char *)b->after.ptr) == 0)
        return output_error(b->report.out, "%s: a row has an invalid budget", database_name(b->report.database));
    buffer_clear(&b->after);
    buffer_bytes(&b->after, bytes_of(columns[BUDGET], strlen(columns[BUDGET]) + 1));
    return true;
}

/* A loss may have taken all rows of a budget. */
static void prepare_check(struct balances *b)
{
    const struct ledger_report *r = &b->report;
    const struct loss *losses = (const void *)r->losses.ptr;
    b->checked_from_ms = b->at_ms;
    if (!r->o->check) return;
    b->checked_from_ms = (b->at_ms == LINEAGE_END_MS ? r->closed_ms : b->at_ms) - CHECKED_MS;
    for (size_t i = 0; i < r->losses.len / sizeof *losses; i++) {
        if (losses[i].from_ms < b->at_ms && losses[i].to_ms >= b->checked_from_ms)
            breaks_add_loss(&b->breaks, &losses[i], &(struct row_summary){ 0 });
    }
}

static int print_balances(struct balances *b)
{
    struct ledger_report *r = &b->report;
    r->sheet = b->is_by_topup ? (struct sheet){ .titles = { "BUDGET", "DB", "TOPUP", "LEFT" } }
                              : (struct sheet){ .titles = { "BUDGET", "DB", "BALANCE", "PURCHASED", "EXPIRING" } };
    if (r->format == REPORT_JSON) {
        ledger_report_json_time(r, "{\"at\":", b->at_ms);
        buffer_text(&r->out->text, b->is_by_topup ? ",\"topups\":" : ",\"budgets\":");
    }
    prepare_check(b);
    ledger_report_begin_rows(r);
    do {
        if (read_page(b) && print_page(b)) continue;
        buffer_clear(&r->out->text);
        return EXIT_FAILED;
    } while (b->page.len > 0);
    ledger_report_end_rows(r);
    const int status = ledger_report_end(r);
    if (status == EXIT_FAILED) return status;
    if (b->uncertain_count > 0)
        (void)output_error(r->out,
                           "warning: the balance of %" PRIu64 " budget%s may lack an unlisted change that is dated "
                           "later; quipu ledger statement shows the amount",
                           b->uncertain_count, output_plural(b->uncertain_count));
    return breaks_report(&b->breaks, status);
}

int ledger_balances(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    struct balances b = { .at_ms = LINEAGE_END_MS, .is_by_topup = o->flags.by, .breaks.report = &b.report };
    const bool is_valid =
        ledger_report_init(&b.report, o, out) && ledger_report_read_time(&b.report, "--at", o->flags.at, &b.at_ms) &&
        (!o->flags.by || strcmp(o->flags.by, "topup") == 0 || output_refuse(out, "--by", o->flags.by, "topup"));
    int status = is_valid ? ledger_report_open(&b.report, operands->database, b.at_ms) : EXIT_USAGE;
    if (status == EXIT_OK) status = print_balances(&b);
    buffer_release(&b.page);
    buffer_release(&b.after);
    ledger_report_release(&b.report);
    return status;
}
