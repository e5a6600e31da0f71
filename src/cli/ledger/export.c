/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/actions.h"
#include "cli/ledger/database.h"

int ledger_export(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    (void)o;
    struct database *d;
    char error[DATABASE_ERROR_BYTES];
    if (database_open(operands->database, DATABASE_WRITE, &d, error) != ERR_OK) {
        output_error(out, "%s", error);
        return EXIT_FAILED;
    }
    database_close(d);
    return EXIT_OK;
}
