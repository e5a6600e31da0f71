/* SPDX-License-Identifier: Apache-2.0 */
#include "command/blocked.h"

void blocked_prepare(struct blocked *b)
{
    b->is_ready = false;
}

enum err blocked_on(struct blocked *b, void *handle, void (*cancel)(void *handle))
{
    if (!handle) return ERR_NOMEM;
    b->handle = b->is_ready ? NULL : handle;
    b->cancel = cancel;
    return ERR_OK;
}

void blocked_cancel(struct blocked *b)
{
    if (b->handle) b->cancel(b->handle);
    b->handle = NULL;
}

void blocked_wake(struct blocked *b)
{
    if (!b->is_awake && b->wake) b->wake(b->wake_context);
}

void blocked_progress(struct blocked *b)
{
    b->is_ready = true;
    blocked_wake(b);
}

void blocked_complete(struct blocked *b)
{
    b->handle = NULL;
    blocked_progress(b);
}

static void on_scheduled(void *context)
{
    blocked_cancel(context); /* a scheduled task repeats until it is cancelled */
    blocked_complete(context);
}

enum err blocked_yield(struct blocked *b, const struct service *service)
{
    blocked_prepare(b);
    return blocked_on(b, service->ops->schedule(service->worker, on_scheduled, b), service->ops->unschedule);
}
