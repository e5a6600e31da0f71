/* SPDX-License-Identifier: Apache-2.0 */
/* An LD_PRELOAD shim that skews the wall clock by the seconds in the file QUIPU_CLOCK_FILE, reread on each call. A
 * second number there simulates a suspend of that length. CLOCK_MONOTONIC is unchanged. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_S 1000000000

static void add_offset(clockid_t clock, struct timespec *now)
{
    char text[48] = { 0 }, *end;
    const char *path = getenv("QUIPU_CLOCK_FILE");
    int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) return;
    ssize_t got = read(fd, text, sizeof text - 1);
    (void)close(fd);
    if (got <= 0) return;
    const double ahead_s = strtod(text, &end);
    const long long ns = now->tv_nsec + (clock == CLOCK_REALTIME ? (long long)(ahead_s * 1000) * 1000000 : 0);
    const long long fraction_ns = (ns % NS_PER_S + NS_PER_S) % NS_PER_S;
    now->tv_sec += strtol(end, NULL, 10) + (ns - fraction_ns) / NS_PER_S;
    now->tv_nsec = fraction_ns;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    int status = (int)syscall(SYS_clock_gettime, clock, now);
    if (status == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_BOOTTIME)) add_offset(clock, now);
    return status;
}
