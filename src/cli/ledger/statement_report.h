/* SPDX-License-Identifier: Apache-2.0 */
/* statement_report: what `ledger statement` and `ledger balances` share: their options, one snapshot of the database,
 * whether a period is final, and the cells of their output. */
#ifndef QUIPU_CLI_LEDGER_STATEMENT_REPORT_H
#define QUIPU_CLI_LEDGER_STATEMENT_REPORT_H

#include "cli/ledger/database.h"
#include "cli/meters/report.h"
#include "cli/options.h"
#include "command/meter/calendar.h"

enum { EXIT_BREAK = 3, EXIT_NOT_FINAL = 4 };

struct ledger_report {
    const struct options *o;
    struct output *out;
    enum report_format format;
    struct time_zone zone;
    struct database *database;
    int64_t closed_ms;
    struct buffer losses; /* struct loss */
    bool has_end;
    char not_final[256]; /* the reason; empty if the period is final */

    /* Set the titles of the sheet before the first cell. They name the columns in every format. */
    struct sheet sheet;
    size_t column, rows_count;
    bool has_write_failed;
    struct buffer zone_file, scratch;
};

/* These return false after a message. Call ledger_report_release in any case. */
MUST_USE bool ledger_report_init(struct ledger_report *r, const struct options *o, struct output *out);
/* Leaves *ret_ms unchanged if the text is NULL. */
MUST_USE bool ledger_report_read_time(const struct ledger_report *r, const char *option, const char *text,
                                      int64_t *ret_ms);
/* Opens the database, and decides whether the period that ends at to_ms is final. Returns an exit status. */
MUST_USE int ledger_report_open(struct ledger_report *r, const char *location, int64_t to_ms);
void ledger_report_release(struct ledger_report *r);

struct time_text ledger_report_time(const struct ledger_report *r, int64_t ms);
/* Writes the prefix and the time, which is null for 0 and LINEAGE_END_MS. */
void ledger_report_json_time(const struct ledger_report *r, const char *prefix, int64_t ms);

/* CSV's header, or JSON's opening bracket. */
void ledger_report_begin_rows(struct ledger_report *r);
/* Each writes the next cell; NULL leaves it empty. The first is for text that is safe in any format. */
void ledger_report_word(struct ledger_report *r, const char *word);
void ledger_report_integer(struct ledger_report *r, const char *digits);
void ledger_report_stored_text(struct ledger_report *r, const char *stored);
/* An object of strings, or an array of meters. */
void ledger_report_pairs(struct ledger_report *r, const json_t *value);
/* The names of an object's members, sorted, because the two databases order them differently. The array ends with NULL
 * and is for mem_free. NULL without memory, which fails the output. */
const char **ledger_report_sort_names(struct ledger_report *r, const json_t *object);
void ledger_report_end_rows(struct ledger_report *r);

/* Says whether the period is final, and ends a JSON object. Returns an exit status. */
MUST_USE int ledger_report_end(struct ledger_report *r);

#endif
