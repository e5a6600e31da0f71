/* SPDX-License-Identifier: Apache-2.0 */
/* worker: a thread with a loop that serves clients. The main thread hands it connections; it commits what they change
 * itself, and wakes the replica thread only for very much; it is woken when replies may leave; and whoever noted a
 * change in the feed wakes those workers whose clients listen, unless they are about to look anyway.
 *
 * Life: worker_new, worker_start, worker_take ..., worker_finish, worker_quit, worker_free. It must outlive the journal
 * thread, which wakes it. */
#ifndef QUIPU_SERVER_WORKER_H
#define QUIPU_SERVER_WORKER_H

#include "base/err.h"
#include "http/response_counts.h"
#include "server/worker/connection.h"

struct server;
struct turns;
struct verifier;
struct worker;

struct worker_options {
    const struct service_ops *ops;
    struct server *server; /* complete, but for its workers */
    uint32_t number;       /* from 0, of this worker */
    uint64_t random_seed;
    void (*changed)(void *context);  /* there may be something new in the feed: wakes all workers that listen */
    void (*finished)(void *context); /* called on the worker's thread once worker_finish has closed all connections */
    void *context;
};

MUST_USE enum err worker_new(const struct worker_options *options, struct worker **ret_worker);
MUST_USE enum err worker_start(struct worker *w);
/* After worker_quit, or when it was never started. NULL is fine. */
void worker_free(struct worker *w);

/* --- Any thread, from start to quit --- */
/* Takes over fd, an accepted socket. ERR_NOMEM: the caller still owns it. */
MUST_USE enum err worker_take(struct worker *w, int fd, const struct sockaddr_storage *from);
/* A moment for what was sent already, then no more input; replies get until deadline_ms (of clock_ms) to leave. */
void worker_finish(struct worker *w, uint64_t deadline_ms);
/* Ends the connections whose sessions were killed. */
void worker_end_killed(struct worker *w);
/* The feed may have new changes, or a wait for the node may have ended. Cheap when no client waits for either. */
void worker_ring(struct worker *w);
/* Ends the thread; all connections that are left are closed. Waits for it. */
void worker_quit(struct worker *w);

const struct stats *worker_stats(const struct worker *w);
/* For service_ops, on the worker's thread, where a session's calls come from. */
uv_loop_t *worker_loop(struct worker *w);
struct server *worker_server(struct worker *w);
struct verifier *worker_verifier(struct worker *w);
struct turns *worker_turns(struct worker *w);
/* service_ops.alone */
void worker_serve_alone(void *worker, bool is_alone);

struct request_metrics {
    struct durations resp_times, http_times;
    struct response_counts responses;
};
/* Adds this worker's part. Any thread. */
void worker_merge_metrics(const struct worker *w, struct request_metrics *sum);

#endif
