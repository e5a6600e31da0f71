/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/scheduler.h"

#include "base/alloc.h"

struct scheduler_task {
    struct scheduler *scheduler;
    TAILQ_ENTRY(scheduler_task) entry;
    void (*run_slice)(void *context);
    void *context;
};

static void on_idle(uv_idle_t *idle)
{
    struct scheduler *s = idle->data;
    struct scheduler_task *task = TAILQ_FIRST(&s->tasks);
    TAILQ_REMOVE(&s->tasks, task, entry);
    TAILQ_INSERT_TAIL(&s->tasks, task, entry);
    task->run_slice(task->context); /* may remove the task */
}

void scheduler_init(struct scheduler *s, uv_loop_t *loop)
{
    TAILQ_INIT(&s->tasks);
    REQUIRE(uv_idle_init(loop, &s->idle) == 0);
    s->idle.data = s;
}

void scheduler_close(struct scheduler *s)
{
    REQUIRE(TAILQ_EMPTY(&s->tasks));
    uv_close((uv_handle_t *)&s->idle, NULL);
}

enum err scheduler_add(struct scheduler *s, void (*run_slice)(void *context), void *context,
                       struct scheduler_task **ret_task)
{
    struct scheduler_task *task = mem_alloc(sizeof *task);
    if (!task) return ERR_NOMEM;
    *task = (struct scheduler_task){ .scheduler = s, .run_slice = run_slice, .context = context };
    TAILQ_INSERT_TAIL(&s->tasks, task, entry);
    REQUIRE(uv_idle_start(&s->idle, on_idle) == 0); /* a no-op if already active */
    *ret_task = task;
    return ERR_OK;
}

void scheduler_remove(void *handle)
{
    struct scheduler_task *task = handle;
    struct scheduler *s = task->scheduler;
    TAILQ_REMOVE(&s->tasks, task, entry);
    mem_free(task);
    if (TAILQ_EMPTY(&s->tasks)) (void)uv_idle_stop(&s->idle); /* always 0 */
}
