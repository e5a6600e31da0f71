/* SPDX-License-Identifier: Apache-2.0 */
/* key_reader: the columns of `quipu import`. It turns the rows of a table (table/table.h) into rows of keys.
 *
 * Only an export names the database of each row, so such a row is taken as Quipu wrote it. */
#ifndef QUIPU_CLI_TRANSFER_KEY_READER_H
#define QUIPU_CLI_TRANSFER_KEY_READER_H

#include "cli/table/table.h"
#include "cli/transfer/row.h"

struct key_reader {
    struct table table;
    row_consumer *consume; /* also gets the valid rows that --skip omits, since a budget must not lose some unnoticed */
    void *context;
    bool has_types; /* the user has named some, so the columns of other types than counters need no column `type` */
    struct buffer text;
};

/* The caller has set the consumer, `has_types` and the table's options. */
void key_reader_init(struct key_reader *r);
void key_reader_release(struct key_reader *r);

#endif
