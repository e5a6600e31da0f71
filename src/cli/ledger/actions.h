/* SPDX-License-Identifier: Apache-2.0 */
/* actions: the actions of `quipu ledger`. Each returns an exit status. commands/ledger.c has checked the number of
 * operands, and that each option applies. `database` is the operand, or else the value of DATABASE_VARIABLE. */
#ifndef QUIPU_CLI_LEDGER_ACTIONS_H
#define QUIPU_CLI_LEDGER_ACTIONS_H

#include "cli/options.h"
#include "cli/output.h"

struct ledger_operands {
    const char *database, *budget, *target; /* NULL if the action has none */
};

typedef int ledger_action(const struct options *o, struct output *out, const struct ledger_operands *operands);

ledger_action ledger_enable, ledger_disable, ledger_show_status, ledger_export;
/* These contact no node, so the connection's fields of the options are not set. */
ledger_action ledger_statement, ledger_balances, ledger_copy, ledger_erase;

#endif
