/* SPDX-License-Identifier: Apache-2.0 */
#include "command/undecided.h"

#include "command/budget/run.h"

typedef bool key_test(const struct command_context *c, struct bytes name);

static bool includes(const struct command_context *c, struct undecided_keys *keys, struct bytes name)
{
    return key_name_is_valid(name) && undecided_keys_include(keys, keyspace_hash_key(c->service->keyspace, name));
}

bool command_key_is_undecided(const struct command_context *c, struct bytes name)
{
    return command_has_undecided_keys(c) && includes(c, &c->service->waits->options.strict->undecided, name);
}

bool command_key_is_proposed(const struct command_context *c, struct bytes name)
{
    REQUIRE(c->waits.is_in_readers_gate);
    return includes(c, &c->service->waits->options.strict->proposed, name);
}

static bool has_part(const struct command_context *c, struct bytes budget, key_test *test)
{
    struct key_room room;
    if (budget.len == 0 || budget.len > ID_BYTES_MAX) return false;
    for (enum budget_part part = 0; part < PARTS; part++) {
        if (test(c, name_join(budget, part_suffixes[part], &room))) return true;
    }
    return false;
}

static bool has_key(const struct command_context *c, const struct budget_call *call, key_test *test)
{
    bool is_found = call->count == 0; /* a listing */
    for (uint32_t i = 0; i < call->count; i++) is_found |= has_part(c, call->budgets[i].name, test);
    for (uint32_t i = 0; i < call->limits_count; i++) is_found |= test(c, call->limits[i].name);
    for (uint32_t i = 0; i < call->meters_count; i++) is_found |= test(c, call->meters[i].name);
    return is_found;
}

bool command_budget_is_undecided(const struct command_context *c, const struct budget_call *call)
{
    return command_has_undecided_keys(c) && has_key(c, call, command_key_is_undecided);
}

bool command_budget_is_proposed(const struct command_context *c, const struct budget_call *call)
{
    return has_key(c, call, command_key_is_proposed);
}
