/* SPDX-License-Identifier: Apache-2.0 */
/* reserve: admitting an event against the memory limit and the meters' reserve. Private to the keyspace. */
#ifndef QUIPU_KEYSPACE_METER_ADMIT_H
#define QUIPU_KEYSPACE_METER_ADMIT_H

#include "keyspace/keys/open_key.h"
#include "keyspace/meter_reserve.h"

/* Call after meter_read and before the first change, for an event that makes the meter store more. `bytes` is the size
 * of that, or 0 for a few small members. ERR_NOMEM for a new meter at the limit, and for any beyond the reserve. An
 * atomic section has been admitted as a whole, and is not refused. */
MUST_USE enum err meter_admit(const struct open_key *o, uint64_t bytes);

#endif
