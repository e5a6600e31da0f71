/* SPDX-License-Identifier: Apache-2.0 */
#include "command/loading.h"

static uint64_t now_ms(const struct command_context *c)
{
    return c->service->ops->wall_us(c->service->server) / 1000;
}

static void on_wait_ended(void *context)
{
    struct command_context *c = context;
    c->loading_timeout_ms = status_is_loading(c->service) ? now_ms(c) : 0;
    blocked_complete(&c->blocked);
}

bool command_await_loaded(struct command_context *c)
{
    const struct service_ops *ops = c->service->ops;
    if (now_ms(c) - c->loading_timeout_ms < LOADING_WAIT_MS) return false;
    blocked_prepare(&c->blocked);
    void *handle = ops->await_clear(c->service->worker, c->service->is_loading, LOADING_WAIT_MS, on_wait_ended, c);
    return blocked_on(&c->blocked, handle, ops->await_clear_cancel) == ERR_OK;
}
