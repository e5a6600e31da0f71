/* SPDX-License-Identifier: Apache-2.0 */
/* statement_rows: reads one budget's rows from the database, as lineage_row.h asks for them. Each query reads a range
 * of an index. */
#ifndef QUIPU_CLI_LEDGER_STATEMENT_ROWS_H
#define QUIPU_CLI_LEDGER_STATEMENT_ROWS_H

#include "cli/ledger/database.h"
#include "cli/ledger/lineage_row.h"
#include "cli/output.h"

/* A query uses a partial index of schema.c only if it repeats that index's condition. */
#define FIRST_ROWS "(seq = 1 OR parent_chain IS NOT NULL)"
#define EVENT_ROWS "(type = 'unlisted' OR type = 'delete')"
#define UNLISTED_ROWS EVENT_ROWS " AND type = 'unlisted' AND seq > 1 AND change <> '0'"
#define OLDEST_FIRST " ORDER BY at, chain, seq"
#define NEWEST_FIRST " ORDER BY at DESC, chain DESC, seq DESC"
/* Without statistics, SQLite prefers the primary key. */
#define SQLITE_FIRST_ROWS " INDEXED BY quipu_ledger_chains"
#define SQLITE_EVENT_ROWS " INDEXED BY quipu_ledger_events"

struct statement_rows {
    struct row_source source;
    struct database *database;
    const char *budget, *db; /* as they are stored */
    char invalid[256];       /* describes a row that could not be read */
};

void statement_rows_init(struct statement_rows *rows, struct database *d, const char *budget, const char *db);
/* Reports an error of lineage.h that was reading these rows. Always false. */
bool statement_rows_report(const struct statement_rows *rows, const struct output *out, enum err err);

#endif
