/* SPDX-License-Identifier: Apache-2.0 */
/* balance: how many workers should serve the long-lived connections. Handing a commit from one worker to another costs
 * more than a request, so one worker serves them all until it is busy. Any thread; it reads no clock.
 *
 *  (1) The number doubles after one period in which the active workers were busy for over BALANCE_GROW_PERCENT.
 *  (2) It halves after BALANCE_CALM_PERIODS in which half of them would have been below BALANCE_SHRINK_PERCENT.
 *  (3) Commits are not counted as work: they grow to fill any spare time, and only one runs at a time. */
#ifndef QUIPU_SERVER_WORKER_BALANCE_H
#define QUIPU_SERVER_WORKER_BALANCE_H

#include <stdatomic.h>
#include <stdint.h>

#define BALANCE_PERIOD_US 100000u
#define BALANCE_GROW_PERCENT 70u
#define BALANCE_SHRINK_PERCENT 50u
#define BALANCE_CALM_PERIODS 10u

struct balance {
    uint32_t workers;
    atomic_uint active;
    _Alignas(64) atomic_uint_fast64_t period_began_us, busy_us;
    atomic_uint_fast64_t calm_us;
};

void balance_init(struct balance *b, uint32_t workers, uint64_t now_us);
/* A worker has spent this much more time on clients. */
void balance_report(struct balance *b, uint64_t busy_us, uint64_t now_us);

/* The worker that should serve a connection. */
static inline uint32_t balance_home(const struct balance *b, uint64_t connection_id)
{
    return (uint32_t)connection_id % atomic_load_explicit(&b->active, memory_order_relaxed);
}

#endif
