/* SPDX-License-Identifier: Apache-2.0 */
/* caps: who may pass which cap. Private to this folder.
 *
 *  (1) Only a writer's step changes the stored cap. A spender's cap applies to its own step alone.
 *  (2) A spender may pass no cap above the stored one, nor above the one that a writer last passed. That can be lower:
 *      a refused step stores no cap, and the stored cap keeps what it has paid (balance_set_cap). The field `cap_limit`
 *      of NAME:sums has the lower cap, and exists only then. */
#ifndef QUIPU_COMMAND_BUDGET_CAPS_H
#define QUIPU_COMMAND_BUDGET_CAPS_H

#include "command/budget/balance.h"

/* For a step that has a cap for this budget, before its amount is checked. A hold that is still open has been granted
 * already, so its resend does not fail. */
void caps_apply(struct balance *b, const struct named_budget *named, bool is_held);
/* The cap that the step's available amount includes. A spender's raise passes none, and is bound by rule (2). */
decimal caps_in_effect(const struct balance *b, const struct named_budget *named);
/* Rule (2). Call it after the step has closed its balances, also if it was refused. */
void caps_store_limits(struct budget_run *r);

#endif
