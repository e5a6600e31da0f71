/* SPDX-License-Identifier: Apache-2.0 */
/* json_cells: reads a JSON object as a row of cells. A nested value's title is its path, such as data.items.0.tokens.
 * Numbers keep their digits. Building jansson's tree would take longer than recording the event, so jansson only
 * decodes the strings that need it. */
#ifndef QUIPU_CLI_METERS_JSON_CELLS_H
#define QUIPU_CLI_METERS_JSON_CELLS_H

#include "cli/transfer/columns.h"

/* Zero-initialize it. */
struct json_cells {
    struct bytes rest;         /* of the object */
    struct buffer path;        /* of the current value */
    struct buffer cells, text; /* struct row_cell; the title and the text of each, in order */
};

/* The row is valid until the next call. ERR_INVALID; ERR_TOO_LONG if it is nested too deeply; ERR_NOMEM. */
MUST_USE enum err json_cells_read(struct json_cells *j, struct bytes object, struct row_cells *ret_row);
void json_cells_release(struct json_cells *j);

#endif
