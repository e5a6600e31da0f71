/* SPDX-License-Identifier: Apache-2.0 */
#include "command/memory.h"

#include "command/audit.h"

struct write_cost command_write_cost(const struct command_context *c, struct key key, const struct planned_write *write)
{
    const struct key_ref ref = command_key_ref(c, key);
    if (command_check_key(c, RIGHT_WRITE, key.name) != ERR_OK) return (struct write_cost){ 0 };
    return keyspace_write_cost(c->service->keyspace, &ref, write);
}

struct write_cost command_flush_cost(const struct command_context *c)
{
    const uint64_t counters = keyspace_bytes_cached(c->service->keyspace) / cost_of_members(1, 0, 0).stored;
    return (struct write_cost){ .working = cost_of_members(counters, 0, 0).working };
}

enum err command_reserve(struct command_context *c, struct write_cost cost)
{
    if (command_can_store(c, cost.stored) && keyspace_reserve(c->service->keyspace, cost.working)) return ERR_OK;
    command_audit_refusal(c, ERR_NOMEM);
    return ERR_NOMEM;
}
