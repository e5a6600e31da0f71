/* SPDX-License-Identifier: Apache-2.0 */
/* event_report: what became of the rows of a file of events. Refused rows go to standard error as they are added, with
 * one message for consecutive rows that have the same cause. The summary goes to standard output. */
#ifndef QUIPU_CLI_METERS_EVENT_REPORT_H
#define QUIPU_CLI_METERS_EVENT_REPORT_H

#include "cli/output.h"
#include "cli/table/table.h"

#define REPORT_RANGES_MAX 10u

enum event_outcome { EVENT_RECORDED, EVENT_DUPLICATE, EVENT_REFUSED, EVENT_PENDING };

struct line_range {
    uint64_t first, last, rows;
};

/* The caller sets the first group. */
struct event_report {
    struct output *out;
    const struct table *table; /* which counts lines or items */
    const char *file;
    bool is_dry_run;

    uint64_t counts[EVENT_PENDING];
    uint64_t last_line;
    enum event_outcome last_outcome;
    int64_t earliest_ms, latest_ms;                  /* of the recorded events */
    struct line_range duplicates[REPORT_RANGES_MAX]; /* the first ones */
    uint64_t duplicate_ranges;
    struct line_range refused; /* not reported yet */
    char refusal[TABLE_ERROR_BYTES];
};

/* Rows are added in the order of the file. `refusal` is for EVENT_REFUSED, and `at_ms` for EVENT_RECORDED. */
void event_report_add(struct event_report *r, uint64_t line, enum event_outcome outcome, int64_t at_ms,
                      const char *refusal);
void event_report_flush(struct event_report *r); /* the message about the last refused rows */
/* `is_finished`: every row of the file has been added. */
void event_report_end(struct event_report *r, bool is_finished);

#endif
