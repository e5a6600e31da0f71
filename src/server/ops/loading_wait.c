/* SPDX-License-Identifier: Apache-2.0 */
#include "server/ops/loading_wait.h"

#include "base/alloc.h"

#define POLL_MS 20u

struct loading_wait {
    uv_timer_t timer;
    const atomic_bool *is_loading;
    uint64_t until_ms;
    void (*done)(void *context);
    void *context;
};

static void on_closed(uv_handle_t *handle)
{
    mem_free(handle->data);
}

void loading_wait_cancel(void *handle)
{
    struct loading_wait *wait = handle;
    uv_close((uv_handle_t *)&wait->timer, on_closed);
}

static void on_timer(uv_timer_t *timer)
{
    struct loading_wait *wait = timer->data;
    if (atomic_load(wait->is_loading) && uv_now(timer->loop) < wait->until_ms) return;
    loading_wait_cancel(wait);
    wait->done(wait->context);
}

void *loading_wait_start(uv_loop_t *loop, const atomic_bool *is_loading, uint32_t timeout_ms,
                         void (*done)(void *context), void *context)
{
    struct loading_wait *wait = mem_alloc(sizeof *wait);
    if (!wait) return NULL;
    *wait = (struct loading_wait){
        .is_loading = is_loading, .until_ms = uv_now(loop) + timeout_ms, .done = done, .context = context
    };
    REQUIRE(uv_timer_init(loop, &wait->timer) == 0);
    wait->timer.data = wait;
    REQUIRE(uv_timer_start(&wait->timer, on_timer, POLL_MS, POLL_MS) == 0);
    return wait;
}
