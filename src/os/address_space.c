/* SPDX-License-Identifier: Apache-2.0 */
#include "os/address_space.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#define MARGIN_BYTES (56u << 20) /* 32 MiB of it for the stacks of libuv's pool */

/* jemalloc's; NULL with another allocator. */
__attribute__((weak)) int mallctl(const char *name, void *old, size_t *old_len, void *new, size_t new_len);

static int statm = -1; /* stays open, because clients may use up the descriptors */

uint64_t address_space_cap(void)
{
    struct rlimit limit;
    return getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY ? limit.rlim_cur : 0;
}

bool address_space_watch(void)
{
    if (address_space_cap() > 0) statm = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    return statm >= 0;
}

static uint64_t room_with(uint64_t reusable_bytes)
{
    char text[32] = { 0 };
    if (pread(statm, text, sizeof text - 1, 0) <= 0) return 0;
    const uint64_t used = strtoull(text, NULL, 10) * (uint64_t)sysconf(_SC_PAGESIZE) + MARGIN_BYTES;
    const uint64_t cap = address_space_cap();
    if (cap == 0) return UINT64_MAX; /* the cap was lifted */
    return cap + reusable_bytes > used ? cap + reusable_bytes - used : 0;
}

uint64_t address_space_room(void)
{
    return room_with(0);
}

/* Purges jemalloc, and returns the bytes that it still keeps mapped for reuse. Arena 4096 means all arenas. */
static uint64_t purge_allocator(void)
{
    uint64_t epoch = 1;
    size_t retained = 0, len = sizeof retained;
    const bool is_known = mallctl && mallctl("arena.4096.purge", NULL, NULL, NULL, 0) == 0 &&
                          mallctl("epoch", NULL, NULL, &epoch, sizeof epoch) == 0 &&
                          mallctl("stats.retained", &retained, &len, NULL, 0) == 0;
    return is_known ? retained : 0;
}

bool address_space_has_room(uint64_t bytes)
{
    return room_with(0) >= bytes || room_with(purge_allocator()) >= bytes;
}
