/* SPDX-License-Identifier: Apache-2.0 */
/* queue: the rows that wait for the consumer. They are the members of one sorted set, scored by when they were written.
 *
 *  (1) A row is only added and removed, so regions and consumers need no order among them.
 *  (2) A long row is a field of a hash, and its member is only a reference. One commit writes or removes both.
 *  (3) A key names the contents of a row, so a late acknowledgement cannot remove another one after a restore. */
#ifndef QUIPU_COMMAND_LEDGER_QUEUE_H
#define QUIPU_COMMAND_LEDGER_QUEUE_H

#include "command/context.h"
#include "command/ledger/row.h"

#define QUEUE_ROW_BYTES 400u /* what a waiting row counts toward the ledger's share of the memory */

struct row_key {
    int64_t written_ms;
    uint64_t hash;
};

struct queue_size {
    uint64_t rows, rows_max; /* the queue is full at rows_max, which long rows lower */
};
struct queue_size queue_read_size(struct command_context *c);
/* 0 if it is empty. */
int64_t queue_read_oldest_ms(struct command_context *c);

/* Call it in a section. It ignores rows_max. */
MUST_USE enum err queue_add(struct command_context *c, struct bytes encoded_row, int64_t now_ms);

/* The row lasts for the call. Returning false ends the page after it. */
typedef bool ledger_visitor(void *context, struct row_key key, const struct ledger_row *row);
MUST_USE enum err queue_visit(struct command_context *c, uint32_t limit, ledger_visitor *visit, void *context);
/* Sorts the keys, and adds the number of rows that it has removed to *removed. */
MUST_USE enum err queue_remove(struct command_context *c, struct row_key *keys, uint32_t count, uint32_t *removed);

#endif
