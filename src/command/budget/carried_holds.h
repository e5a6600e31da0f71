/* SPDX-License-Identifier: Apache-2.0 */
/* carried_holds: keeps the sums of carried.h in step with the stored holds. Private to this folder.
 *
 * Only a hold that begins while credit is carried over stores its mark, as a field of NAME:sums. All other holds are
 * older than every carry-over. So the end of a credit takes one write, however many holds are open.
 *
 * `request` is the name of a request's key. */
#ifndef QUIPU_COMMAND_BUDGET_CARRIED_HOLDS_H
#define QUIPU_COMMAND_BUDGET_CARRIED_HOLDS_H

#include "command/budget/terms.h"

/* 0 if it has none. */
int64_t carried_holds_mark(struct terms *t, struct bytes request);

/* Takes out the holds that have expired by this time, and lets their credit lapse. */
void carried_holds_expire(struct terms *t, int64_t until_ms, decimal lasting);
/* Steps below `strict` end holds without storing the sums. So this counts all holds again unless they
 * add up to `held`. */
void carried_holds_verify(struct terms *t, decimal held);

void carried_holds_begin(struct terms *t, struct bytes request, decimal amount);
/* The increase counts as a new hold, so it cannot use the credit that is carried already. */
void carried_holds_raise(struct terms *t, struct bytes request, decimal amount, decimal raised);
/* Counts an open hold once more or once less. */
void carried_holds_count(struct terms *t, struct bytes request, decimal amount, int sign);
/* For each hold that is removed. The amount is 0 if it has expired. */
void carried_holds_end(struct terms *t, struct bytes request, decimal amount);
/* Before the first `count` holds are removed, which have expired. */
void carried_holds_sweep(struct terms *t, uint32_t count);

#endif
