/* SPDX-License-Identifier: Apache-2.0 */
/* statement: prints one budget's entries in a period, as they are read. lineage_period.h decides what they count. */
#include "cli/ledger/actions.h"

#include "cli/ledger/lineage_uncertainty.h"
#include "cli/ledger/statement_report.h"
#include "cli/ledger/statement_rows.h"
#include "cli/ledger/stored_text.h"
#include "cli/meters/usage.h"
#include "cli/transfer/row_writer.h"

#include <inttypes.h>
#include <stdio.h>

#define LISTED_BREAKS_MAX 100u

struct total {
    uint64_t rows;
    decimal change;
};

struct statement {
    struct ledger_report report;
    const char *budget;
    int64_t from_ms, to_ms;
    struct statement_rows rows;
    struct lineage lineage;
    bool is_for_terminal;
    struct total totals[ENTRY_TYPES];
    struct chain_break breaks[LISTED_BREAKS_MAX];
    uint64_t breaks_count;
    struct uncertainty opening_uncertainty, closing_uncertainty;
};

/* False after a message. */
static bool read_period(struct statement *s)
{
    const struct ledger_report *r = &s->report;
    const struct option_flags *flags = &r->o->flags;
    char first[32], next[32];
    if (flags->month && (flags->from || flags->to))
        return output_error(r->out, "give one period: --month, or --from and --to");
    if (flags->month && !usage_read_month(r->out, flags->month, first, next)) return false;
    if (!ledger_report_read_time(r, flags->month ? "--month" : "--from", flags->month ? first : flags->from,
                                 &s->from_ms) ||
        !ledger_report_read_time(r, flags->month ? "--month" : "--to", flags->month ? next : flags->to, &s->to_ms))
        return false;
    return s->from_ms < s->to_ms || output_error(r->out, "the period is empty: --to must be later than --from");
}

/* Entries */

struct marks_text {
    char text[80];
};

static struct marks_text name_marks(unsigned marks)
{
    static const char *const names[] = { "provisional", "rolled_back", "resent", "duplicate",
                                         "merged",      "adjusted",    "break" };
    struct marks_text result = { "" };
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const size_t len = strlen(result.text);
        if (marks & 1U << i) snprintf(result.text + len, sizeof result.text - len, "%s%s", len ? " " : "", names[i]);
    }
    return result;
}

static void print_entry(void *context, const struct period_entry *entry)
{
    struct statement *s = context;
    struct ledger_report *r = &s->report;
    const struct lineage_row *row = entry->row;
    char seq[INT128_TEXT_BYTES];
    json_t *meters = row->meters ? json_loads(row->meters, 0, NULL) : NULL;
    if (row->meters && !json_is_array(meters) && !s->rows.invalid[0])
        snprintf(s->rows.invalid, sizeof s->rows.invalid,
                 "the row with chain %s and seq %" PRId64 " has invalid meters", row->summary.name.chain,
                 row->summary.name.seq);
    s->totals[row->summary.type].rows += entry->is_counted;
    lineage_add(&s->lineage, &s->totals[row->summary.type].change, entry->change);
    ledger_report_word(r, ledger_report_time(r, row->summary.at_ms).text);
    ledger_report_word(r, entry_type_name(row->summary.type));
    ledger_report_stored_text(r, row->id);
    ledger_report_word(r, row->has_amount ? ledger_amount_text(row->amount).text : NULL);
    ledger_report_word(r, ledger_amount_text(entry->change).text);
    ledger_report_word(r, ledger_amount_text(entry->balance).text);
    ledger_report_word(r, entry->marks ? name_marks(entry->marks).text : NULL);
    ledger_report_stored_text(r, row->user_name);
    ledger_report_pairs(r, meters);
    ledger_report_pairs(r, row->detail);
    json_decref(meters);
    if (s->is_for_terminal) return;
    ledger_report_stored_text(r, row->summary.name.chain);
    ledger_report_integer(r, int128_text(row->summary.name.seq, seq));
}

/* The opening or closing balance, as a row of a table. */
static void print_balance(struct statement *s, const char *type, int64_t at_ms, decimal balance, const char *mark)
{
    struct ledger_report *r = &s->report;
    ledger_report_word(r, at_ms == 0 || at_ms == LINEAGE_END_MS ? NULL : ledger_report_time(r, at_ms).text);
    ledger_report_word(r, type);
    for (int i = 0; i < 3; i++) ledger_report_word(r, NULL);
    ledger_report_word(r, ledger_amount_text(balance).text);
    ledger_report_word(r, mark);
    while (r->column > 0) ledger_report_word(r, NULL);
}

/* Breaks */

static void note_break(void *context, const struct chain_break *found)
{
    struct statement *s = context;
    if (s->breaks_count < LISTED_BREAKS_MAX) s->breaks[s->breaks_count] = *found;
    s->breaks_count++;
}

