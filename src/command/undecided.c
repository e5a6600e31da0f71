/* SPDX-License-Identifier: Apache-2.0 */
#include "command/undecided.h"

#include "command/budget/run.h"

bool command_key_is_undecided(const struct command_context *c, struct bytes name)
{
    return command_has_undecided_keys(c) && key_name_is_valid(name) &&
           undecided_keys_include(&c->service->waits->options.strict->undecided,
                                  keyspace_hash_key(c->service->keyspace, name));
}

static bool has_undecided_part(const struct command_context *c, struct bytes budget)
{
    struct key_room room;
    if (budget.len == 0 || budget.len > ID_BYTES_MAX) return false;
    for (enum budget_part part = 0; part < PARTS; part++) {
        if (command_key_is_undecided(c, name_join(budget, part_suffixes[part], &room))) return true;
    }
    return false;
}

bool command_budget_is_undecided(const struct command_context *c, const struct budget_call *call)
{
    if (!command_has_undecided_keys(c)) return false;
    bool is_undecided = call->count == 0; /* a listing */
    for (uint32_t i = 0; i < call->count; i++) is_undecided |= has_undecided_part(c, call->budgets[i].name);
    for (uint32_t i = 0; i < call->limits_count; i++) is_undecided |= command_key_is_undecided(c, call->limits[i].name);
    for (uint32_t i = 0; i < call->meters_count; i++) is_undecided |= command_key_is_undecided(c, call->meters[i].name);
    return is_undecided;
}
