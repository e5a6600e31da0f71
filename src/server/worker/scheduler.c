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
    struct scheduler *t = task->scheduler;
    task->next = NULL;
    *t->last = task;
    t->last = &task->next;
}

static void take_out(struct scheduler_task *task)
{
    struct scheduler *t = task->scheduler;
    struct scheduler_task **at = &t->first;
    while (*at != task) at = &(*at)->next;
    *at = task->next;
    if (!*at) t->last = at;
}

static void on_idle(uv_idle_t *idle)
{
    const struct scheduler *t = idle->data;
    struct scheduler_task *task = t->first;
    take_out(task);
    put_last(task);
    task->run_slice(task->context); /* may remove the task */
}

void scheduler_init(struct scheduler *t, uv_loop_t *loop)
{
    *t = (struct scheduler){ .last = &t->first };
    REQUIRE(uv_idle_init(loop, &t->idle) == 0);
    t->idle.data = t;
}

void scheduler_close(struct scheduler *t)
{
    REQUIRE(!t->first);
    uv_close((uv_handle_t *)&t->idle, NULL);
}

enum err scheduler_add(struct scheduler *t, void (*run_slice)(void *context), void *context,
                       struct scheduler_task **ret_task)
{
    struct scheduler_task *task = mem_alloc(sizeof *task);
    if (!task) return ERR_NOMEM;
    *task = (struct scheduler_task){ .scheduler = t, .run_slice = run_slice, .context = context };
    put_last(task);
    REQUIRE(uv_idle_start(&t->idle, on_idle) == 0); /* a no-op if already active */
    *ret_task = task;
    return ERR_OK;
}

void scheduler_remove(void *handle)
{
    struct scheduler_task *task = handle;
    struct scheduler *t = task->scheduler;
    take_out(task);
    mem_free(task);
    if (!t->first) (void)uv_idle_stop(&t->idle); /* always 0 */
}
