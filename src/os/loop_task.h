/* SPDX-License-Identifier: Apache-2.0 */
/* loop_task: a libuv event loop as a task of the pool (task_pool.h). "On the loop" means in a run of that task,
 * whichever thread it is on. A run calls `on_wake` if the loop was woken, then does one iteration if there is input or
 * a timer is due, and ends with `on_idle`. */
#ifndef QUIPU_OS_LOOP_TASK_H
#define QUIPU_OS_LOOP_TASK_H

#include "os/task_pool.h"

#include <stdatomic.h>
#include <uv.h>

struct loop_task_options {
    struct task_pool *pool;
    uint32_t rank;
    bool is_quick; /* its iterations are short and never block, so they need no task_hand_off */
    void (*on_wake)(void *context);
    void (*on_idle)(void *context); /* may be NULL */
    void *context;
};

struct loop_task {
    uv_loop_t loop;
    /* Private. */
    struct loop_task_options options;
    struct task *task;
    atomic_bool is_woken;
    uv_async_t keep_alive; /* libuv does not poll a loop without an active handle */
    uint64_t pause_until_us;
};

/* ERR_NOMEM: out of memory, threads or descriptors; nothing is left to close. */
MUST_USE enum err loop_task_open(struct loop_task *l, const struct loop_task_options *options);
void loop_task_start(struct loop_task *l);
/* Waits for the current run. The caller is then on the loop for good. */
void loop_task_stop(struct loop_task *l);
/* Once it is stopped, or if it was never started. The caller has closed its handles; this waits for their callbacks,
 * and for the loop's requests. */
void loop_task_close(struct loop_task *l);

/* Any thread. `on_wake` will see everything that was stored before the call. */
void loop_task_wake(struct loop_task *l);
/* Likewise, but the run is on this thread and within this call, unless the loop is busy. Returns whether it was. */
bool loop_task_run_here(struct loop_task *l);
/* On the loop. After this run, input waits until the loop is woken, or at most until this time of clock_us. */
void loop_task_pause(struct loop_task *l, uint64_t until_us);

#endif
