/* SPDX-License-Identifier: Apache-2.0 */
/* shared: what the sessions of the Redis protocol in a process have in common. Any thread. */
#ifndef QUIPU_RESP_SHARED_H
#define QUIPU_RESP_SHARED_H

#include "access/access.h"
#include "resp/clients.h"
#include "resp/diagnostics/latency.h"
#include "resp/diagnostics/monitor.h"
#include "resp/diagnostics/slowlog.h"
#include "resp/diagnostics/tally.h"
#include "resp/pubsub/audience.h"
#include "resp/script/engine.h"
#include "resp/topology/failover.h"

struct resp_shared {
    const struct access *access; /* NULL: there are no users; does not change while there are sessions */
    struct audience *audience;
    struct clients clients;
    struct scripting scripting;
    struct slowlog slowlog;
    struct latency latency;
    struct monitors monitors;
    struct failover failover;
    bool is_cluster_mode, has_slot_map; /* constant while there are sessions */
    struct tallies tallies;
    atomic_uint_fast64_t stats_since[STAT_COUNT], expired_since; /* at the last CONFIG RESETSTAT */
};

MUST_USE enum err resp_shared_new(struct resp_shared **ret_shared);
void resp_shared_free(struct resp_shared *s); /* NULL is fine; after all sessions */

#endif
