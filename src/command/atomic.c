/* SPDX-License-Identifier: Apache-2.0 */
#include "command/atomic.h"

#include "command/counter.h"

bool command_would_create(const struct command_context *c, struct bytes name)
{
    struct seen seen;
    return command_peek(c, command_key(c, name), &seen) == ERR_OK && !seen.exists;
}

static void exclude_others(struct command_context *c, bool is_atomic)
{
    REQUIRE(c->is_atomic != is_atomic);
    c->is_atomic = is_atomic;
    c->service->ops->alone(c->service->worker, is_atomic);
}

static enum err begin_writes(struct command_context *c, write_preflight *preflight, void *context)
{
    struct keyspace *keyspace = c->service->keyspace;
    c->has_atomic_writes = true;
    keyspace_begin_work(keyspace);
    const enum err refused = keyspace_writes_refused(keyspace);
    if (refused != ERR_OK) return refused;
    const struct write_limits limits = { .refuses_ttls = keyspace_deadlines_refused(keyspace),
                                         .refuses_new_keys = keyspace_is_full(keyspace) };
    return limits.refuses_ttls || limits.refuses_new_keys ? preflight(context, limits) : ERR_OK;
}

enum err command_atomic_begin_writes(struct command_context *c, write_preflight *preflight, void *context)
{
    if (c->has_atomic_writes) return ERR_OK;
    const enum err err = begin_writes(c, preflight, context);
    if (err == ERR_NOMEM) command_audit_out_of_memory(c);
    if (err != ERR_OK) keyspace_end_work(c->service->keyspace);
    c->has_atomic_writes = err == ERR_OK;
    return err;
}

enum err command_atomic_begin(struct command_context *c, write_preflight *preflight, void *context)
{
    exclude_others(c, true);
    const enum err err = preflight ? begin_writes(c, preflight, context) : ERR_OK;
    if (err == ERR_NOMEM) command_audit_out_of_memory(c);
    if (err == ERR_OK)
        keyspace_hold_clock(c->service->keyspace, true); /* this lifts the limits, so it follows the preflight */
    else
        command_atomic_end(c);
    return err;
}

void command_atomic_suspend(struct command_context *c)
{
    const struct service *service = c->service;
    keyspace_hold_clock(service->keyspace, false);
    keyspace_tick_clock(service->keyspace, service->ops->wall_us(service->server), 0); /* for the workers that waited */
    exclude_others(c, false);
}

void command_atomic_resume(struct command_context *c)
{
    exclude_others(c, true);
    keyspace_hold_clock(c->service->keyspace, true);
}

void command_atomic_end(struct command_context *c)
{
    if (c->is_atomic) command_atomic_suspend(c);
    if (c->has_atomic_writes) keyspace_end_work(c->service->keyspace);
    c->has_atomic_writes = false;
}
