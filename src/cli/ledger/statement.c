/* SPDX-License-Identifier: Apache-2.0 */
/* statement: prints one budget's entries in a period as they are read, or those of one request, or the sums of their
 * meters. period.h decides what they count. */
#include "cli/ledger/actions.h"

#include "cli/json_tree.h"
#include "cli/ledger/breaks.h"
#include "cli/ledger/statement_meters.h"
#include "cli/ledger/statement_rows.h"
#include "cli/ledger/stored_text.h"
#include "cli/meters/usage.h"
#include "cli/transfer/row_writer.h"
#include "os/text.h"

#include <inttypes.h>

struct total {
    uint64_t rows;
    decimal change;
};

struct statement {
    struct ledger_report report;
    enum { SHOW_ENTRIES, SHOW_REQUEST, SHOW_METERS } view;
    const char *budget;
    const char *id; /* for SHOW_REQUEST, as it is stored */
    struct period period;
    struct statement_rows rows;
    bool is_for_terminal;
    struct total totals[ENTRY_TYPES];
    struct statement_meters meters;
    decimal unmetered;  /* the changes that may be costs with meters, but have no rows */
    bool has_unmetered; /* also if they cancel out */
    struct breaks breaks;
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
                                 &s->period.from_ms) ||
        !ledger_report_read_time(r, flags->month ? "--month" : "--to", flags->month ? next : flags->to,
                                 &s->period.to_ms))
        return false;
    return s->period.from_ms < s->period.to_ms ||
           output_error(r->out, "the period is empty: --to must be later than --from");
}

static bool read_view(struct statement *s)
{
    const struct options *o = s->report.o;
    s->view = o->flags.by ? SHOW_METERS : o->flags.request_id ? SHOW_REQUEST : SHOW_ENTRIES;
    if (o->flags.by && o->flags.request_id) return output_error(s->report.out, "give either --by or --id");
    return !o->flags.by || strcmp(o->flags.by, "meter") == 0 ||
           output_refuse(s->report.out, "--by", o->flags.by, "meter");
}

/* Entries */

static void print_entry(struct statement *s, const struct lineage_row *row, const json_t *meters)
{
    struct ledger_report *r = &s->report;
    char seq[INT128_TEXT_BYTES];
    ledger_report_word(r, ledger_report_time(r, row->summary.at_ms).text);
    ledger_report_word(r, entry_type_name(row->summary.type));
    ledger_report_stored_text(r, row->id);
    ledger_report_word(r, row->has_amount ? ledger_amount_text(row->amount).text : NULL);
    ledger_report_word(r, ledger_amount_text(row->booking.change).text);
    ledger_report_word(r, ledger_amount_text(row->booking.balance).text);
    ledger_report_word(r, row->booking.marks ? entry_marks_text(row->booking.marks).text : NULL);
    ledger_report_stored_text(r, row->user_name);
    ledger_report_pairs(r, meters);
    ledger_report_pairs(r, row->detail);
    if (s->is_for_terminal) return;
    ledger_report_stored_text(r, row->summary.name.chain);
    ledger_report_integer(r, int128_text(row->summary.name.seq, seq));
}

static void add_entry(void *context, const struct lineage_row *row)
{
    struct statement *s = context;
    const struct row_summary *summary = &row->summary;
    char seq[INT128_TEXT_BYTES];
    if (s->view == SHOW_REQUEST && (!row->id || strcmp(row->id, s->id) != 0)) return;
    s->totals[summary->type].rows += lineage_row_is_counted(row);
    rows_add(&s->rows.source, &s->totals[summary->type].change, row->booking.change);
    if (summary->type == ENTRY_UNLISTED && summary->name.seq > 1 && !json_object_get(row->detail, "of")) {
        rows_add(&s->rows.source, &s->unmetered, row->booking.change);
        s->has_unmetered |= row->booking.change != 0;
    }
    json_t *meters = row->meters ? json_tree_read(bytes_of_text(row->meters)) : NULL;
    if ((row->meters && !json_is_array(meters)) ||
        (s->view == SHOW_METERS && !statement_meters_add(&s->meters, &s->rows.source, row, meters)))
        statement_rows_refuse(&s->rows, summary->name.chain, int128_text(summary->name.seq, seq), "meters");
    if (s->view != SHOW_METERS) print_entry(s, row, meters);
    json_decref(meters);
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
    breaks_add(&((struct statement *)context)->breaks, found);
}

static void note_losses(struct statement *s)
{
    const struct loss *losses = (const void *)s->report.losses.ptr;
    struct row_summary row;
    for (size_t i = 0; s->breaks.count == 0 && i < s->report.losses.len / sizeof *losses; i++) {
        if (loss_affects_budget(&losses[i], &s->rows.source, s->period.from_ms, s->period.to_ms, &row))
            breaks_add_loss(&s->breaks, &losses[i], &row);
    }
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
                      ledger_report_time(r, u->to_ms).text);
}

static void warn_of_uncertainty(const struct ledger_report *r, const char *balance, const struct uncertainty *u)
{
    if (u->change == 0) return;
    (void)output_error(r->out,
                       "warning: the %s balance may lack some or all of an unlisted change of %s, which happened "
                       "between %s and %s",
                       balance, ledger_amount_text(u->change).text, ledger_report_time(r, u->from_ms).text,
                       ledger_report_time(r, u->to_ms).text);
}

/* The parts around the entries */

