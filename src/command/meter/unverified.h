/* SPDX-License-Identifier: Apache-2.0 */
/* unverified: the operator's access to the time in which budget steps may count twice (keyspace/receipts/unverified.h),
 * or events may be missing (keyspace/receipts/lost_usage.h). */
#ifndef QUIPU_COMMAND_METER_UNVERIFIED_H
#define QUIPU_COMMAND_METER_UNVERIFIED_H

#include "command/context.h"
#include "node/lost_usage.h"
#include "node/meters.h"

struct unverified_usage {
    struct time_range duplicated, lost;
};

/* Covers both parts. */
static inline struct time_range unverified_usage_range(struct unverified_usage usage)
{
    return time_range_union(usage.duplicated, usage.lost);
}

static inline struct unverified_usage command_unverified_usage(const struct service *service)
{
    return (struct unverified_usage){ keyspace_unverified_range(service->keyspace),
                                      keyspace_lost_range(service->keyspace) };
}

/* Returns what it has cleared. The caller has checked for the admin right. */
static inline struct unverified_usage command_accept_usage(struct command_context *c)
{
    return (struct unverified_usage){ keyspace_accept_unverified(c->service->keyspace),
                                      keyspace_accept_lost(c->service->keyspace) };
}

#endif
