/* SPDX-License-Identifier: Apache-2.0 */
/* dump: reads all keys of a budget, for an export. Each page is read in one atomic section, so a budget that fits in
 * one page is that of one moment. A larger one is that only if a second dump returns the same rows. */
#ifndef QUIPU_COMMAND_BUDGET_DUMP_H
#define QUIPU_COMMAND_BUDGET_DUMP_H

#include "command/budget/call.h"

/* Fills call->rows with dump rows, and call->cursor. The call has passed budget_call_check for a step that reads one
 * budget. `count` is about the number of rows wanted. ERR_NOT_FOUND: there is no such budget. ERR_INVALID, and the
 * errors of the keyspace. */
MUST_USE enum err budget_dump(struct command_context *c, struct budget_call *call, struct bytes cursor, uint32_t count);

#endif
