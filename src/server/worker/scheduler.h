/* SPDX-License-Identifier: Apache-2.0 */
/* scheduler: cooperative round-robin scheduling of long tasks on one loop. Each loop iteration runs one slice of one
 * task, so other clients wait for at most one slice, however many tasks there are. Loop thread only. */
#ifndef QUIPU_SERVER_WORKER_SCHEDULER_H
#define QUIPU_SERVER_WORKER_SCHEDULER_H

#include "base/err.h"

#include <sys/queue.h>
#include <uv.h>

struct scheduler_task;

struct scheduler {
    uv_idle_t idle; /* active while there are tasks, which keeps the loop from sleeping */
    TAILQ_HEAD(, scheduler_task) tasks;
};

void scheduler_init(struct scheduler *s, uv_loop_t *loop);
/* All tasks must have been removed. */
void scheduler_close(struct scheduler *s);

/* The first slice runs later, from the loop. ERR_NOMEM. */
MUST_USE enum err scheduler_add(struct scheduler *s, void (*run_slice)(void *context), void *context,
                                struct scheduler_task **ret_task);
/* May be called from within a slice. */
void scheduler_remove(void *handle);

#endif
