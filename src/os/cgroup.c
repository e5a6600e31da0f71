/* SPDX-License-Identifier: Apache-2.0 */
#include "os/cgroup.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct controller {
    const char *name;
    uint64_t (*read_limit)(const char *directory, bool is_v2); /* 0: the group has none */
};

/* The first or second number in a file; 0 if it is missing, negative or "max". */
static uint64_t read_number(const char *directory, const char *name, bool second)
{
    char path[PATH_MAX], line[64], *rest = NULL;
    if (snprintf(path, sizeof path, "%s/%s", directory, name) >= (int)sizeof path) return 0;
    FILE *file = fopen(path, "re");
    if (!file) return 0;
    if (!fgets(line, sizeof line, file)) line[0] = '\0';
    (void)fclose(file);
    const long long first = strtoll(line, &rest, 10), number = second ? strtoll(rest, NULL, 10) : first;
    return number > 0 ? (uint64_t)number : 0;
}

static uint64_t apply_limit(uint64_t max, uint64_t limit)
{
    return limit > 0 && (max == 0 || limit < max) ? limit : max;
}

static uint64_t read_cpus(const char *directory, bool is_v2)
{
    const uint64_t quota = read_number(directory, is_v2 ? "cpu.max" : "cpu.cfs_quota_us", false);
    const uint64_t period = read_number(directory, is_v2 ? "cpu.max" : "cpu.cfs_period_us", is_v2);
    return quota > 0 && period > 0 ? (quota - 1) / period + 1 : 0;
}

/* Above memory.high, the kernel throttles the process almost to a halt. */
static uint64_t read_memory_bytes(const char *directory, bool is_v2)
{
    if (!is_v2) return read_number(directory, "memory.limit_in_bytes", false);
    return apply_limit(read_number(directory, "memory.max", false), read_number(directory, "memory.high", false));
}

/* Walking up also covers a container that sees its own group at the mount point but the host's name for it. */
static uint64_t limit_by_group(const struct controller *c, const char *mount, const char *group, bool is_v2,
                               uint64_t max)
{
    char directory[PATH_MAX];
    const int len =
        snprintf(directory, sizeof directory, "%s%s%s%s/", mount, is_v2 ? "" : "/", is_v2 ? "" : c->name, group);
    if (len >= (int)sizeof directory) return max;
    for (char *slash; (slash = strrchr(directory + strlen(mount), '/')) != NULL;) {
        *slash = '\0';
        max = apply_limit(max, c->read_limit(directory, is_v2));
    }
    return max;
}

static uint64_t lowest_limit(const struct controller *c, struct cgroup_paths paths, uint64_t max)
{
    FILE *file = fopen(paths.membership, "re");
    if (!file) return max;
    for (char line[PATH_MAX]; fgets(line, sizeof line, file);) { /* id:controller,controller:group */
        char *rest = line;
        (void)strsep(&rest, ":");
        char *names = strsep(&rest, ":");
        const char *group = strsep(&rest, "\n");
        while (group && names) {
            const char *name = strsep(&names, ",");
            const bool is_v2 = name[0] == '\0';
            if (is_v2 || strcmp(name, c->name) == 0) max = limit_by_group(c, paths.mount, group, is_v2, max);
        }
    }
    (void)fclose(file);
    return max;
}

uint64_t cgroup_cpus(struct cgroup_paths paths, uint64_t max)
{
    return lowest_limit(&(struct controller){ "cpu", read_cpus }, paths, max);
}

uint64_t cgroup_memory_bytes(struct cgroup_paths paths, uint64_t max)
{
    return lowest_limit(&(struct controller){ "memory", read_memory_bytes }, paths, max);
}
