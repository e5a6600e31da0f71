/* SPDX-License-Identifier: Apache-2.0 */
/* cpus: how many processors this process can keep busy. libuv before 1.49 ignores a container's CPU limit. */
#ifndef QUIPU_OS_CPUS_H
#define QUIPU_OS_CPUS_H

/* The lower of the affinity mask's size and the cgroup quota; at least 1. */
unsigned cpus_available(void);

/* Lowers cpus to the smallest CPU quota, rounded up, of a cgroup (v1 or v2) and its ancestors. membership is a file in
 * the format of /proc/self/cgroup, mount a directory like /sys/fs/cgroup. A missing file sets no limit. */
unsigned cpus_within_quota(unsigned cpus, const char *membership, const char *mount);

#endif
