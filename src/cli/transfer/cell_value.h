/* SPDX-License-Identifier: Apache-2.0 */
/* cell_value: absent values and amounts in files of events or budgets. Their spelling depends on the file's format. */
#ifndef QUIPU_CLI_TRANSFER_CELL_VALUE_H
#define QUIPU_CLI_TRANSFER_CELL_VALUE_H

#include "cli/transfer/columns.h"

/* One for each file. */
struct amount_rules {
    uint8_t decimal_mark;    /* a point or a comma; 0: not given */
    bool has_decimal_commas; /* in an earlier cell */
};

struct amount_room {
    struct cell_number money, amount;
    struct decimal_text exact;
    struct bytes currency; /* in the cell; may be empty */
};

/* The text without its padding. Empty if it stands for an absent value. */
struct bytes cell_value(const struct input *in, struct bytes text);
/* Returns NULL, or the end of a sentence that says why the cell was rejected. The amount is in canonical form, and is a
 * view of *room. */
const char *cell_value_amount(const struct input *in, struct amount_rules *rules, struct bytes cell,
                              struct amount_room *room, struct bytes *ret_amount);
/* From --decimal. False after a message. */
MUST_USE bool amount_rules_read(const struct option_flags *flags, const struct output *out, struct amount_rules *rules);

#endif
