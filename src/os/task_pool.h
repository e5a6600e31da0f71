/* SPDX-License-Identifier: Apache-2.0 */
/* task_pool: the threads that run a server's tasks, such as its event loops and its disk I/O.
 *
 * Waking a thread costs more than a small request. So no task belongs to a thread: all idle threads wait for all tasks,
 * and a thread that makes another task ready runs it next. One thread can thus read a request, commit it, sync the
 * journal and reply.
 *
 *  (1) One thread at a time runs a task, and it sees all effects of the previous run.
 *  (2) Each task adds a thread to the pool, so a task that blocks never keeps another from running.
 *  (3) A run begins with deferred wake-ups: the tasks that are ready wait for this thread. Before it does anything that
 *      can block or take long, it must call task_hand_off, which leaves them to other threads.
 *  (4) A thread also hands off once it has kept a task waiting for TASK_DEFER_US. It checks that between runs, and in
 *      task_hand_off_if_late. */
#ifndef QUIPU_OS_TASK_POOL_H
#define QUIPU_OS_TASK_POOL_H

#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

#define TASK_DEFER_US 250u
#define TASK_NEVER UINT64_MAX

struct task_pool;
struct task;

/* When a task wants its next run. Times are those of clock_us. */
struct task_plan {
    uint64_t due_us;    /* 0: at once */
    bool ignores_input; /* until that run */
};

struct task_options {
    struct task_plan (*run)(void *context, bool has_input);
    void *context;
    int fd;        /* the task has input while this is readable; -1: none */
    uint32_t rank; /* of the ready tasks, a thread takes the lowest first */
};

/* ERR_NOMEM: out of memory or descriptors. */
MUST_USE enum err task_pool_new(struct task_pool **ret_pool);
/* Frees its tasks too, which must be stopped or never started. NULL is fine. */
void task_pool_free(struct task_pool *pool);

/* The task can be woken at once, but runs only after task_start. For the thread that owns the pool, like the next two.
 * ERR_NOMEM: out of memory, threads or descriptors. */
MUST_USE enum err task_new(struct task_pool *pool, const struct task_options *options, struct task **ret_task);
void task_start(struct task *t); /* it is due at once */
/* Waits for the end of its current run, and starts no other. */
void task_stop(struct task *t);

/* --- Any thread --- */

/* The task runs at this time or sooner, in a run that begins after this call. */
void task_wake(struct task *t, uint64_t due_us);
/* Lets the caller do the task's work, which replaces any wake-up so far. False: the task is running, stopped, or has
 * input. After true, call task_release. */
MUST_USE bool task_claim(struct task *t);
void task_release(struct task *t, struct task_plan plan);

/* Rule (3). Returns whether this thread was deferring wake-ups. */
bool task_hand_off(void);
void task_hand_off_if_late(uint64_t now_us);
/* Defers them again, until the run ends or hands off. It does nothing outside the pool. Returns whether this thread was
 * deferring them already. */
bool task_defer_wakes(void);

#endif
