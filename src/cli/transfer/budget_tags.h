/* SPDX-License-Identifier: Apache-2.0 */
/* budget_tags: renames budgets for a cluster with shards (--tag-budgets), together with the ids that contain a name. */
#ifndef QUIPU_CLI_TRANSFER_BUDGET_TAGS_H
#define QUIPU_CLI_TRANSFER_BUDGET_TAGS_H

#include "cli/transfer/budget_set.h"

/* Starts as zeroes, except for `parts`. */
struct budget_tagger {
    uint64_t parts; /* of a name, between its colons, that get the braces */

    struct whole_budget budget; /* the latest result */
    bool shares_requests;       /* of that budget: a request names further budgets, so its digest cannot be renewed */
    struct buffer name, text;
};

/* The script gave a budget no mark until its first hold or credit. Such a budget needs a tag too, so this declares it
 * if the row is one of its requests. */
void budget_tags_find_unmarked(struct budget_set *set, const struct row *row);
/* Sets t->budget to a budget of the set under its new name. ERR_EXISTS: the set has that name too. ERR_TOO_LONG,
 * ERR_NOMEM. */
MUST_USE enum err budget_tagger_rename(struct budget_tagger *t, const struct budget_set *set,
                                       const struct whole_budget *from);
void budget_tagger_release(struct budget_tagger *t);

#endif
