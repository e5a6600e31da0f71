/* SPDX-License-Identifier: Apache-2.0 */
/* ledger_sql: the parts of SQL that several queries on quipu_ledger share. They work in both kinds of database. */
#ifndef QUIPU_CLI_LEDGER_LEDGER_SQL_H
#define QUIPU_CLI_LEDGER_LEDGER_SQL_H

#include "cli/ledger/lineage_row.h"

/* A query uses a partial index of schema.c only if it repeats that index's condition. */
#define FIRST_ROWS "(seq = 1 OR parent_chain IS NOT NULL)"
#define EVENT_ROWS "(type = 'unlisted' OR type = 'delete')"
#define UNLISTED_ROWS EVENT_ROWS " AND type = 'unlisted' AND seq > 1 AND change <> '0'"
/* Without statistics, SQLite prefers the primary key. */
#define SQLITE_FIRST_ROWS " INDEXED BY quipu_ledger_chains"
#define SQLITE_EVENT_ROWS " INDEXED BY quipu_ledger_events"

/* ROWS_CHAINS of row_source.h. */
#define CHAIN_ROWS "chain <> '" LINEAGE_CORRECTIONS "' AND (provisional OR chain <> '" LINEAGE_PROVISIONAL "')"
#define HAS_DETAIL(NAME) "CAST(detail AS text) LIKE '%\"" NAME "\"%'"
#define OLDEST_FIRST " ORDER BY at, chain, seq"
#define NEWEST_FIRST " ORDER BY at DESC, chain DESC, seq DESC"

/* Defines `budgets`, with the budget and db of the next 1,000 names after $1. Rows with a db of NULL are to be ignored.
 * It skips through the primary key, so its time does not depend on the number of rows. */
#define BUDGETS_AFTER                                                                                                  \
    "WITH RECURSIVE names (name, number) AS (SELECT (SELECT min(budget) FROM quipu_ledger WHERE budget > $1), 1"       \
    " UNION ALL SELECT (SELECT min(budget) FROM quipu_ledger WHERE budget > name), number + 1"                         \
    " FROM names WHERE name IS NOT NULL AND number < 1000),"                                                           \
    " budgets (budget, db) AS (SELECT name, (SELECT min(db) FROM quipu_ledger WHERE budget = name) FROM names"         \
    " UNION ALL SELECT budget, (SELECT min(db) FROM quipu_ledger WHERE budget = k.budget AND db > k.db)"               \
    " FROM budgets AS k WHERE db IS NOT NULL)"
/* For a subquery on the budget `k`. */
#define OF_BUDGET(INDEX) " FROM quipu_ledger" INDEX " WHERE budget = k.budget AND db = k.db"

#endif
