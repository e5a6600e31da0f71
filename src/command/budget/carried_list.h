/* SPDX-License-Identifier: Apache-2.0 */
/* carried_list: the holds that keep carried credit, by name. Private to this folder.
 *
 * Steps below `strict`, release 0.7.0 and holds.lua end holds without dividing their costs. The sums then show only
 * how much is no longer held, and how much was spent on any request. The list says which holds have ended, and their
 * records say what each has cost.
 *
 *  (1) A step that stores carried credit also stores the list, as a field of NAME:sums, unless too many holds are open.
 *  (2) A list is used only if it adds up to the stored sum of those holds, since release 0.8.0 does not update it. */
#ifndef QUIPU_COMMAND_BUDGET_CARRIED_LIST_H
#define QUIPU_COMMAND_BUDGET_CARRIED_LIST_H

#include "command/budget/terms.h"

void carried_list_store(struct terms *t);
/* Before a division: keeps carried credit from paying more for the ended holds than they have cost. `stored_sum` is
 * that of rule (2), as of stored_ms. It may end the run, as run_require_all_locks does. */
void carried_list_apply(struct terms *t, decimal stored_sum, int64_t stored_ms);

#endif
