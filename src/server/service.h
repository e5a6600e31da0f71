/* SPDX-License-Identifier: Apache-2.0 */
/* service: command/service.h for the sessions of this process. `server` in its calls is a struct server, `worker` a
 * struct worker. Any thread. */
#ifndef QUIPU_SERVER_SERVICE_H
#define QUIPU_SERVER_SERVICE_H

#include "access/access.h"
#include "command/key_claims.h"
#include "command/sample.h"
#include "command/service.h"
#include "config/settings.h"
#include "http/site.h"
#include "node/admission.h"
#include "server/disk/writer.h"
#include "server/node_thread.h"
#include "server/worker/logins.h"
#include "server/worker/worker.h"

/* The threads of the process and what they share. Made and taken apart by serve.c; does not change in between. */
struct server {
    const struct settings *settings;
    struct keyspace *keyspace;
    const atomic_bool *is_loading;
    struct admission admission;
    struct node_thread *node_thread;
    struct writer *writer;
    const struct files *files; /* the data directory; NULL without one */
    atomic_uint backups;       /* under way */
    struct worker **workers;
    uint32_t workers_count;
    struct balance balance;
    struct gate gate;
    struct traffic traffic;
    struct resp_shared *resp;
    struct sample sample;
    struct key_claims claims;
    struct site site;
    struct tls_door *tls;          /* NULL: the settings name no certificate */
    const struct secrets *secrets; /* of peers; NULL: they need none */
    struct access access;          /* without users: not in use */
    struct logins *logins;         /* NULL then */
    struct serving *serving;
    struct stand_in *stand_in;           /* NULL under `async` */
    struct stats node_stats, main_stats; /* of node_step, and of the main thread */
    uint64_t started_ms, started_at_s;
    atomic_bool is_stop_asked; /* by a client; the main thread looks when report is sent */
    uv_async_t *report;
};

extern const struct service_ops server_service_ops;
void server_usage(const struct server *s, struct member_usage *ret_usage);
query_responder server_answer_query;
/* What sessions use to log clients in. */
struct access server_access(const struct users *users);

#endif
