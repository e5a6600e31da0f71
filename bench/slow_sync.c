/* SPDX-License-Identifier: Apache-2.0 */
/* A library for LD_PRELOAD that makes each fsync and fdatasync take SLOW_SYNC_US microseconds longer. */
#include <err.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

static struct timespec delay;

__attribute__((constructor)) static void read_delay(void)
{
    const char *text = getenv("SLOW_SYNC_US");
    char *end = NULL;
    const long us = text ? strtol(text, &end, 10) : 0;
    if (us <= 0 || *end != '\0') errx(2, "SLOW_SYNC_US must be a positive integer");
    delay = (struct timespec){ us / 1000000, us % 1000000 * 1000 };
}

static int sync_slowly(long call, int fd)
{
    struct timespec left = delay;
    while (clock_nanosleep(CLOCK_MONOTONIC, 0, &left, &left) == EINTR) continue;
    return (int)syscall(call, fd);
}

EXPORTED int fsync(int fd)
{
    return sync_slowly(SYS_fsync, fd);
}

EXPORTED int fdatasync(int fildes)
{
    return sync_slowly(SYS_fdatasync, fildes);
}
