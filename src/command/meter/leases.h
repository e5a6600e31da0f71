/* SPDX-License-Identifier: Apache-2.0 */
/* leases: makes a client that has deleted or replaced a meter wait for the peers that may hold a lease on its ids.
 * A peer that lacks that write would check the client's next events against the old ids. */
#ifndef QUIPU_COMMAND_METER_LEASES_H
#define QUIPU_COMMAND_METER_LEASES_H

#include "command/context.h"

/* True: the client is blocked until those peers have the commit. The wait is limited, and is skipped without memory,
 * since the write has been applied. */
bool command_await_lease_holders(struct command_context *c, uint64_t commit);

#endif
