/* SPDX-License-Identifier: Apache-2.0 */
/* How long a cache line takes from one core to another, which is what two workers pay for all that they share. Two
 * threads hand a number back and forth. A host may move a virtual machine's cores, so it is measured again and again.
 */
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define ROUNDS 30u
#define HANDOVERS 2000000u /* of a round; even */

static _Alignas(128) _Atomic(uint64_t) turn;
static cpu_set_t allowed;

static void check(int error, const char *what)
{
    if (error == 0) return;
    (void)fprintf(stderr, "line_floor: %s: %s\n", what, strerror(error));
    exit(1);
}

static void pin_to(int nth)
{
    cpu_set_t one;
    CPU_ZERO(&one);
    for (size_t core = 0; core < CPU_SETSIZE; core++)
        if (CPU_ISSET(core, &allowed) && nth-- == 0) CPU_SET(core, &one);
    check(pthread_setaffinity_np(pthread_self(), sizeof one, &one), "it needs two cores");
}

static void take_turns(uint64_t first, uint64_t end)
{
    for (uint64_t mine = first; mine < end; mine += 2) {
        while (atomic_load_explicit(&turn, memory_order_acquire) != mine) continue;
        atomic_store_explicit(&turn, mine + 1, memory_order_release);
    }
}

static void *answer(void *nothing)
{
    pin_to(1);
    take_turns(1, (uint64_t)ROUNDS * HANDOVERS);
    return nothing;
}

static double now_ns(void)
{
    struct timespec now;
    if (clock_gettime(CLOCK_MONOTONIC, &now) != 0) abort();
    return (double)now.tv_sec * 1e9 + (double)now.tv_nsec;
}

int main(void)
{
    pthread_t other;
    check(pthread_getaffinity_np(pthread_self(), sizeof allowed, &allowed), "the cores that it may use");
    check(pthread_create(&other, NULL, answer, NULL), "a second thread");
    pin_to(0);
    for (uint64_t round = 0; round < ROUNDS; round++) {
        const double before = now_ns();
        take_turns(round * HANDOVERS, (round + 1) * HANDOVERS);
        printf("%4.0f ns\n", (now_ns() - before) / HANDOVERS);
    }
    check(pthread_join(other, NULL), "the second thread");
    return 0;
}
