/* SPDX-License-Identifier: Apache-2.0 */
/* reversal: refunds and revocations. Private to this folder.
 *
 *  (1) A revocation ends what is left of its top-up. What the top-up has paid stays paid.
 *  (2) Revoked money never comes back. A refund to lasting credit first restores what that has paid since the latest
 *      revocation. The rest lapses, up to what the revoked top-ups had paid, as a further revocation. */
#ifndef QUIPU_COMMAND_BUDGET_REVERSAL_H
#define QUIPU_COMMAND_BUDGET_REVERSAL_H

#include "command/budget/balance.h"

/* For a top-up that has not been revoked yet. */
void reversal_revoke(struct balance *b, struct credit topup);
/* For a refund that the budget does not have yet. */
void reversal_refund(struct balance *b, const struct credit *refund);

#endif
