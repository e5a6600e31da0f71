/* SPDX-License-Identifier: Apache-2.0 */
/* balances: prints every budget's balance at one time. One query finds a page of budgets, and for each the last row
 * before that time. That row's balance is the answer if the budget's history is plain: each chain follows the row just
 * before it, nothing is merged, and no resend after an import can reach across the time. Other budgets take the same
 * path as a statement. */
#include "cli/ledger/actions.h"

#include "cli/ledger/lineage_uncertainty.h"
#include "cli/ledger/statement_report.h"
#include "cli/ledger/statement_rows.h"

#include <inttypes.h>

#define PAGE_BUDGETS "1000"

/* The parts of the query. `k` is a budget, and `f` the first row of one of its chains. */
#define OF_BUDGET(INDEX) " FROM quipu_ledger" INDEX " WHERE budget = k.budget AND db = k.db"
#define LAST(WHAT, INDEX, CONDITION) "(SELECT " WHAT OF_BUDGET(INDEX) " AND " CONDITION NEWEST_FIRST " LIMIT 1)"
#define BEFORE_F "at <= f.at AND (at, chain, seq) < (f.at, f.chain, f.seq)"
/* The chain that began last. The earliest stands in if its first row was removed. */
#define NEWEST_CHAIN(FIRSTS, CONDITION)                                                                                \
    "coalesce(" LAST("chain", FIRSTS, FIRST_ROWS " AND " CONDITION) ", (SELECT chain" OF_BUDGET("") OLDEST_FIRST       \
        " LIMIT 1))"

/* clang-format off */
#define HAS_IRREGULAR_CHAIN(FIRSTS)                                                                                    \
    "EXISTS (SELECT 1" OF_BUDGET(" AS f" FIRSTS) " AND " FIRST_ROWS " AND (CAST(detail AS text) LIKE '%\"merged\"%'"   \
    " OR coalesce(" LAST("chain || ':' || seq", "", BEFORE_F) ", '')"                                                  \
    " <> coalesce(parent_chain || ':' || parent_seq, '')"                                                              \
    " OR (parent_chain IS NOT NULL AND parent_chain <> " NEWEST_CHAIN(FIRSTS, BEFORE_F) ")))"
#define IS_PLAIN(FIRSTS, EVENTS)                                                                                       \
    LAST("chain", "", "true") " = " NEWEST_CHAIN(FIRSTS, "true")                                                       \
    " AND " LAST("chain", "", "at < $2") " = " NEWEST_CHAIN(FIRSTS, "at < $2")                                         \
    " AND NOT " HAS_IRREGULAR_CHAIN(FIRSTS)                                                                            \
    " AND (" LAST("at", EVENTS, UNLISTED_ROWS " AND at >= $3 AND at < $2") " IS NULL"                                  \
    " OR " LAST("at", "", "at >= $2") " IS NULL)"
/* Rules (1) and (2) of lineage_uncertainty.h. Summarized costs from $4 on are of a day that begins at or after $2. */
#define DETAIL_TEXT "replace(coalesce(CAST(detail AS text), ''), ' ', '')"
#define IS_UNCERTAIN                                                                                                   \
    "(SELECT " UNLISTED_ROWS " AND (" DETAIL_TEXT " NOT LIKE '%\"costs\":%'"                                           \
    " OR (at < $4 AND " DETAIL_TEXT " NOT LIKE '%\"costs\":\"1\"%'))"                                                  \
    OF_BUDGET("") " AND at >= $2" OLDEST_FIRST " LIMIT 1)"
/* The recursions skip from one name to the next in the index. */
#define PAGE_QUERY(FIRSTS, EVENTS)                                                                                     \
    "WITH RECURSIVE names (name, number) AS (SELECT (SELECT min(budget) FROM quipu_ledger WHERE budget > $1), 1"       \
    " UNION ALL SELECT (SELECT min(budget) FROM quipu_ledger WHERE budget > name), number + 1"                         \
    " FROM names WHERE name IS NOT NULL AND number < " PAGE_BUDGETS "),"                                               \
    " budgets (budget, db) AS (SELECT name, (SELECT min(db) FROM quipu_ledger WHERE budget = name) FROM names"         \
    " UNION ALL SELECT budget, (SELECT min(db) FROM quipu_ledger WHERE budget = k.budget AND db > k.db)"               \
    " FROM budgets AS k WHERE db IS NOT NULL)"                                                                         \
    " SELECT budget, db, " LAST("type || ' ' || balance || ' ' || purchased", "", "at < $2") ", "                      \
    "CASE WHEN " IS_PLAIN(FIRSTS, EVENTS) " THEN coalesce(" IS_UNCERTAIN ", false) END"                                \
    " FROM budgets AS k WHERE db IS NOT NULL ORDER BY budget, db"
/* clang-format on */

/* UNCERTAIN is NULL unless the history is plain. */
enum { BUDGET, DB, LAST_ROW, UNCERTAIN, COLUMNS };

struct balances {
    struct ledger_report report;
    int64_t at_ms;
    struct buffer page;  /* the columns of its budgets, each with a NUL */
    struct buffer after; /* the last budget of the previous page */
    uint64_t uncertain_count;
};

struct budget_balance {
    decimal balance, purchased;
    bool exists, is_uncertain;
};

