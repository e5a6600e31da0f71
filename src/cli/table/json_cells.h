/* SPDX-License-Identifier: Apache-2.0 */
/* json_cells: reads a JSON object as a row of cells. A nested value's title is its path, such as data.items.0.tokens.
 * Numbers keep their digits. Building jansson's tree would take longer than loading the row. */
#ifndef QUIPU_CLI_TABLE_JSON_CELLS_H
#define QUIPU_CLI_TABLE_JSON_CELLS_H

#include "cli/table/cell.h"

/* Zero-initialize it. */
struct json_cells {
    struct reader rest;
    struct buffer path, decoded; /* the current title; the last string that was not plain ASCII */
    struct buffer cells, copies; /* struct cell; in order, their titles and texts that are not in the object */
};

/* The row is valid until the next call, and has views into `object`. ERR_INVALID; ERR_TOO_LONG if it is nested too
 * deeply; ERR_NOMEM. */
MUST_USE enum err json_cells_read(struct json_cells *j, struct bytes object, struct cells *ret_row);
void json_cells_release(struct json_cells *j);

#endif
