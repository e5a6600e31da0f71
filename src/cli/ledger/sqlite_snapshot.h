/* SPDX-License-Identifier: Apache-2.0 */
/* sqlite_snapshot: reads a SQLite file without the files -wal and -shm.
 *
 * SQLite needs them even to read, but its shell deletes them on exit, and a backup has none. A user without write
 * access cannot create them, or would create files that the exporter cannot write. So this user opens the database as
 * immutable, and checks after each query that it really has not changed. */
#ifndef QUIPU_CLI_LEDGER_SQLITE_SNAPSHOT_H
#define QUIPU_CLI_LEDGER_SQLITE_SNAPSHOT_H

#include "cli/ledger/database.h"

#include <sqlite3.h>
#include <sys/stat.h>

struct sqlite_snapshot {
    sqlite3 *lock_holder; /* NULL if the file is read in the ordinary way */
    struct stat status;
};

/* *handle is read-only and not used yet. If it cannot work, it is replaced. Close the snapshot in any case. */
MUST_USE bool sqlite_snapshot_open(struct sqlite_snapshot *snapshot, struct database *d, sqlite3 **handle);
/* Fails if the file has changed, so that the results so far may be wrong. */
MUST_USE bool sqlite_snapshot_check(const struct sqlite_snapshot *snapshot, struct database *d);
void sqlite_snapshot_close(struct sqlite_snapshot *snapshot);

#endif
