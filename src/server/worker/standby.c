/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/standby.h"

#include "base/alloc.h"
#include "os/loop.h"

#include <errno.h>
#include <stdatomic.h>
#include <sys/timerfd.h>
#include <unistd.h>

struct standby {
    int timer; /* only ever rearmed; firing while no worker is away does nothing */
    uv_thread_t thread;
    atomic_bool is_claimed;
    uv_mutex_t lock;
    uv_cond_t handed_back;
    /* Under the lock. */
    uv_async_t *wake; /* of the worker's loop; NULL: no worker is away */
    bool has_loop, should_exit;
};

static void timer_set(const struct standby *s, uint32_t us)
{
    const struct itimerspec once = { .it_value = { .tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000 } };
    REQUIRE(us > 0 && timerfd_settime(s->timer, 0, &once, NULL) == 0); /* fails only for invalid arguments */
}

static void timer_wait(const struct standby *s)
{
    uint64_t times;
    while (read(s->timer, &times, sizeof times) < 0) REQUIRE(errno == EINTR);
}

/* Called with the lock, which it releases during each loop iteration. */
static void serve(struct standby *s)
{
    uv_loop_t *loop = s->wake->loop;
    s->has_loop = true;
    loop_wake(s->wake);
    for (bool is_alive = true; is_alive && s->wake;) {
        uv_mutex_unlock(&s->lock);
        is_alive = uv_run(loop, UV_RUN_ONCE);
        uv_mutex_lock(&s->lock);
    }
    s->has_loop = false;
    uv_cond_signal(&s->handed_back);
}

static void run(void *context)
{
    struct standby *s = context;
    for (bool should_exit = false; !should_exit;) {
        timer_wait(s);
        uv_mutex_lock(&s->lock);
        if (s->wake) serve(s);
        should_exit = s->should_exit;
        uv_mutex_unlock(&s->lock);
    }
}

enum err standby_new(struct standby **ret_standby)
{
    struct standby *s = mem_alloc_zero(1, sizeof *s);
    if (!s) return ERR_NOMEM;
    s->timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    if (s->timer < 0) goto failed;
    REQUIRE(uv_mutex_init(&s->lock) == 0 && uv_cond_init(&s->handed_back) == 0);
    const uv_thread_options_t options = { UV_THREAD_HAS_STACK_SIZE, WORKER_STACK_BYTES };
    if (uv_thread_create_ex(&s->thread, &options, run, s) != 0) goto failed_thread;
    *ret_standby = s;
    return ERR_OK;
failed_thread:
    uv_cond_destroy(&s->handed_back);
    uv_mutex_destroy(&s->lock);
    (void)close(s->timer);
failed:
    mem_free(s);
    return ERR_NOMEM;
}

void standby_free(struct standby *s)
{
    if (!s) return;
    uv_mutex_lock(&s->lock);
    s->should_exit = true;
    uv_mutex_unlock(&s->lock);
    timer_set(s, 1);
    (void)uv_thread_join(&s->thread);
    uv_cond_destroy(&s->handed_back);
    uv_mutex_destroy(&s->lock);
    (void)close(s->timer);
    mem_free(s);
}

bool standby_claim(struct standby *s)
{
    return !atomic_exchange(&s->is_claimed, true);
}

void standby_leave(struct standby *s, uv_async_t *wake, uint32_t delay_us)
{
    uv_mutex_lock(&s->lock);
    timer_set(s, delay_us);
    s->wake = wake;
    uv_mutex_unlock(&s->lock);
}

void standby_return(struct standby *s)
{
    uv_mutex_lock(&s->lock);
    if (s->has_loop) loop_wake(s->wake);
    s->wake = NULL;
    while (s->has_loop) uv_cond_wait(&s->handed_back, &s->lock);
    uv_mutex_unlock(&s->lock);
    atomic_store(&s->is_claimed, false);
}
