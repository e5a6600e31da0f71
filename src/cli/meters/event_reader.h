/* SPDX-License-Identifier: Apache-2.0 */
/* event_reader: turns the rows that transfer/row_reader.h finds in a file into events. It does no I/O.
 *
 *  (1) Every event has an id and a time, so a node counts it once however often it is sent.
 *  (2) A row without an id gets "row:TIME:AMOUNT:N", and ":SOURCE" if there is one. TIME is in Unix ms, AMOUNT is in
 *      canonical form, and the row is the Nth with this meter, time and amount. So the set of ids does not depend on
 *      the order or spelling of the rows, and appending only adds to it. Nodes remember these ids: keep the format.
 *  (3) Of the rows that have the same meter and id but differ otherwise, all but the first are refused. A node would
 *      ignore them within its id window, but count them in a later run. */
#ifndef QUIPU_CLI_METERS_EVENT_READER_H
#define QUIPU_CLI_METERS_EVENT_READER_H

#include "cli/meters/event_time.h"
#include "cli/transfer/columns.h"
#include "cli/transfer/row_table.h"

#define EVENT_SOURCE_BYTES_MAX 128

struct event_row {
    uint64_t line;
    const char *refusal; /* why the row is not an event; or NULL, and the other members are set */
    struct bytes name, amount, id;
    int64_t at_ms;
    bool is_repeat; /* of an earlier row with this id */
};

/* The caller sets the members up to `seed`, and the layout, warn and context of `input`. */
struct event_reader {
    struct input input;
    bool (*consume)(void *context, const struct event_row *row); /* the row is valid during the call; false stops */
    struct time_rules times;
    uint8_t decimal_mark;                      /* a point or a comma; 0: not given */
    struct bytes default_amount, default_time; /* for rows without one; may be empty */
    struct bytes source;
    uint64_t seed; /* random, so that a hash collision does not recur */

    bool has_decimal_commas;
    struct row_table earlier; /* by meter and id, a hash of the rest; without an id, the number of identical rows */
};

/* Afterwards, r->input is ready for a row_reader. */
void event_reader_start(struct event_reader *r);
void event_reader_release(struct event_reader *r);

#endif
