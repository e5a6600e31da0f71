/* SPDX-License-Identifier: Apache-2.0 */
/* wakeup: any thread has a function called in a loop, as by a uv_async_t. But a loop of libuv before 1.45 (Debian 12)
 * that was woken so spins and yields until the sender is out of uv_async_send. On a busy core the one who is woken has
 * just put the sender aside, so he loses his place and waits for all others. This waits for nobody.
 *
 *  (1) After wakeup_send there is a call that sees all that the sender did before. Several may have one call together.
 *  (2) So the call may come while the sender is still at it: wakeup_release only when no thread can send any more. What
 *      frees itself when it is called needs a uv_async_t. */
#ifndef QUIPU_SERVER_WAKEUP_H
#define QUIPU_SERVER_WAKEUP_H

#include "base/err.h"

#include <stdatomic.h>
#include <uv.h>

struct wakeup {
    uv_poll_t poll;
    int fd; /* an eventfd */
    atomic_bool is_sent;
    void (*call)(void *context);
    void *context;
};

/* It keeps the loop alive until it is closed. ERR_NOMEM: there is no memory or descriptor; nothing is to be undone. */
MUST_USE enum err wakeup_init(struct wakeup *w, uv_loop_t *loop, void (*call)(void *context), void *context);
/* Any thread; after wakeup_close nothing comes of it. */
void wakeup_send(struct wakeup *w);
/* Who runs the loop. */
void wakeup_close(struct wakeup *w);
/* When the loop has ended. */
void wakeup_release(struct wakeup *w);

#endif
