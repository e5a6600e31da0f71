/* SPDX-License-Identifier: Apache-2.0 */
#include "os/loop.h"

#include "base/err.h"

#include <stdatomic.h>
#include <string.h>

bool loop_open(uv_loop_t *loop, uv_async_t *async, uv_async_cb on_wake, void *data)
{
    if (uv_loop_init(loop) != 0) return false;
    async->data = data;
    if (uv_async_init(loop, async, on_wake) == 0) return true;
    REQUIRE(uv_loop_close(loop) == 0);
    return false;
}

/* libuv skips the wake-up if an unordered read finds one pending. On a weakly ordered CPU that read can overtake the
 * caller's stores, and the pending callback would miss them. */
void loop_wake(uv_async_t *async)
{
    atomic_thread_fence(memory_order_seq_cst);
    REQUIRE(uv_async_send(async) == 0);
}

const char *loop_strerror(int status)
{
#define X(name, text)                                                                                                  \
    if (status == UV_##name) return text;
    UV_ERRNO_MAP(X)
#undef X
    return strerror(-status);
}
