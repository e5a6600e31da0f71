/* SPDX-License-Identifier: Apache-2.0 */
/* row_history: finds the rows of a file that would undo an earlier row. It does no I/O.
 *
 *  (1) All rows of a key have one type.
 *  (2) A meter has each bucket once, and its buckets get shorter with time: days, then hours, then minutes. A node
 *      keeps them that way, and would drop or merge the others.
 *  (3) With --set, any other value may be set twice. The last one counts, with a warning. Without it, only numbers may
 *      repeat, and they add up.
 *
 * It keeps a 64-bit hash for each key and member. The seed is random, so a collision does not recur. */
#ifndef QUIPU_CLI_TRANSFER_ROW_HISTORY_H
#define QUIPU_CLI_TRANSFER_ROW_HISTORY_H

#include "cli/transfer/row.h"

struct row_history {
    uint64_t seed;
    bool sets;
    uint64_t overwritten; /* rows, by (3) */
    struct seen table;    /* a value is a key's type, or a bucket's number */
};

/* After false, see t->error. */
MUST_USE bool row_history_add(struct row_history *h, struct table *t, const struct row *row);
void row_history_release(struct row_history *h);

#endif
