/* SPDX-License-Identifier: Apache-2.0 */
/* meter_reserve: memory above the limit, in which existing meters keep recording. A meter needs a new bucket every
 * minute, so without it the limit would stop them all. Any thread. */
#ifndef QUIPU_KEYSPACE_METER_RESERVE_H
#define QUIPU_KEYSPACE_METER_RESERVE_H

#include "keyspace/keyspace.h"

enum reserve_state { RESERVE_UNUSED, RESERVE_IN_USE, RESERVE_EXHAUSTED };

/* A quarter of the memory limit, and at least 1 MiB; 0 without a limit. */
uint64_t meter_reserve_bytes(const struct keyspace *k);
/* The state with this much more memory in use. */
enum reserve_state meter_reserve_state(const struct keyspace *k, uint64_t more_bytes);

#endif
