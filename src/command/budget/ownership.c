/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/ownership.h"

#include "command/budget/run.h"

bool budget_exists(struct command_context *c, struct bytes name)
{
    if (name.len == 0 || name.len > BUDGET_NAME_BYTES_MAX || !budget_is_permitted(c, name)) return false;
    struct budget_key_room room;
    uint64_t commit;
    (void)command_lock_key(c, budget_part_key(name, PART_SUMS, &room));
    const bool exists = budget_is_marked(c->service, c->db, name, &commit);
    command_depend_on(c, commit);
    return exists;
}

bool budget_owns_key(struct command_context *c, struct bytes key, const struct read_result *reading)
{
    return budget_exists(c, budget_owner_of(c->service, c->db, key)) || (!reading->exists && budget_exists(c, key));
}