static bool keep_budget(void *context, const char *const *columns)
{
    for (int i = 0; i < COLUMNS; i++) {
        buffer_text(context, columns[i] ? columns[i] : "");
        buffer_u8(context, '\0');
    }
    return true;
}

/* The functions below return false after a message. */

static bool read_page(struct balances *b)
{
    struct database *d = b->report.database;
    const struct database_time at = database_time(b->at_ms), recent = database_time(b->at_ms - COPIES_WINDOW_MS);
    const int64_t until_midnight_ms = (UNCERTAINTY_DAY_MS - b->at_ms % UNCERTAINTY_DAY_MS) % UNCERTAINTY_DAY_MS;
    const struct database_time midnight = b->at_ms == LINEAGE_END_MS ? at : database_time(b->at_ms + until_midnight_ms);
    const char *const parameters[] = { b->after.len > 0 ? (const char *)b->after.ptr : "", at.text, recent.text,
                                       midnight.text };
    const char *sql =
        database_kind(d) == DATABASE_SQLITE ? PAGE_QUERY(SQLITE_FIRST_ROWS, SQLITE_EVENT_ROWS) : PAGE_QUERY("", "");
    const struct query query = { sql, parameters, 4, keep_budget, .context = &b->page };
    buffer_clear(&b->page);
    if (!b->after.failed && !database_query(d, &query)) return output_error(b->report.out, "%s", database_error(d));
    return (!b->after.failed && !b->page.failed) || output_error(b->report.out, "%s", err_text(ERR_NOMEM));
}

static bool trace_balance(const struct balances *b, const char *const *columns, struct budget_balance *ret_balance)
{
    struct statement_rows rows;
    struct lineage lineage;
    struct period period = { 0 };
    statement_rows_init(&rows, b->report.database, columns[BUDGET], columns[DB]);
    enum err err = lineage_init(&lineage, &rows.source);
    if (err == ERR_OK) err = period_init(&period, &lineage, b->at_ms, b->at_ms);
    if (err == ERR_OK) {
        *ret_balance = (struct budget_balance){ period.balance, period.last.purchased,
                                                period.last.name.seq > 0 && period.last.type != ENTRY_DELETE,
                                                uncertainty_estimate(&period, b->at_ms).change != 0 };
        err = lineage.err;
    }
    period_release(&period);
    lineage_release(&lineage);
    return err == ERR_OK || statement_rows_report(&rows, b->report.out, err);
}

static bool print_budget(struct balances *b, const char *const *columns)
{
    struct ledger_report *r = &b->report;
    struct bytes last = bytes_of_text(columns[LAST_ROW]);
    int64_t db;
    if (bytes_to_int64(bytes_of_text(columns[DB]), &db) != ERR_OK)
        return output_error(r->out, "%s: a row has an invalid db", database_name(r->database));
    if (last.len == 0 || (r->o->has_db && db != r->o->db)) return true;
    struct budget_balance found = { .exists = !bytes_equal(bytes_take_until(&last, ' '), bytes_of_text("delete")),
                                    .is_uncertain = strcmp(columns[UNCERTAIN], "1") == 0 };
    const bool is_known = columns[UNCERTAIN][0] != '\0' &&
                          ledger_amount_parse(bytes_take_until(&last, ' '), &found.balance) &&
                          ledger_amount_parse(last, &found.purchased);
    if (!is_known && !trace_balance(b, columns, &found)) return false;
    b->uncertain_count += found.is_uncertain;
    if (!found.exists && found.balance == 0) return true;
    ledger_report_stored_text(r, columns[BUDGET]);
    ledger_report_integer(r, columns[DB]);
    ledger_report_word(r, ledger_amount_text(found.balance).text);
    ledger_report_word(r, ledger_amount_text(found.purchased).text);
    return !r->has_write_failed;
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

static int print_balances(struct balances *b)
{
    struct ledger_report *r = &b->report;
    r->sheet = (struct sheet){ .titles = { "BUDGET", "DB", "BALANCE", "PURCHASED" } };
    if (r->format == REPORT_JSON) {
        ledger_report_json_time(r, "{\"at\":", b->at_ms);
        buffer_text(&r->out->text, ",\"budgets\":");
    }
    ledger_report_begin_rows(r);
    do {
        if (read_page(b) && print_page(b)) continue;
        buffer_clear(&r->out->text);
        return EXIT_FAILED;
    } while (b->page.len > 0);
    ledger_report_end_rows(r);
    const int status = ledger_report_end(r);
    if (status != EXIT_FAILED && b->uncertain_count > 0)
        (void)output_error(r->out,
                           "warning: the balance of %" PRIu64 " budget%s may lack an unlisted change that is dated "
                           "later; quipu ledger statement shows the amount",
                           b->uncertain_count, output_plural(b->uncertain_count));
    return status;
}

int ledger_balances(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    struct balances b = { .at_ms = LINEAGE_END_MS };
    const bool is_valid =
        ledger_report_init(&b.report, o, out) && ledger_report_read_time(&b.report, "--at", o->flags.at, &b.at_ms);
    int status = is_valid ? ledger_report_open(&b.report, operands->database, b.at_ms) : EXIT_USAGE;
    if (status == EXIT_OK) status = print_balances(&b);
    buffer_release(&b.page);
    buffer_release(&b.after);
    ledger_report_release(&b.report);
    return status;
}
