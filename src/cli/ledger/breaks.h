/* SPDX-License-Identifier: Apache-2.0 */
/* breaks: collects the breaks of a statement or of balances, and reports them. */
#ifndef QUIPU_CLI_LEDGER_BREAKS_H
#define QUIPU_CLI_LEDGER_BREAKS_H

#include "cli/ledger/losses.h"
#include "cli/ledger/period.h"
#include "cli/ledger/statement_report.h"

#define LISTED_BREAKS_MAX 100u

/* Set `report`, and zero the rest. */
struct breaks {
    const struct ledger_report *report;
    const char *budget; /* that the next breaks belong to, if they are of several */
    uint64_t count;
    struct listed_break {
        struct row_summary row; /* none for a loss that concerns all budgets */
        char budget[80], reason[200];
    } listed[LISTED_BREAKS_MAX];
};

void breaks_add(struct breaks *b, const struct chain_break *found);
/* `row` may be none. */
void breaks_add_loss(struct breaks *b, const struct loss *loss, const struct row_summary *row);
/* Writes the members `breaks` and `breaks_count` of a statement, after a comma. */
void breaks_print_json(const struct breaks *b);
/* Writes them to standard error. Returns EXIT_BREAK if there are any, and otherwise `status`. */
int breaks_report(const struct breaks *b, int status);

#endif
