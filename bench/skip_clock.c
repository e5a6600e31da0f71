/* SPDX-License-Identifier: Apache-2.0 */
/* A library for LD_PRELOAD that skips time, as if the machine had been suspended. SKIP_CLOCK_FILE holds two 64-bit
 * integers: the seconds to add to the wall clock and to the time since boot. The file is mapped, because reading it for
 * each call, as test/preload/clock.c does, doubles the CPU time of a busy node. */
#include <dlfcn.h>
#include <err.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const volatile struct offsets {
    int64_t wall_s, boot_s;
} * offsets;
static int (*real_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void map_offsets(void)
{
    const char *path = getenv("SKIP_CLOCK_FILE");
    const int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    offsets = mmap(NULL, sizeof *offsets, PROT_READ, MAP_SHARED, fd, 0);
    if (offsets == MAP_FAILED || close(fd) != 0) err(2, "cannot map SKIP_CLOCK_FILE");
    *(void **)&real_gettime = dlsym(RTLD_NEXT, "clock_gettime");
}

__attribute__((visibility("default"))) int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    if (!real_gettime) return (int)syscall(SYS_clock_gettime, clock_id, tp); /* called by an earlier constructor */
    const int status = real_gettime(clock_id, tp);
    if (status == 0 && clock_id == CLOCK_REALTIME) tp->tv_sec += offsets->wall_s;
    if (status == 0 && clock_id == CLOCK_BOOTTIME) tp->tv_sec += offsets->boot_s;
    return status;
}
