/* SPDX-License-Identifier: Apache-2.0 */
/* report: the sums of many meters, collected from the pages of /v1/meters and printed in the order of their names. */
#ifndef QUIPU_CLI_METERS_REPORT_H
#define QUIPU_CLI_METERS_REPORT_H

#include "cli/output.h"
#include "command/meter/time_zone.h"

enum report_format { REPORT_TABLE, REPORT_CSV, REPORT_JSON };

/* Set the first three, and zero the rest. */
struct report {
    enum report_format format;
    bool has_periods;
    const struct time_zone *zone; /* in which their starts are shown */

    struct buffer starts; /* int64_t, the same for all meters */
    struct buffer text;   /* of each meter: its name, and its amounts, each with a NUL */
    struct buffer meters; /* struct listed_meter, indexing `text` */
};

/* Adds the items of a page, from json_rows_split. ERR_INVALID if they are malformed, ERR_NOMEM. */
MUST_USE enum err report_add(struct report *r, struct bytes meters);
/* False after a message. */
MUST_USE bool report_print(struct report *r, bool is_complete, struct output *out);
void report_release(struct report *r);

/* From --json and the value of --format, which may be NULL. False after a message. */
MUST_USE bool report_read_format(const struct output *out, const char *name, enum report_format *ret_format);
/* For a name or id of up to NAME_BYTES_MAX bytes. An apostrophe keeps a spreadsheet from evaluating it. */
void report_add_text_cell(struct sheet *sheet, const struct output *out, struct bytes text);

#endif
