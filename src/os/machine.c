/* SPDX-License-Identifier: Apache-2.0 */
#include "os/machine.h"

#include "os/cgroup.h"

#include <uv.h>

unsigned machine_cpus(void)
{
    return (unsigned)cgroup_cpus(CGROUP_SYSTEM_PATHS, uv_available_parallelism());
}

uint64_t machine_memory_bytes(void)
{
    return cgroup_memory_bytes(CGROUP_SYSTEM_PATHS, uv_get_total_memory());
}
