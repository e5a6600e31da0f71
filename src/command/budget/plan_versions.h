/* SPDX-License-Identifier: Apache-2.0 */
/* plan_versions: stores a budget's plan, and merges the plans that regions have stored at once. Private to this folder.
 * test/model/plan_merge.py is its model.
 *
 * A merge keeps only the latest write of the fields `allowance` and `plan_order`, which may be that of an older event.
 * So a budget that has a plan_order also stores both as a *version*, in a field that is named after a hash of its text.
 * A member of the history has the same name, so that the version can be found.
 *
 *  (1) A new version replaces all that its step has read. So a budget has at most one for each region.
 *  (2) The field `allowance` names its version. The fields are the plan while the budget has no other version.
 *  (3) Otherwise the versions count as calls that have arrived in the order of their times, and plan_order.h says which
 *      are outdated. The next strict step stores the result.
 *  (4) Release 0.9.0 writes only the fields, and without a stamp. They stay unless a version has a later `as_of`. */
#ifndef QUIPU_COMMAND_BUDGET_PLAN_VERSIONS_H
#define QUIPU_COMMAND_BUDGET_PLAN_VERSIONS_H

#include "command/budget/terms.h"

struct plan_version {
    struct plan_state state;
    struct plan_order order;
};

struct plan_merge {
    struct plan_version result;
    decimal allowance_max; /* of the versions that were set in the current period */
};

/* Rules (2) to (4). `stored` is the stamp of the field `allowance`. False if the fields are the plan, and no version
 * needs to be replaced. */
bool plan_versions_merge(const struct terms *t, const struct plan_stamp *stored, struct plan_merge *ret_merge);
/* The stored fields, or the result of their merge. */
struct plan_merge plan_versions_read(const struct terms *t);

/* Stores the plan of the terms with this order. */
void plan_versions_store(struct terms *t, const struct plan_order *o);
/* For a scheduled change that has taken effect or was undone, which needs no new version. */
void plan_versions_store_stage(struct terms *t);

#endif
