/* SPDX-License-Identifier: Apache-2.0 */
#include "base/lock.h"

#include <stdbool.h>
#include <threads.h>

#define SPINS_MAX 100 /* some microseconds: longer than any section, so the holder is likely to be asleep */
#define YIELDS_MAX 2  /* Linux may come back from each at once, until the holder has a better claim to the core */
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
        /* Looking first keeps the line shared among those who wait. */
        bool looks_free = atomic_load_explicit(&l->held, memory_order_relaxed) == 0;
        if (looks_free && atomic_exchange_explicit(&l->held, 1, memory_order_acquire) == 0) return;
        if (spins < SPINS_MAX) {
            core_pause();
        } else if (spins < SPINS_MAX + YIELDS_MAX) {
            thrd_yield();
        } else {
            (void)thrd_sleep(&(struct timespec){ .tv_nsec = SLEEP_NS }, NULL); /* cut short it is as good */
            spins = 0; /* who takes it again and again leaves only short gaps */
        }
    }
}

void spinlock_pause(void)
{
    (void)thrd_sleep(&(struct timespec){ .tv_nsec = 2L * SLEEP_NS }, NULL); /* a shorter pause does no harm */
}
