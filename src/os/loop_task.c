/* SPDX-License-Identifier: Apache-2.0 */
#include "os/loop_task.h"

#include "os/clock.h"
#include "os/loop.h"

/* Whole milliseconds keep the time the same from run to run, which saves setting the pool's timer. */
static uint64_t due_us(uv_loop_t *loop)
{
    uv_update_time(loop);
    const int timeout_ms = uv_backend_timeout(loop);
    if (timeout_ms <= 0) return timeout_ms == 0 ? 0 : TASK_NEVER;
    return (clock_ms() + (uint64_t)timeout_ms) * 1000;
}

static struct task_plan run(void *context, bool has_input)
{
    struct loop_task *l = context;
    const struct loop_task_options *o = &l->options;
    l->pause_until_us = TASK_NEVER;
    uv_update_time(&l->loop);
    if (atomic_exchange(&l->is_woken, false)) o->on_wake(o->context);
    if (has_input || uv_backend_timeout(&l->loop) == 0) {
        if (!o->is_quick) (void)task_hand_off();
        (void)uv_run(&l->loop, UV_RUN_NOWAIT);
    }
    if (o->on_idle) o->on_idle(o->context);
    const uint64_t timer_us = due_us(&l->loop);
    return (struct task_plan){ timer_us < l->pause_until_us ? timer_us : l->pause_until_us,
                               l->pause_until_us != TASK_NEVER };
}

void loop_task_close(struct loop_task *l)
{
    uv_close((uv_handle_t *)&l->keep_alive, NULL);
    (void)uv_run(&l->loop, UV_RUN_DEFAULT);
    REQUIRE(uv_loop_close(&l->loop) == 0);
}

enum err loop_task_open(struct loop_task *l, const struct loop_task_options *options)
{
    *l = (struct loop_task){ .options = *options };
    if (!loop_open(&l->loop, &l->keep_alive, NULL, NULL)) return ERR_NOMEM;
    const struct task_options task = { run, l, uv_backend_fd(&l->loop), options->rank };
    const enum err err = task_new(options->pool, &task, &l->task);
    if (err != ERR_OK) loop_task_close(l);
    return err;
}

void loop_task_start(struct loop_task *l)
{
    task_start(l->task);
}

void loop_task_stop(struct loop_task *l)
{
    task_stop(l->task);
}

void loop_task_wake(struct loop_task *l)
{
    if (!atomic_exchange(&l->is_woken, true)) task_wake(l->task, 0);
}

bool loop_task_run_here(struct loop_task *l)
{
    if (!task_claim(l->task)) {
        loop_task_wake(l);
        return false;
    }
    atomic_store(&l->is_woken, true);
    task_release(l->task, run(l, false));
    return true;
}

void loop_task_pause(struct loop_task *l, uint64_t until_us)
{
    l->pause_until_us = until_us;
}
