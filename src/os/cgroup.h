/* SPDX-License-Identifier: Apache-2.0 */
/* cgroup: the limits that a container or a systemd unit sets for this process. libuv's own calls ignore parent groups,
 * and before 1.45 also cgroup v2. */
#ifndef QUIPU_OS_CGROUP_H
#define QUIPU_OS_CGROUP_H

#include <stdint.h>

struct cgroup_paths {
    const char *membership; /* a file in the format of /proc/self/cgroup */
    const char *mount;      /* a directory like /sys/fs/cgroup */
};
#define CGROUP_SYSTEM_PATHS ((struct cgroup_paths){ "/proc/self/cgroup", "/sys/fs/cgroup" })

/* Each returns the lowest limit of the process's cgroup (v1 or v2) and its ancestors, or `max` if that is lower. A
 * missing file sets no limit. A CPU quota is rounded up. */
uint64_t cgroup_cpus(struct cgroup_paths paths, uint64_t max);
uint64_t cgroup_memory_bytes(struct cgroup_paths paths, uint64_t max);

#endif
