/* SPDX-License-Identifier: Apache-2.0 */
/* shared: the process-wide state of RESP sessions. Any thread. */
#ifndef QUIPU_RESP_SHARED_H
#define QUIPU_RESP_SHARED_H

#include "access/access.h"
#include "resp/clients.h"
#include "resp/diagnostics/command_stats.h"
#include "resp/diagnostics/latency.h"
#include "resp/diagnostics/monitor.h"
#include "resp/diagnostics/slowlog.h"
#include "resp/pubsub/subscriber_counts.h"
#include "resp/script/engine.h"
#include "resp/topology/failover.h"

struct background_saves {
    atomic_uint running;
    atomic_uint_fast64_t failed_before; /* the last one failed, unless STAT_snapshots has reached this */
    atomic_uint_fast64_t reported_s;    /* the latest reply to LASTSAVE */
};

struct resp_shared {
    const struct access *access; /* NULL: there are no users; does not change while there are sessions */
    struct subscriber_counts *subscriber_counts;
    struct clients clients;
    struct scripting scripting;
    struct slowlog slowlog;
    struct latency latency;
    struct monitors monitors;
    struct failover failover;
    struct background_saves saves;
    bool is_cluster_mode, has_slot_map; /* constant while there are sessions */
    struct resp_stats stats;
    atomic_uint_fast64_t stats_since[STAT_COUNT], expired_since; /* at the last CONFIG RESETSTAT */
};

MUST_USE enum err resp_shared_new(struct resp_shared **ret_shared);
void resp_shared_free(struct resp_shared *s); /* accepts NULL; free all sessions first */

#endif
