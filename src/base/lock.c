/* SPDX-License-Identifier: Apache-2.0 */
#include "base/lock.h"

#include <stdbool.h>
#include <threads.h>

#define SPINS_MAX 100 /* longer than any critical section, so the holder was probably preempted */
#define YIELDS_MAX 2  /* Linux may return from a yield at once, without running the holder */
#define SLEEP_NS 20000

static inline void core_pause(void)
{
#if defined(__x86_64__) || defined(__i386__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("yield");
#endif
}

void spinlock_wait(struct spinlock *l)
{
    for (unsigned spins = 0;; spins++) {
        /* Reading first keeps the cache line shared among the waiters. */
        bool looks_free = atomic_load_explicit(&l->held, memory_order_relaxed) == 0;
        if (looks_free && atomic_exchange_explicit(&l->held, 1, memory_order_acquire) == 0) return;
        if (spins < SPINS_MAX) {
            core_pause();
        } else if (spins < SPINS_MAX + YIELDS_MAX) {
            thrd_yield();
        } else {
            (void)thrd_sleep(&(struct timespec){ .tv_nsec = SLEEP_NS }, NULL); /* waking early is harmless */
            spins = 0; /* a holder that keeps retaking the lock leaves only short gaps */
        }
    }
}

void spinlock_pause(void)
{
    (void)thrd_sleep(&(struct timespec){ .tv_nsec = 2L * SLEEP_NS }, NULL); /* a shorter pause does no harm */
}
