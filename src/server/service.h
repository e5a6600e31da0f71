/* SPDX-License-Identifier: Apache-2.0 */
/* service: implements command/service.h for this process. In its calls, `server` is a struct server and `worker` a
 * struct worker. Any thread. */
#ifndef QUIPU_SERVER_SERVICE_H
#define QUIPU_SERVER_SERVICE_H

#include "access/access.h"
#include "base/random.h"
#include "command/key_claims.h"
#include "command/sample.h"
#include "command/service.h"
#include "config/settings.h"
#include "http/site.h"
#include "node/admission.h"
#include "node/strict_gate.h"
#include "server/disk/writer.h"
#include "server/node_loop.h"
#include "server/worker/logins.h"
#include "server/worker/worker.h"

/* The tasks of the process and their shared state. serve.c sets it up and tears it down; it is fixed in between. */
struct server {
    const struct settings *settings;
    struct keyspace *keyspace;
    const atomic_bool *is_loading;
    struct region_table *regions;
    struct admission admission;
    struct strict_gate *strict_gate;
    struct task_pool *pool;
    struct node_loop *node_loop;
    struct writer *writer;
    const struct files *files; /* the data directory; NULL without one */
    atomic_uint backups;       /* running */
    struct worker **workers;
    uint32_t workers_count;
    struct balance balance;
    struct commit_watermark watermark;
    struct traffic traffic;
    struct resp_shared *resp;
    struct sample sample;
    struct key_claims claims;
    struct site site;
    struct tls_context *tls;       /* NULL: no certificate is configured */
    const struct secrets *secrets; /* NULL: peers need no secret */
    struct access access;          /* unused without users */
    struct logins *logins;         /* NULL without users */
    struct big_reader_lock *big_reader_lock;
    struct stats node_stats, main_stats; /* of node_step, and of the main thread */
    struct service step_service;         /* for forwarded steps; on the node loop, like the next */
    struct random step_random;
    uint64_t started_ms, started_at_s;
    atomic_bool is_stop_asked; /* by a client, which then wakes the main thread through `report` */
    uv_async_t *report;
    struct spinlock missing_zone_lock;
    char missing_zone[ZONE_NAME_BYTES];
};

extern const struct service_ops server_service_ops;
void server_usage(const struct server *s, struct member_usage *ret_usage);
query_responder server_answer_query;

/* The fields that are the same for all threads. */
static inline struct service server_service(struct server *s)
{
    const struct settings *settings = s->settings;
    return (struct service){
        .server = s,
        .keyspace = s->keyspace,
        .is_loading = s->is_loading,
        .regions = s->regions,
        .resp = s->resp,
        .sample = &s->sample,
        .claims = &s->claims,
        .site = &s->site,
        .shard_table = settings->shard_table,
        .consistency = settings->consistency,
        .is_consistency_set = settings->is_consistency_set,
        .meter_retention_ms = { settings->meter_minutes_ms, settings->meter_hours_ms, settings->meter_days_ms },
        .meter_id_retention_ms = settings->meter_ids_ms,
        .budget_id_retention_ms = settings->budget_ids_ms,
        .machine_bytes = settings->machine_bytes,
    };
}
/* Lets the node run its peers' budget steps. */
void server_run_steps(struct server *s, struct node *node, uint64_t random_seed);
/* The login interface for sessions. */
struct access server_access(const struct users *users);

#endif
