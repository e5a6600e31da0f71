/* SPDX-License-Identifier: Apache-2.0 */
/* exporter: what the tasks of `quipu ledger export` share. export.c runs them in turns, in one thread. A turn handles
 * at most one page, so no task can starve another.
 *
 * 1. A row is acknowledged only after the transaction that holds it is committed.
 * 2. Nothing is stored from a source before its ledger is known to belong to this database.
 * 3. A row that is stored again changes nothing. So the exporter may be killed at any point, and several may run. */
#ifndef QUIPU_CLI_LEDGER_EXPORTER_H
#define QUIPU_CLI_LEDGER_EXPORTER_H

#include "cli/ledger/state.h"
#include "cli/ledger/vanished.h"

#define POLL_INTERVAL_MS 1000
#define REPLICATION_PAUSE_MS 50 /* for an acknowledgement to reach the other nodes */

struct exporter {
    const struct options *options;
    const struct output *out;
    struct database *database; /* NULL while it is unreachable */
    char consumer[CONSUMER_BYTES];
    struct sources sources;
    struct vanished vanished;
    bool needs_closing;
    bool is_ahead; /* the database is complete until a time that a node has not reached */
    uint64_t added_rows;
    uint64_t progress_ms; /* when the run last came closer to its end */
};

enum turn {
    TURN_DONE,
    TURN_NODE_FAILED,     /* the reason is in the request */
    TURN_DATABASE_FAILED, /* the reason is in database_error */
};

#endif
