/* SPDX-License-Identifier: Apache-2.0 */
#include "command/admin.h"

#include "command/audit.h"

#define FLUSH_CELLS 1024u /* per step: about a millisecond */

enum err command_join(struct command_context *c, struct bytes address)
{
    return c->service->ops->join(c->service->server, address);
}

static void on_admin_request_done(void *context, enum admin_result result)
{
    struct blocked *b = context;
    b->result.admin_request = result;
    blocked_complete(b);
}

enum err command_admin_request(struct command_context *c, enum admin_request_kind kind, struct bytes member)
{
    const struct service_ops *ops = c->service->ops;
    struct blocked *b = &c->blocked;
    blocked_prepare(b);
    return blocked_on(b, ops->admin_request(c->service->worker, kind, member, on_admin_request_done, b),
                      ops->admin_request_cancel);
}

static void on_verified(void *context, const struct verify_result *result)
{
    struct blocked *b = context;
    b->result.verify = *result;
    blocked_complete(b);
}

enum err command_verify(struct command_context *c)
{
    const struct service_ops *ops = c->service->ops;
    blocked_prepare(&c->blocked);
    return blocked_on(&c->blocked, ops->verify(c->service->worker, on_verified, &c->blocked), ops->verify_cancel);
}

static void on_clear(void *context)
{
    blocked_complete(context);
}

enum err command_await_clear(struct command_context *c, const atomic_bool *flag, uint32_t timeout_ms)
{
    const struct service_ops *ops = c->service->ops;
    struct blocked *b = &c->blocked;
    blocked_prepare(b);
    return blocked_on(b, ops->await_clear(c->service->worker, flag, timeout_ms, on_clear, b), ops->await_clear_cancel);
}

void command_set_max_memory(struct command_context *c, uint64_t bytes)
{
    keyspace_limit_bytes(c->service->keyspace, bytes);
}

void command_shutdown(struct command_context *c)
{
    c->service->ops->stop(c->service->server);
}

enum err command_flush_begin(struct command_context *c, struct flush *flush)
{
    return keyspace_flush(c->service->keyspace, flush, 0);
}

enum err command_flush_step(struct command_context *c, struct flush *flush)
{
    const bool had_deleted_meter = flush->has_deleted_meter;
    const enum err err = keyspace_flush(c->service->keyspace, flush, FLUSH_CELLS);
    if (flush->has_deleted_meter && !had_deleted_meter) command_audit(c, AUDIT_METERS_FLUSHED, NULL, 0);
    if (err != ERR_OK || flush->has_ended) command_depend_on(c, flush->commit);
    c->has_replaced_meter |= flush->has_deleted_meter;
    return err;
}

void command_flush_end(struct command_context *c, struct flush *flush)
{
    keyspace_flush_end(c->service->keyspace, flush);
}
