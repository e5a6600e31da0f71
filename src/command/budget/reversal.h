/* SPDX-License-Identifier: Apache-2.0 */
/* reversal: refunds and revocations. Private to this folder.
 *
 *  (1) A revocation lowers its top-up by an amount, or to 0. It takes only what is left: what the top-up has paid
 *      stays paid.
 *  (2) Revoked money never comes back. A refund to lasting credit first restores what that has paid since the latest
 *      revocation. The rest lapses, up to what the revoked amounts had paid, as a further revocation.
 *  (3) What revoked amounts have paid never counts as use of the cap, which the first allowance would forgive. */
#ifndef QUIPU_COMMAND_BUDGET_REVERSAL_H
#define QUIPU_COMMAND_BUDGET_REVERSAL_H

#include "command/budget/balance.h"

/* Whether the budget has had the call's revocation of this top-up. */
bool reversal_is_revoked(struct budget_run *r, struct bytes name, struct bytes topup_request);
/* Fails if the call's revoke_id was used for another amount. */
void reversal_check_id(struct balance *b, struct bytes topup_request);
/* Runs the call's revocation, which the budget has not had yet. */
void reversal_revoke(struct balance *b, const struct credit *topup);
/* For a refund that the budget does not have yet. */
void reversal_refund(struct balance *b, const struct credit *refund);

#endif
