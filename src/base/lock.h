/* SPDX-License-Identifier: Apache-2.0 */
/* lock: a spin lock for critical sections of a few microseconds at most. A waiter spins, then yields, then sleeps
 * briefly, so that a preempted holder can run. */
#ifndef QUIPU_BASE_LOCK_H
#define QUIPU_BASE_LOCK_H

#include <stdatomic.h>

struct spinlock {
    atomic_uint held;
};

void spinlock_wait(struct spinlock *l); /* the slow path */

/* Call between two sections of a long job, without the lock. Sleeps long enough for a sleeping waiter to take it. */
void spinlock_pause(void);

static inline void spinlock_take(struct spinlock *l)
{
    if (atomic_exchange_explicit(&l->held, 1, memory_order_acquire) != 0) spinlock_wait(l);
}

static inline void spinlock_give(struct spinlock *l)
{
    atomic_store_explicit(&l->held, 0, memory_order_release);
}

#endif
