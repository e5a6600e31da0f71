/* SPDX-License-Identifier: Apache-2.0 */
/* delimited: parses CSV and TSV, line by line.
 *
 * The first line that is a header determines the delimiter, and the lines above it are titles. If the schema takes
 * pairs, a name and a number do so too. Lines above those could be damaged rows, so they are an error.
 *
 * TSV without a header is what `quipu list` prints, where quotes and spaces belong to the name. libcsv splits the rest.
 */
#ifndef QUIPU_CLI_TABLE_DELIMITED_H
#define QUIPU_CLI_TABLE_DELIMITED_H

#include "cli/table/table.h"

#include <csv.h>

struct delimited {
    struct table *t;
    struct csv_parser csv;
    struct buffer text, ends; /* the cells of the current row, and a size_t for the end of each */
    struct buffer cells;      /* the same as struct cell */
    uint64_t open_line;       /* where the current row began, if it is incomplete; else 0 */
    uint64_t title_line;      /* the first line that was not recognized, or 0 */
    char title[TABLE_SHOWN_BYTES];
    uint64_t text_line; /* the first of those that is not a comment, or 0 */
    struct {
        struct buffer text;
        uint64_t line;
        size_t cells;
        uint8_t delimiter;
    } likeliest; /* header, until one is recognized: the first line with the most cells */
};

void delimited_init(struct delimited *d, struct table *t);
void delimited_release(struct delimited *d);
/* The line has no line feed, but may end in a carriage return. */
MUST_USE bool delimited_read_line(struct delimited *d, struct bytes line);
MUST_USE bool delimited_finish(struct delimited *d);

#endif
