/* SPDX-License-Identifier: Apache-2.0 */
/* schema: the ledger's tables. Their names and columns are a public interface. */
#ifndef QUIPU_CLI_LEDGER_SCHEMA_H
#define QUIPU_CLI_LEDGER_SCHEMA_H

#include "cli/ledger/database.h"

/* Checks the tables' version. With DATABASE_WRITE, it first creates them if they are missing. Fails as
 * database_open, with the reason in database_error. */
MUST_USE enum err schema_prepare(struct database *d);

#endif
