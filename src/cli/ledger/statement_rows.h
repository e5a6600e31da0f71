/* SPDX-License-Identifier: Apache-2.0 */
/* statement_rows: reads one budget's rows from the database, as row_source.h asks for them. Each query reads a range
 * of an index. */
#ifndef QUIPU_CLI_LEDGER_STATEMENT_ROWS_H
#define QUIPU_CLI_LEDGER_STATEMENT_ROWS_H

#include "cli/ledger/database.h"
#include "cli/ledger/row_source.h"
#include "cli/output.h"

struct statement_rows {
    struct row_source source;
    struct database *database;
    const char *budget, *db; /* as they are stored */
    char invalid[256];       /* describes a row that could not be read */
};

void statement_rows_init(struct statement_rows *rows, struct database *d, const char *budget, const char *db);
/* Fails the source because of this column of a row. */
void statement_rows_refuse(struct statement_rows *rows, const char *chain, const char *seq, const char *column);
/* Reports the source's failure; ERR_NOT_FOUND means that the budget has no rows. Always false. */
bool statement_rows_report(const struct statement_rows *rows, const struct output *out);

/* Call it once in a transaction that reads rows. False leaves the reason in database_error. */
MUST_USE bool statement_rows_prefer_indexes(struct database *d);

#endif
