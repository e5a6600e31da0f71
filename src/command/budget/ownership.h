/* SPDX-License-Identifier: Apache-2.0 */
/* ownership: the budgets that a user may know of, and their keys. budget_guard.h has the rules. */
#ifndef QUIPU_COMMAND_BUDGET_OWNERSHIP_H
#define QUIPU_COMMAND_BUDGET_OWNERSHIP_H

#include "command/context.h"

/* Whether the user may list a budget of this name. It may replace the held key locks, and counts no read. */
bool budget_exists(struct command_context *c, struct bytes name);
/* Likewise, whether the key is part of such a budget or, if it does not exist, has the name of one. */
bool budget_owns_key(struct command_context *c, struct bytes key, const struct read_result *reading);

#endif
