/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/actions.h"

int ledger_statement(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    (void)o;
    (void)operands;
    return output_usage_error(out, "this build lacks the action");
}
