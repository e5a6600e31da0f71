/* SPDX-License-Identifier: Apache-2.0 */
/* plan_order: recognizes the plans that a payment provider's webhooks deliver late or twice. Private to this folder.
 *
 *  (1) `as_of` orders the plans that have one. Calls with the same `as_of` each apply once. The restart of the latest
 *      event is the latest restart, whatever its start.
 *  (2) Where that gives no order, the starts of the restarts do. An earlier one than the latest is outdated, and one
 *      that begins no period keeps a scheduled change. A scheduled restart is not replaced by an earlier one.
 *  (3) Once a budget has had a restart, a scheduled change counts as one when it takes effect. So a repeated webhook
 *      does not undo a cancellation.
 *
 * The state is a struct plan_order. Only a call with `restart` or `as_of` creates it. */
#ifndef QUIPU_COMMAND_BUDGET_PLAN_ORDER_H
#define QUIPU_COMMAND_BUDGET_PLAN_ORDER_H

#include "command/budget/plan_change.h"

struct plan_order plan_order_load(const struct terms *t);
/* Applies the change, unless it is outdated or repeated, which it notes in the run's call. */
void plan_order_apply(struct balance *b, struct plan_change *c);

#endif
