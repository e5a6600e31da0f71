/* SPDX-License-Identifier: Apache-2.0 */
/* unverified: the operator's access to the time in which budget steps may count twice (keyspace/receipts/unverified.h).
 */
#ifndef QUIPU_COMMAND_METER_UNVERIFIED_H
#define QUIPU_COMMAND_METER_UNVERIFIED_H

#include "command/context.h"
#include "node/meters.h"

static inline struct time_range command_unverified_range(const struct service *service)
{
    return keyspace_unverified_range(service->keyspace);
}

/* Returns the range that it has cleared. The caller has checked for the admin right. */
static inline struct time_range command_accept_usage(struct command_context *c)
{
    return keyspace_accept_unverified(c->service->keyspace);
}

#endif
