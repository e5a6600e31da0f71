/* SPDX-License-Identifier: Apache-2.0 */
#include "base/alloc.h"
#include "os/loop.h"
#include "server/worker/worker.h"

struct waker {
    uv_async_t async;
    void (*call)(void *context);
    void *context;
};

static void on_async(uv_async_t *async)
{
    const struct waker *w = async->data;
    w->call(w->context);
}

void *waker_new(void *worker, void (*call)(void *context), void *context)
{
    struct waker *w = mem_alloc(sizeof *w);
    if (!w) return NULL;
    *w = (struct waker){ .async.data = w, .call = call, .context = context };
    if (uv_async_init(worker_loop(worker), &w->async, on_async) == 0) return w;
    mem_free(w);
    return NULL;
}

void waker_wake(void *handle)
{
    struct waker *w = handle;
    loop_wake(&w->async);
}

static void on_closed(uv_handle_t *handle)
{
    mem_free(handle->data);
}

void waker_free(void *handle)
{
    struct waker *w = handle;
    uv_close((uv_handle_t *)&w->async, on_closed);
}
