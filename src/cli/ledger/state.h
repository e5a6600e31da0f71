/* SPDX-License-Identifier: Apache-2.0 */
/* state: the exporter's SQL on quipu_ledger_state. The caller begins and commits the transaction. A function that
 * returns false leaves the reason in database_error. */
#ifndef QUIPU_CLI_LEDGER_STATE_H
#define QUIPU_CLI_LEDGER_STATE_H

#include "cli/ledger/source.h"

#define CONSUMER_BYTES 201

/* The name under which the cluster knows this database. A copy of the database has another. */
MUST_USE bool state_read_consumer(struct database *d, char ret_name[CONSUMER_BYTES]);

/* Gives each source a row `complete_until`, and deletes the others, unless a source may be missing from the list. A new
 * row starts at the earliest time so far: a new shard or region has no older rows, so final periods stay final. */
MUST_USE bool state_write_sources(struct database *d, const struct sources *sources);

/* Records that the source's ledger feeds the database. If another one does, that takes drain.may_take_over; otherwise
 * it only sets *ret_is_occupied. If the new ledger was enabled while the earlier one still wrote rows, as in a move to
 * another cluster, the earlier one's time is made complete, so that the new rows follow it. */
MUST_USE bool state_adopt_ledger(struct database *d, const struct sources *sources, const struct source *source,
                                 bool *ret_is_occupied);

/* The time does not go back. */
MUST_USE bool state_advance(struct database *d, const struct source *source, int64_t until_ms);

#define STATE_CLOSED_UNTIL "closed_until"
#define STATE_CLOSING_UNTIL "closing_until"
#define STATE_CUTOVER "cutover"
#define STATE_FORGOTTEN "forgotten"

/* Each is 0 if there is none. */
struct ledger_times {
    int64_t complete_ms;           /* no earlier row is missing, and none may be added */
    int64_t closed_ms, closing_ms; /* see closing.h; neither is later than complete_ms */
    int64_t cutover_ms;            /* when the present ledger took over, if that is later than its enabling */
    int64_t forgotten_ms;          /* when a source last left the list, perhaps with rows that no other has */
};
MUST_USE bool state_read_times(struct database *d, struct ledger_times *ret_times);
MUST_USE bool state_write_time(struct database *d, const char *name, int64_t ms);

#endif
