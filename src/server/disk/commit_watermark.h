/* SPDX-License-Identifier: Apache-2.0 */
/* commit_watermark: decides which replies may be sent. The thread that writes or syncs the journal, one at a time,
 * advances it to the last commit that is written (`async`) or synced (`sync`). Workers hold a reply until the watermark
 * reaches the commit that it depends on.
 *
 * No wake-up is lost: a worker stores its wanted commit and then reads the watermark, while the writer stores the
 * watermark and then reads the wanted commits, all in one total order (seq_cst). One of the two sees the other. */
#ifndef QUIPU_SERVER_DISK_COMMIT_WATERMARK_H
#define QUIPU_SERVER_DISK_COMMIT_WATERMARK_H

#include "base/err.h"
#include "os/loop_task.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define WATERMARK_NONE UINT64_MAX
#define WATERMARK_QUICK_US 1000u /* the longest that a worker leaves its input unread for a sync */

/* One per worker. Written by the worker, read by the thread that advances the watermark. */
struct watermark_waiter {
    _Alignas(64) atomic_uint_fast64_t wanted; /* lowest commit that a reply waits for, or WATERMARK_NONE */
    struct loop_task *worker;
};

struct commit_watermark {
    _Alignas(64) atomic_uint_fast64_t released;
    atomic_bool is_quick; /* replies wait for syncs, and the last one took less than WATERMARK_QUICK_US */
    struct watermark_waiter *waiters;
    uint32_t waiters_count;
};

static inline void watermark_waiter_init(struct watermark_waiter *w, struct loop_task *worker)
{
    atomic_init(&w->wanted, WATERMARK_NONE);
    w->worker = worker;
}

static inline uint64_t watermark_released(const struct commit_watermark *mark)
{
    return atomic_load_explicit(&mark->released, memory_order_acquire);
}

/* Wakes only the workers whose commit is now released. */
static inline void watermark_advance(struct commit_watermark *mark, uint64_t commit)
{
    atomic_store(&mark->released, commit);
    for (uint32_t i = 0; i < mark->waiters_count; i++) {
        if (atomic_load(&mark->waiters[i].wanted) <= commit) loop_task_wake(mark->waiters[i].worker);
    }
}

/* Worker, before it may advance the watermark itself. Cancels its wake-up and returns the commit that it wanted. */
static inline uint64_t watermark_unregister(struct watermark_waiter *w)
{
    return atomic_exchange(&w->wanted, WATERMARK_NONE);
}

/* Worker. True: it will be woken when the commit is released. False: the commit is already released. */
static inline bool watermark_wait(const struct commit_watermark *mark, struct watermark_waiter *w, uint64_t commit)
{
    if (commit < atomic_load_explicit(&w->wanted, memory_order_relaxed)) atomic_store(&w->wanted, commit);
    return atomic_load(&mark->released) < commit;
}

/* Like watermark_wait, but replaces the wanted commit. A worker passes the lowest one that its replies still wait
 * for. */
static inline bool watermark_rearm(const struct commit_watermark *mark, struct watermark_waiter *w, uint64_t commit)
{
    atomic_store(&w->wanted, commit);
    return atomic_load(&mark->released) < commit;
}

#endif
