/* SPDX-License-Identifier: Apache-2.0 */
#include "command/atomic.h"

#include "command/counter.h"
#include "command/write_group.h"
#include "node/meters.h"

bool command_would_create(const struct command_context *c, struct bytes name)
{
    struct read_result reading;
    if (command_peek(c, command_key(c, name), &reading) != ERR_OK) return false;
    if (!reading.exists) return true;
    return reading.type == KEY_METER && meter_reserve_state(c->service->keyspace, 0) == RESERVE_EXHAUSTED;
}

bool command_would_grow(const struct command_context *c, struct bytes name, size_t text_len)
{
    if (text_len == 0 || command_check_key(c, RIGHT_READ, name) != ERR_OK) return command_would_create(c, name);
    const struct key_ref key = command_key_ref(c, command_key(c, name));
    struct buffer text = { 0 };
    struct read_result reading;
    const enum err err = keyspace_read(c->service->keyspace, &key, &reading, &text);
    const bool grows = err != ERR_OK || reading.form != VALUE_TEXT || text_len > text.len;
    buffer_release(&text);
    return grows;
}

static enum err check_limits(const struct keyspace *keyspace, write_preflight *preflight, void *context)
{
    const enum err refused = keyspace_writes_refused(keyspace);
    if (refused != ERR_OK) return refused;
    const struct write_limits limits = { .refuses_ttls = keyspace_ttls_refused(keyspace),
                                         .refuses_new_keys = keyspace_is_full(keyspace) };
    const bool has_limit = limits.refuses_ttls || limits.refuses_new_keys;
    return has_limit ? preflight(context, limits) : ERR_OK;
}

enum err command_atomic_begin_writes(struct command_context *c, write_preflight *preflight, void *context)
{
    if (c->has_atomic_writes) return ERR_OK;
    keyspace_begin_work(c->service->keyspace);
    const enum err err = check_limits(c->service->keyspace, preflight, context);
    if (err != ERR_OK) command_audit_refusal(c, err);
    if (err != ERR_OK) keyspace_end_work(c->service->keyspace);
    if (err == ERR_OK) write_group_begin(c);
    c->has_atomic_writes = err == ERR_OK;
    return err;
}

enum err command_atomic_begin(struct command_context *c, lock_set keys, write_preflight *preflight, void *context)
{
    c->section = keys;
    command_atomic_resume(c);
    const enum err err = preflight ? command_atomic_begin_writes(c, preflight, context) : ERR_OK;
    if (err != ERR_OK) command_atomic_end(c);
    return err;
}

void command_atomic_suspend(struct command_context *c)
{
    REQUIRE(c->is_atomic);
    const struct service *service = c->service;
    c->is_atomic = false;
    write_group_suspend(c);
    keyspace_end_section(service->keyspace, c->section);
    const bool wakes_node = gate_leave(keyspace_merge_gate(service->keyspace), c->merge_ticket);
    if (wakes_node && service->ops->commit) service->ops->commit(service->server);
    if (service->ops->tick_clock) service->ops->tick_clock(service->server); /* for the waiting clients */
    key_locks_release(service);
}

void command_atomic_resume(struct command_context *c)
{
    REQUIRE(!c->is_atomic);
    c->is_atomic = true;
    key_locks_switch_on(c->service);
    key_locks_take(c->service, c->section);
    c->merge_ticket = gate_enter(keyspace_merge_gate(c->service->keyspace));
    write_group_resume(c);
    keyspace_begin_section(c->service->keyspace, c->section);
}

void command_atomic_end(struct command_context *c)
{
    if (c->is_atomic) command_atomic_suspend(c);
    if (!c->has_atomic_writes) return;
    write_group_end(c);
    keyspace_end_work(c->service->keyspace);
    c->has_atomic_writes = false;
}
