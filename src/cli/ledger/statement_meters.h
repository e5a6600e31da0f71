/* SPDX-License-Identifier: Apache-2.0 */
/* statement_meters: the sums of `statement --by meter`. A refund lowers them, and a correction has their sign already.
 */
#ifndef QUIPU_CLI_LEDGER_STATEMENT_METERS_H
#define QUIPU_CLI_LEDGER_STATEMENT_METERS_H

#include "cli/ledger/row_source.h"
#include "cli/ledger/statement_report.h"

/* Starts as zeroes. */
struct statement_meters {
    struct meter_sum *items;
    uint32_t count, cap;
    json_t *indexes; /* by name */
};

/* `meters` are those of the row. False if they are invalid; other failures are left in the source. */
MUST_USE bool statement_meters_add(struct statement_meters *m, struct row_source *source, const struct lineage_row *row,
                                   const json_t *meters);
/* Writes a row for each meter, in the order of their names. Call it once. */
void statement_meters_print(struct statement_meters *m, struct ledger_report *r);
void statement_meters_release(struct statement_meters *m);

#endif