struct reason {
    char text[200];
};

static struct reason describe_break(const struct chain_break *b)
{
    struct reason reason = { "" };
    const int64_t other = b->other.seq, previous = b->row.name.seq - 1;
    if (b->kind == BREAK_MISSING_ROWS && other == 0)
        snprintf(reason.text, sizeof reason.text, "the earlier rows of its chain are missing");
    else if (b->kind == BREAK_MISSING_ROWS && other + 1 == previous)
        snprintf(reason.text, sizeof reason.text, "the row with seq %" PRId64 " is missing", previous);
    else if (b->kind == BREAK_MISSING_ROWS)
        snprintf(reason.text, sizeof reason.text, "the rows with seq %" PRId64 " to %" PRId64 " are missing", other + 1,
                 previous);
    else if (b->kind == BREAK_MISSING_PARENT || b->kind == BREAK_MISSING_MERGED)
        snprintf(reason.text, sizeof reason.text, "%s %s:%" PRId64 " is missing",
                 b->kind == BREAK_MISSING_PARENT ? "its parent" : "the merged row", b->other.chain, other);
    else if (b->kind == BREAK_SEQ)
        snprintf(reason.text, sizeof reason.text, "its seq is repeated: it follows seq %" PRId64, other);
    else
        snprintf(reason.text, sizeof reason.text, "its balance is %s, but the previous one plus its change is %s",
                 ledger_amount_text(b->row.balance).text, ledger_amount_text(b->expected).text);
    return reason;
}

static void report_breaks(const struct statement *s)
{
    const uint64_t listed = lesser(s->breaks_count, LISTED_BREAKS_MAX), others = s->breaks_count - listed;
    for (const struct chain_break *b = s->breaks; b < s->breaks + listed; b++)
        (void)output_error(s->report.out, "break at the row %s:%" PRId64 " of %s: %s", b->row.name.chain,
                           b->row.name.seq, ledger_report_time(&s->report, b->row.at_ms).text, describe_break(b).text);
    if (others > 0) (void)output_error(s->report.out, "and %" PRIu64 " more break%s", others, output_plural(others));
}

/* Uncertain balances */

static void print_json_uncertainty(const struct ledger_report *r, const char *balance, const struct uncertainty *u)
{
    buffer_printf(&r->out->text, ",\"%s_uncertainty\":", balance);
    if (u->change == 0)
        buffer_text(&r->out->text, "null");
    else
        buffer_printf(&r->out->text, "{\"change\":\"%s\",\"from\":\"%s\",\"to\":\"%s\"}",
                      ledger_amount_text(u->change).text, ledger_report_time(r, u->from_ms).text,
                      ledger_report_time(r, u->row.at_ms).text);
}

static void warn_of_uncertainty(const struct ledger_report *r, const char *balance, const struct uncertainty *u)
{
    if (u->change == 0) return;
    (void)output_error(r->out,
                       "warning: the %s balance may lack some or all of an unlisted change of %s, which happened "
                       "between %s and %s",
                       balance, ledger_amount_text(u->change).text, ledger_report_time(r, u->from_ms).text,
                       ledger_report_time(r, u->row.at_ms).text);
}

/* The parts around the entries */

static void print_start(struct statement *s, decimal opening)
{
    struct ledger_report *r = &s->report;
    r->sheet = (struct sheet){ .titles = { "AT", "TYPE", "ID", "AMOUNT", "CHANGE", "BALANCE", "MARK", "USER_NAME",
                                           "METERS", "DETAIL", s->is_for_terminal ? NULL : "CHAIN", "SEQ" } };
    if (r->format == REPORT_JSON) {
        row_write_json_member(&r->out->text, "{\"budget", bytes_of_text(s->budget));
        buffer_printf(&r->out->text, ",\"db\":%s", s->rows.db);
        ledger_report_json_time(r, ",\"from\":", s->from_ms);
        ledger_report_json_time(r, ",\"to\":", s->to_ms);
        buffer_printf(&r->out->text, ",\"opening\":\"%s\",\"rows\":", ledger_amount_text(opening).text);
    }
    ledger_report_begin_rows(r);
    if (r->format != REPORT_JSON) print_balance(s, "opening", s->from_ms, opening, NULL);
}

static void print_totals(const struct statement *s)
{
    struct sheet sheet = { .titles = { "TYPE", "ROWS", "CHANGE" } };
    for (enum entry_type type = 0; type < ENTRY_TYPES; type++) {
        if (s->totals[type].rows == 0) continue;
        sheet_escaped(&sheet, entry_type_name(type), COLOUR_NONE);
        sheet_printf(&sheet, COLOUR_NONE, "%" PRIu64, s->totals[type].rows);
        sheet_escaped(&sheet, ledger_amount_text(s->totals[type].change).text, COLOUR_NONE);
    }
    if (sheet.cells.len == 0 && !sheet.cells.failed) return;
    buffer_u8(&s->report.out->text, '\n');
    sheet_end(&sheet, s->report.out);
}

