/* SPDX-License-Identifier: Apache-2.0 */
#include "os/cpus.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

/* The first or second number in a file; 0 if the file is missing or says "max". */
static long long read_number(const char *directory, const char *name, bool second)
{
    char path[PATH_MAX], line[64], *rest = NULL;
    if (snprintf(path, sizeof path, "%s/%s", directory, name) >= (int)sizeof path) return 0;
    FILE *file = fopen(path, "re");
    if (!file) return 0;
    if (!fgets(line, sizeof line, file)) line[0] = '\0';
    (void)fclose(file);
    const long long first = strtoll(line, &rest, 10);
    return second ? strtoll(rest, NULL, 10) : first;
}

/* Walking up also covers a container that sees its own group at the mount point but the host's name for it. */
static unsigned limit_by_group(unsigned cpus, const char *mount, const char *group, bool is_v2)
{
    char directory[PATH_MAX];
    if (snprintf(directory, sizeof directory, "%s%s%s/", mount, is_v2 ? "" : "/cpu", group) >= (int)sizeof directory)
        return cpus;
    for (char *slash; (slash = strrchr(directory + strlen(mount), '/')) != NULL;) {
        *slash = '\0';
        const long long quota = read_number(directory, is_v2 ? "cpu.max" : "cpu.cfs_quota_us", false);
        const long long period = read_number(directory, is_v2 ? "cpu.max" : "cpu.cfs_period_us", is_v2);
        if (quota > 0 && period > 0 && (quota - 1) / period < cpus) cpus = (unsigned)((quota - 1) / period + 1);
    }
    return cpus;
}

unsigned cpus_within_quota(unsigned cpus, const char *membership, const char *mount)
{
    FILE *file = fopen(membership, "re");
    if (!file) return cpus;
    for (char line[PATH_MAX]; fgets(line, sizeof line, file);) { /* id:controller,controller:group */
        char *rest = line;
        (void)strsep(&rest, ":");
        char *controllers = strsep(&rest, ":");
        const char *group = strsep(&rest, "\n");
        while (group && controllers) {
            const char *controller = strsep(&controllers, ",");
            const bool is_v2 = controller[0] == '\0';
            if (is_v2 || strcmp(controller, "cpu") == 0) cpus = limit_by_group(cpus, mount, group, is_v2);
        }
    }
    (void)fclose(file);
    return cpus;
}

unsigned cpus_available(void)
{
    return cpus_within_quota(uv_available_parallelism(), "/proc/self/cgroup", "/sys/fs/cgroup");
}
