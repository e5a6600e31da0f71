/* SPDX-License-Identifier: Apache-2.0 */
/* An LD_PRELOAD shim that skews the wall clock by the seconds in the file QUIPU_CLOCK_FILE, reread on each call. A
 * second number there simulates a suspend of that length. CLOCK_MONOTONIC is unchanged. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static void add_offset(clockid_t clock, struct timespec *now)
{
    char text[48] = { 0 }, *end;
    const char *path = getenv("QUIPU_CLOCK_FILE");
    int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) return;
    ssize_t got = read(fd, text, sizeof text - 1);
    (void)close(fd);
    if (got <= 0) return;
    const long ahead_s = strtol(text, &end, 10), slept_s = strtol(end, NULL, 10);
    now->tv_sec += slept_s + (clock == CLOCK_REALTIME ? ahead_s : 0);
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    int status = (int)syscall(SYS_clock_gettime, clock, now);
    if (status == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_BOOTTIME)) add_offset(clock, now);
    return status;
}