static void print_json_summary(const struct statement *s, decimal closing)
{
    struct buffer *text = &s->report.out->text;
    const char *separator = "";
    buffer_text(text, ",\"totals\":{");
    for (enum entry_type type = 0; type < ENTRY_TYPES; type++) {
        if (s->totals[type].rows == 0) continue;
        buffer_printf(text, "%s\"%s\":{\"rows\":%" PRIu64 ",\"change\":\"%s\"}", separator, entry_type_name(type),
                      s->totals[type].rows, ledger_amount_text(s->totals[type].change).text);
        separator = ",";
    }
    buffer_printf(text, "},\"closing\":\"%s\",\"breaks\":[", ledger_amount_text(closing).text);
    for (const struct chain_break *b = s->breaks; b < s->breaks + lesser(s->breaks_count, LISTED_BREAKS_MAX); b++)
        buffer_printf(text, "%s{\"at\":\"%s\",\"chain\":\"%s\",\"seq\":%" PRId64 ",\"reason\":\"%s\"}",
                      b > s->breaks ? "," : "", ledger_report_time(&s->report, b->row.at_ms).text, b->row.name.chain,
                      b->row.name.seq, describe_break(b).text);
    buffer_printf(text, "],\"breaks_count\":%" PRIu64, s->breaks_count);
    print_json_uncertainty(&s->report, "opening", &s->opening_uncertainty);
    print_json_uncertainty(&s->report, "closing", &s->closing_uncertainty);
}

static int print_end(struct statement *s, decimal closing)
{
    struct ledger_report *r = &s->report;
    if (r->format != REPORT_JSON)
        print_balance(s, "closing", s->to_ms, closing, r->not_final[0] ? "not_final" : "final");
    ledger_report_end_rows(r);
    if (r->format == REPORT_JSON) print_json_summary(s, closing);
    if (s->is_for_terminal) print_totals(s);
    const int status = ledger_report_end(r);
    if (status == EXIT_FAILED) return status;
    warn_of_uncertainty(r, "opening", &s->opening_uncertainty);
    warn_of_uncertainty(r, "closing", &s->closing_uncertainty);
    report_breaks(s);
    return s->breaks_count > 0 ? EXIT_BREAK : status;
}

static int print_statement(struct statement *s, const char *stored_budget)
{
    char db[INT128_TEXT_BYTES];
    struct period period = { 0 };
    statement_rows_init(&s->rows, s->report.database, stored_budget, int128_text(s->report.o->db, db));
    enum err err = lineage_init(&s->lineage, &s->rows.source);
    if (err == ERR_OK) err = period_init(&period, &s->lineage, s->from_ms, s->to_ms);
    if (err == ERR_OK) {
        s->opening_uncertainty = uncertainty_find(&period, s->from_ms);
        err = s->lineage.err;
    }
    if (err == ERR_OK) {
        print_start(s, period.balance);
        err = period_walk(&period, &(struct period_visitor){ print_entry, note_break, s });
    }
    if (err == ERR_OK) {
        s->closing_uncertainty = uncertainty_find(&period, s->to_ms);
        err = s->lineage.err;
    }
    if (err != ERR_OK) {
        buffer_clear(&s->report.out->text);
        (void)statement_rows_report(&s->rows, s->report.out, err);
    }
    const int status = err == ERR_OK ? print_end(s, period.balance) : EXIT_FAILED;
    period_release(&period);
    lineage_release(&s->lineage);
    return status;
}

int ledger_statement(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    struct statement s = { .budget = operands->budget, .to_ms = LINEAGE_END_MS };
    struct buffer stored = { 0 };
    int status = ledger_report_init(&s.report, o, out) && read_period(&s) ? EXIT_OK : EXIT_USAGE;
    s.is_for_terminal = s.report.format == REPORT_TABLE && out->table;
    if (status == EXIT_OK) status = ledger_report_open(&s.report, operands->database, s.to_ms);
    stored_text_encode(bytes_of_text(s.budget), &stored);
    buffer_u8(&stored, '\0');
    if (status == EXIT_OK && buffer_end(&stored) != ERR_OK) {
        (void)output_error(out, "%s", err_text(ERR_NOMEM));
        status = EXIT_FAILED;
    }
    if (status == EXIT_OK) status = print_statement(&s, (const char *)stored.ptr);
    buffer_release(&stored);
    ledger_report_release(&s.report);
    return status;
}
