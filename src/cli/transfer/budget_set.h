/* SPDX-License-Identifier: Apache-2.0 */
/* budget_set: finds the budgets among the keys of an import or export, which come in any order.
 *
 *  (1) A name alone proves nothing. NAME is a budget once one of its rows has a field that only a budget has.
 *  (2) A budget is whole unless an option has omitted one of its keys, or the keys that were taken imply another.
 *  (3) A whole budget replaces the node's. Any other rows are imported as ordinary keys, with a warning. */
#ifndef QUIPU_CLI_TRANSFER_BUDGET_SET_H
#define QUIPU_CLI_TRANSFER_BUDGET_SET_H

#include "cli/output.h"
#include "cli/transfer/columns.h"
#include "cli/transfer/pipeline.h"
#include "cli/transfer/row_table.h"

#define BUDGET_TYPES (1U << DATA_HASH | 1U << DATA_ZSET) /* no import without them replaces a budget */

struct budget_set {
    bool is_partial; /* the options rule out whole budgets */

    struct row_table table; /* facts about each name, and the keys that the input has */
    struct buffer names;    /* a database and a string for each name; `failed` stands for the table too */
    uint32_t databases;     /* a bit for each that has a whole budget */
    bool is_complete;       /* all rows have been seen, so further ones are a second pass */
    struct row *undecided;  /* in the loader's batch: the first row of a key whose next rows may prove a budget */
    bool has_budgets, lacks_tag;
};

/* Notes a key that an option leaves out. */
void budget_set_omit(struct budget_set *set, uint32_t db, struct bytes key);
/* Notes a row, which an option may leave out too. */
void budget_set_add(struct budget_set *set, const struct row *row, bool is_taken);
/* The same for a loader. It sets starts_key where a budget's collection is written first, and warns once if a budget
 * lacks the hash tag that `node` needs. */
void budget_set_load(struct budget_set *set, struct row *row, const struct pipeline *node, bool writes,
                     const struct output *out);
/* Call it after the last row. It warns of budgets that are not whole. False after a message. */
MUST_USE bool budget_set_complete(struct budget_set *set, const struct output *out);
/* Scans the selected database of the node for keys of whole budgets that the input lacks. It deletes them if `writes`,
 * and adds their number to *count. No reply may be outstanding. */
MUST_USE bool budget_set_prune(const struct budget_set *set, struct pipeline *node, uint32_t db, bool writes,
                               uint64_t *count);
/* If the row belongs to a budget without a hash tag, puts braces around the first `parts` parts of its name, also in
 * the row's ids. The row then points into `room`. False after input_fail. */
MUST_USE bool budget_set_tag(const struct budget_set *set, uint64_t parts, struct input *in, struct row *row,
                             struct buffer room[2]);
void budget_set_release(struct budget_set *set);

#endif
