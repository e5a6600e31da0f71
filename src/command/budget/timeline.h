/* SPDX-License-Identifier: Apache-2.0 */
/* timeline: dates the credit that has lapsed while holds have expired. Private to this folder.
 *
 * Loading a budget ends its credit as if only the holds that are open now had been open. But an earlier read has shown
 * the credit that was carried for a hold that has since expired, and the ledger must not contradict that. */
#ifndef QUIPU_COMMAND_BUDGET_TIMELINE_H
#define QUIPU_COMMAND_BUDGET_TIMELINE_H

#include "command/budget/balance.h"

/* Replaces terms.events with what reads would have shown before each of the latest holds expired. The sum of the
 * changes stays the same. It loads the terms once more, and then follows each of those holds without reading the
 * others. Call it before the step has changed the balance. */
void timeline_follow_holds(struct balance *b);

#endif
