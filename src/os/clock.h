/* SPDX-License-Identifier: Apache-2.0 */
/* clock: the monotonic and the wall clock. All timing uses the monotonic one. It includes time spent suspended;
 * otherwise a resume would look like a wall clock jump, which is not trusted at once (timekeeper.h). */
#ifndef QUIPU_OS_CLOCK_H
#define QUIPU_OS_CLOCK_H

#include <stdint.h>
#include <time.h>

static inline uint64_t clock_read_us(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now); /* cannot fail for these clocks */
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static inline uint64_t clock_us(void)
{
    return clock_read_us(CLOCK_BOOTTIME);
}

static inline uint64_t clock_ms(void)
{
    return clock_us() / 1000;
}

/* Since 1970. */
static inline uint64_t clock_wall_us(void)
{
    return clock_read_us(CLOCK_REALTIME);
}

#endif
