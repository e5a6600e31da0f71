/* SPDX-License-Identifier: Apache-2.0 */
/* ownership: the budgets that a user may know of, and their keys. budget_guard.h has the rules. */
#ifndef QUIPU_COMMAND_BUDGET_OWNERSHIP_H
#define QUIPU_COMMAND_BUDGET_OWNERSHIP_H

#include "command/context.h"

/* Whether the user may list a budget of this name. It may replace the held key locks, and counts no read. */
bool budget_exists(struct command_context *c, struct bytes name);
/* Likewise, whether the key is part of such a budget or, if it does not exist, has the name of one. */
bool budget_owns_key(struct command_context *c, struct bytes key, const struct read_result *reading);

/* The budgets that a scan has found, so that it reads the marks of each only once. One that is deleted meanwhile keeps
 * its keys until the scan ends. */
struct known_budgets {
    uint64_t *hashes; /* of their names; a new one replaces the one in its slot */
    size_t slots;
};

/* ERR_NOMEM. */
MUST_USE enum err known_budgets_init(struct known_budgets *known, uint64_t keys);
void known_budgets_release(struct known_budgets *known);
/* budget_owns_key for a key that exists. */
bool known_budgets_own_key(struct known_budgets *known, struct command_context *c, struct bytes key,
                           const struct read_result *reading);

#endif
