/* SPDX-License-Identifier: Apache-2.0 */
#include "server/wakeup.h"

#include <stdbool.h>
#include <sys/eventfd.h>
#include <unistd.h>

/* The mark goes between the read and the call: who finds it still set is seen by this call, and who does not writes
 * for the next. */
static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct wakeup *w = poll->data;
    eventfd_t count;
    REQUIRE(status == 0 && events == UV_READABLE && eventfd_read(w->fd, &count) == 0); /* nobody else reads it */
    (void)atomic_exchange(&w->is_sent, false);
    w->call(w->context);
}

enum err wakeup_init(struct wakeup *w, uv_loop_t *loop, void (*call)(void *context), void *context)
{
    *w = (struct wakeup){ .fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK), .call = call, .context = context };
    if (w->fd < 0) return ERR_NOMEM;
    if (uv_poll_init(loop, &w->poll, w->fd) != 0) {
        wakeup_release(w);
        return ERR_NOMEM;
    }
    w->poll.data = w;
    REQUIRE(uv_poll_start(&w->poll, UV_READABLE, on_readable) == 0);
    return ERR_OK;
}

void wakeup_send(struct wakeup *w)
{
    if (!atomic_exchange(&w->is_sent, true)) REQUIRE(eventfd_write(w->fd, 1) == 0); /* it holds 1 at most */
}

void wakeup_close(struct wakeup *w)
{
    uv_close((uv_handle_t *)&w->poll, NULL);
}

void wakeup_release(struct wakeup *w)
{
    (void)close(w->fd); /* it has no data to lose */
}
