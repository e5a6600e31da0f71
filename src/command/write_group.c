/* SPDX-License-Identifier: Apache-2.0 */
#include "command/write_group.h"

void write_group_begin(struct command_context *c)
{
    c->group.depth++;
    write_group_resume(c);
}

void write_group_end(struct command_context *c)
{
    REQUIRE(c->group.depth > 0);
    if (--c->group.depth == 0) write_group_suspend(c);
}

void write_group_suspend(struct command_context *c)
{
    const struct service *service = c->service;
    if (!c->group.is_inside) return;
    c->group.is_inside = false;
    const bool wakes_node = gate_leave(keyspace_commit_gate(service->keyspace), c->group.ticket);
    if (wakes_node && service->ops->commit) service->ops->commit(service->server);
}

void write_group_resume(struct command_context *c)
{
    if (c->group.depth == 0 || c->group.is_inside) return;
    c->group.ticket = gate_enter(keyspace_commit_gate(c->service->keyspace));
    c->group.is_inside = true;
}
