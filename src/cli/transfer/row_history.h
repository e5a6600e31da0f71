/* SPDX-License-Identifier: Apache-2.0 */
/* row_history: finds the rows of a file that would undo an earlier row. It does no I/O.
 *
 *  (1) All rows of a key have one type.
 *  (2) A meter has each bucket once, and its buckets get shorter with time: days, then hours, then minutes. A node
 *      keeps them that way, and would drop or merge the others.
 *  (3) Any other value may be set twice. The last one counts, and the input gets a warning.
 *
 * It keeps a 64-bit hash for each key and member. The seed is random, so a collision does not recur. */
#ifndef QUIPU_CLI_TRANSFER_ROW_HISTORY_H
#define QUIPU_CLI_TRANSFER_ROW_HISTORY_H

#include "cli/transfer/columns.h"
#include "cli/transfer/row_table.h"

struct row_history {
    uint64_t seed;
    bool sets;              /* otherwise rows are added, and may repeat */
    uint64_t overwritten;   /* rows, by (3) */
    struct row_table table; /* a value is a key's type, or a bucket's number */
};

/* After false, see in->error. */
MUST_USE bool row_history_add(struct row_history *h, struct input *in, const struct row *row);
void row_history_release(struct row_history *h);

#endif
