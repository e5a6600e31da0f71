/* SPDX-License-Identifier: Apache-2.0 */
/* event_reader: turns the rows of a table (table/table.h) into events. It does no I/O.
 *
 *  (1) Every event has an id and a time, so a node counts it once however often it is sent.
 *  (2) A row without an id gets "row:TIME:AMOUNT:N", and ":SOURCE" if there is one. TIME is in Unix ms, AMOUNT is in
 *      canonical form, and the row is the Nth with this meter, time and amount. So the set of ids does not depend on
 *      the order or spelling of the rows, and appending only adds to it. Nodes remember these ids: keep the format.
 *      With column options, AMOUNT is followed by "/" and a hash of the row's other cells, if it has any. That hash
 *      ignores empty cells, and the order of the columns.
 *  (3) Rows with the same meter, id and minute are one event. Those whose amount differs from the first are refused. A
 *      node would refuse them within its id window, but ignore them later. In another minute, the id is a new event,
 *      with a warning.
 *  (4) Rows that are skipped still count towards N, so that the others have the same ids as without skipping. */
#ifndef QUIPU_CLI_METERS_EVENT_READER_H
#define QUIPU_CLI_METERS_EVENT_READER_H

#include "cli/meters/event_columns.h"

#define EVENT_SOURCE_BYTES_MAX 128
#define LAYOUTS_REPORTED_MAX 4u

struct event_row {
    uint64_t line;
    const char *refusal; /* why the row is not an event; or NULL, and the other members are set */
    struct bytes name, amount, id;
    int64_t at_ms;
    bool is_repeat; /* of an earlier row with this id */
    bool has_derived_id;
};

/* The caller sets the first group, and the table's options. */
struct event_reader {
    struct table table;
    struct event_columns columns;
    bool (*consume)(void *context, const struct event_row *row); /* the row is valid during the call; false stops */
    void (*omit)(void *context, const struct event_row *row);    /* a valid row that is left out; may be NULL */
    void *context;
    int64_t from_ms;                           /* earlier events are left out */
    struct bytes default_amount, default_time; /* for rows without one; may be empty */
    struct bytes source;

    bool has_two_times, has_contradiction; /* the last row with a valid time: it also has a date, which disagrees */
    struct seen
        earlier;       /* by meter, id and minute, a hash of the amount; without an id, the number of identical rows */
    struct seen names; /* and their lower-case forms */
    uint32_t filled_columns; /* a bit for each that had a value in an event */
    struct buffer name;

    /* Of the header, or of the last JSON object. */
    size_t currency;            /* its position, or NO_COLUMN */
    struct buffer title_hashes; /* a uint64_t for each position; 0 if the event has its content anyway */
    uint64_t reported[LAYOUTS_REPORTED_MAX];
    uint32_t reported_count;
};

void event_reader_init(struct event_reader *r);
void event_reader_release(struct event_reader *r);

#endif
