/* SPDX-License-Identifier: Apache-2.0 */
#include "config/memory_defaults.h"

#include "base/bytes.h"
#include "node/counters.h"

#define MIB (UINT64_C(1) << 20)
#define PROCESS_BYTES (66 * MIB) /* with the replication backlog */
#define CLIENT_BYTES_MIN (64 * MIB)
#define CLIENT_BYTES_MAX (1024 * MIB)

static uint64_t eighth_of(uint64_t machine_bytes)
{
    return machine_bytes == 0 ? UINT64_MAX : greater(machine_bytes / 8 / MIB, 1) * MIB;
}

uint64_t memory_default_for_ids(uint64_t machine_bytes)
{
    return lesser(eighth_of(machine_bytes), ID_MEMORY_DEFAULT);
}

uint64_t memory_default_for_clients(uint64_t machine_bytes)
{
    return lesser(greater(eighth_of(machine_bytes), CLIENT_BYTES_MIN), CLIENT_BYTES_MAX);
}

/* Keys can take twice their limit, with the meters' reserve and the growth of existing counters. They get an eighth of
 * the machine even if the other limits claim all of it. */
uint64_t memory_default_for_keys(uint64_t machine_bytes, uint64_t id_bytes, uint64_t client_bytes)
{
    if (machine_bytes == 0) return 0;
    uint64_t rest = machine_bytes - lesser(machine_bytes, PROCESS_BYTES);
    rest -= lesser(rest, id_bytes);
    rest -= lesser(rest, client_bytes);
    return greater(rest / 2 / MIB * MIB, eighth_of(machine_bytes));
}
