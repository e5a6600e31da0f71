/* SPDX-License-Identifier: Apache-2.0 */
/* reserve: memory above the limit, in which existing meters keep recording. A meter needs a new bucket every minute,
 * so without it the limit would stop them all. Any thread. */
#ifndef QUIPU_METER_RESERVE_H
#define QUIPU_METER_RESERVE_H

#include "keyspace/keyspace.h"

struct open_key;

enum reserve_state { RESERVE_UNUSED, RESERVE_IN_USE, RESERVE_EXHAUSTED };

/* A quarter of the memory limit, and at least 1 MiB; 0 without a limit. */
uint64_t meter_reserve_bytes(const struct keyspace *k);
/* What it would be with this much more memory in use. */
enum reserve_state meter_reserve_state(const struct keyspace *k, uint64_t more_bytes);

/* Call after meter_see and before the first change, for an event that makes the meter store more. `bytes` is the size
 * of that, or 0 for a few small members. ERR_NOMEM for a new meter at the limit, and for any beyond the reserve. An
 * atomic section has been admitted as a whole, and is not refused. */
MUST_USE enum err meter_admit(const struct open_key *o, uint64_t bytes);

#endif