static void print_start(void *context, decimal opening)
{
    struct statement *s = context;
    struct ledger_report *r = &s->report;
    r->sheet = (struct sheet){ .titles = { "AT", "TYPE", "ID", "AMOUNT", "CHANGE", "BALANCE", "MARK", "USER_NAME",
                                           "METERS", "DETAIL", s->is_for_terminal ? NULL : "CHAIN", "SEQ" } };
    if (s->view == SHOW_METERS) r->sheet = (struct sheet){ .titles = { "METER", "AMOUNT" } };
    if (r->format == REPORT_JSON) {
        row_write_json_member(&r->out->text, "{\"budget", bytes_of_text(s->budget));
        buffer_printf(&r->out->text, ",\"db\":%s", s->rows.db);
        ledger_report_json_time(r, ",\"from\":", s->period.from_ms);
        ledger_report_json_time(r, ",\"to\":", s->period.to_ms);
        if (s->view == SHOW_ENTRIES)
            buffer_printf(&r->out->text, ",\"opening\":\"%s\"", ledger_amount_text(opening).text);
        buffer_text(&r->out->text, s->view == SHOW_METERS ? ",\"meters\":" : ",\"rows\":");
    }
    ledger_report_begin_rows(r);
    if (r->format != REPORT_JSON && s->view == SHOW_ENTRIES)
        print_balance(s, "opening", s->period.from_ms, opening, NULL);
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

static void print_json_summary(const struct statement *s)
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
    buffer_u8(text, '}');
    if (s->view == SHOW_ENTRIES)
        buffer_printf(text, ",\"closing\":\"%s\"", ledger_amount_text(s->period.closing.balance).text);
    breaks_print_json(&s->breaks);
    if (s->view != SHOW_ENTRIES) return;
    print_json_uncertainty(&s->report, "opening", &s->period.opening.uncertainty);
    print_json_uncertainty(&s->report, "closing", &s->period.closing.uncertainty);
}

static int print_end(struct statement *s)
{
    struct ledger_report *r = &s->report;
    if (s->view == SHOW_METERS) statement_meters_print(&s->meters, r);
    if (s->view == SHOW_ENTRIES && r->format != REPORT_JSON)
        print_balance(s, "closing", s->period.to_ms, s->period.closing.balance,
                      r->not_final[0] ? "not_final" : "final");
    ledger_report_end_rows(r);
    if (r->format == REPORT_JSON) print_json_summary(s);
    if (s->view == SHOW_ENTRIES && s->is_for_terminal) print_totals(s);
    const int status = ledger_report_end(r);
    if (status == EXIT_FAILED) return status;
    if (s->view == SHOW_ENTRIES) {
        warn_of_uncertainty(r, "opening", &s->period.opening.uncertainty);
        warn_of_uncertainty(r, "closing", &s->period.closing.uncertainty);
    }
    const bool is_incomplete = s->view == SHOW_METERS && s->has_unmetered;
    if (is_incomplete)
        (void)output_error(r->out, "the sums may be incomplete: unlisted changes of %s in all have no meters",
                           ledger_amount_text(s->unmetered).text);
    return breaks_report(&s->breaks, is_incomplete && status == EXIT_OK ? EXIT_FAILED : status);
}

static int print_statement(struct statement *s, const char *stored_budget)
{
    char db[INT128_TEXT_BYTES];
    struct row_source *source = &s->rows.source;
    statement_rows_init(&s->rows, s->report.database, stored_budget, int128_text(s->report.o->db, db));
    if (rows_latest(source, ROWS_ALL, LINEAGE_END_MS).name.seq == 0) rows_fail(source, ERR_NOT_FOUND);
    s->period.closed_ms = s->report.closed_ms;
    period_walk(&s->period);
    note_losses(s);
    if (source->err == ERR_OK && (s->view != SHOW_REQUEST || s->report.rows_count > 0)) return print_end(s);
    buffer_clear(&s->report.out->text);
    if (source->err != ERR_OK) {
        (void)statement_rows_report(&s->rows, s->report.out);
        return EXIT_FAILED;
    }
    (void)output_error(s->report.out, "the budget has no row with the id \"%s\"%s",
                       text_brief(s->report.o->flags.request_id).text,
                       s->period.from_ms > 0 || s->report.has_end ? " in this period" : "");
    return breaks_report(&s->breaks, EXIT_FAILED);
}

static const char *store_text(const char *text, struct buffer *stored)
{
    stored_text_encode(bytes_of_text(text ? text : ""), stored);
    buffer_u8(stored, '\0');
    return stored->failed ? NULL : (const char *)stored->ptr;
}

int ledger_statement(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    struct buffer stored_budget = { 0 }, stored_id = { 0 };
    struct statement s = { .budget = operands->budget,
                           .id = store_text(o->flags.request_id, &stored_id),
                           .period = { &s.rows.source, .to_ms = LINEAGE_END_MS, print_start, add_entry, note_break,
                                       &s },
                           .breaks.report = &s.report };
    const char *budget = store_text(s.budget, &stored_budget);
    int status = ledger_report_init(&s.report, o, out) && read_period(&s) && read_view(&s) ? EXIT_OK : EXIT_USAGE;
    s.is_for_terminal = s.report.format == REPORT_TABLE && out->table;
    if (status == EXIT_OK) status = ledger_report_open(&s.report, operands->database, s.period.to_ms);
    if (status == EXIT_OK && (!budget || !s.id)) {
        (void)output_error(out, "%s", err_text(ERR_NOMEM));
        status = EXIT_FAILED;
    }
    if (status == EXIT_OK) status = print_statement(&s, budget);
    buffer_release(&stored_budget);
    buffer_release(&stored_id);
    statement_meters_release(&s.meters);
    ledger_report_release(&s.report);
    return status;
}
