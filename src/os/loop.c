/* SPDX-License-Identifier: Apache-2.0 */
#include "os/loop.h"

#include "base/err.h"

#include <stdatomic.h>
#include <string.h>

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
