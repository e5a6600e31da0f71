/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/scheduler.h"

#include "base/alloc.h"

struct scheduler_task {
    struct scheduler *scheduler;
    struct scheduler_task *next;
    void (*run_slice)(void *context);
    void *context;
};

static void put_last(struct scheduler_task *task)
{
    struct scheduler *s = task->scheduler;
    task->next = NULL;
    *s->last = task;
    s->last = &task->next;
}

static void take_out(struct scheduler_task *task)
{
    struct scheduler *s = task->scheduler;
    struct scheduler_task **at = &s->first;
    while (*at != task) at = &(*at)->next;
    *at = task->next;
    if (!*at) s->last = at;
}

static void on_idle(uv_idle_t *idle)
{
    const struct scheduler *s = idle->data;
    struct scheduler_task *task = s->first;
    take_out(task);
    put_last(task);
    task->run_slice(task->context); /* may remove the task */
}

void scheduler_init(struct scheduler *s, uv_loop_t *loop)
{
    *s = (struct scheduler){ .last = &s->first };
    REQUIRE(uv_idle_init(loop, &s->idle) == 0);
    s->idle.data = s;
}

void scheduler_close(struct scheduler *s)
{
    REQUIRE(!s->first);
    uv_close((uv_handle_t *)&s->idle, NULL);
}

enum err scheduler_add(struct scheduler *s, void (*run_slice)(void *context), void *context,
                       struct scheduler_task **ret_task)
{
    struct scheduler_task *task = mem_alloc(sizeof *task);
    if (!task) return ERR_NOMEM;
    *task = (struct scheduler_task){ .scheduler = s, .run_slice = run_slice, .context = context };
    put_last(task);
    REQUIRE(uv_idle_start(&s->idle, on_idle) == 0); /* a no-op if already active */
    *ret_task = task;
    return ERR_OK;
}

void scheduler_remove(void *handle)
{
    struct scheduler_task *task = handle;
    struct scheduler *s = task->scheduler;
    take_out(task);
    mem_free(task);
    if (!s->first) (void)uv_idle_stop(&s->idle); /* always 0 */
}
