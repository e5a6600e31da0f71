/* SPDX-License-Identifier: Apache-2.0 */
/* transfer: the encoding of a forwarded step and of its result (docs/internals/FORMATS.md).
 *
 * A step carries its arguments as text, and the user's prefixes, since its reservation may name further budgets. It
 * carries the user's name for the ledger. There is no encoding for errors: the origin runs a step that has failed, and
 * so finds the error itself. */
#ifndef QUIPU_COMMAND_BUDGET_TRANSFER_H
#define QUIPU_COMMAND_BUDGET_TRANSFER_H

#include "command/budget/call.h"

void transfer_write_step(const struct command_context *c, struct budget_call *call, struct buffer *out);

struct forwarded_user {
    struct user user; /* it keeps its name unless the step has one */
    char name[USER_NAME_BYTES_MAX + 1];
    struct buffer prefixes; /* the caller releases it */
};
/* Fills in a zeroed call and user, and sets c->db. They borrow from the step. False: the step is malformed, or an
 * allocation has failed. */
bool transfer_read_step(struct bytes step, struct command_context *c, struct forwarded_user *user,
                        struct budget_call *call);
void transfer_write_result(const struct budget_call *call, struct buffer *out);
/* For a call that has been checked. False: the result is malformed. */
bool transfer_read_result(struct bytes result, struct budget_call *call);

#endif
