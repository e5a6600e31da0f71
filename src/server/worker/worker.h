/* SPDX-License-Identifier: Apache-2.0 */
/* worker: an event loop (os/loop_task.h) that serves the clients that the main thread assigns to it. It commits their
 * changes itself, and leaves only large batches to another thread. It is woken when replies are released, and when the
 * change feed grows while it has idle subscribers.
 *
 * Lifecycle: worker_new, worker_start, worker_take ..., worker_finish, worker_quit, worker_free. It must outlive the
 * writer, which wakes it. */
#ifndef QUIPU_SERVER_WORKER_WORKER_H
#define QUIPU_SERVER_WORKER_WORKER_H

#include "base/err.h"
#include "http/response_counts.h"
#include "server/worker/connection.h"

struct server;
struct worker;

struct worker_options {
    const struct service_ops *ops; /* passed in, because the service calls the workers */
    struct server *server;         /* initialized, except for its workers */
    uint32_t number;               /* this worker's index */
    uint64_t random_seed;
    void (*changed)(void *context);  /* the feed may have changed: wakes the workers with subscribers */
    void (*drained)(void *context);  /* called on the worker's loop; see worker_drain */
    void (*finished)(void *context); /* called on the worker's loop once worker_finish has closed all connections */
    void *context;
};

MUST_USE enum err worker_new(const struct worker_options *options, struct worker **ret_worker);
void worker_start(struct worker *w);
/* After worker_quit, or when it was never started. NULL is fine. */
void worker_free(struct worker *w);

/* --- Any thread, from start to quit --- */
/* Takes over fd, an accepted socket. ERR_NOMEM: the caller still owns it. */
MUST_USE enum err worker_take(struct worker *w, int fd, const struct sockaddr_storage *from);
/* Stops or resumes reading from Redis clients. Once the commands that were read are answered, it calls `drained`. */
void worker_drain(struct worker *w, bool is_draining);
/* Stops reading after a short grace period. Replies have until deadline_ms (of clock_ms) to be sent. */
void worker_finish(struct worker *w, uint64_t deadline_ms);
/* Ends the connections whose sessions were killed. */
void worker_end_killed(struct worker *w);
/* The feed may have new changes, or a wait for the node may have ended. Cheap when no client waits for either. */
void worker_notify(struct worker *w);
/* Stops the loop, and closes it and the remaining connections on this thread. */
void worker_quit(struct worker *w);

const struct stats *worker_stats(const struct worker *w);
const struct wait_times *worker_wait_times(const struct worker *w);
/* For service_ops; call on the worker's loop. */
uv_loop_t *worker_loop(struct worker *w);
struct server *worker_server(struct worker *w);
void *worker_verify(void *worker, verify_done *done, void *context);
void *worker_schedule(void *worker, void (*run_slice)(void *context), void *context);
/* A waker lets any thread schedule a call on a worker's loop (waker.c). */
void *waker_new(void *worker, void (*call)(void *context), void *context);
void waker_wake(void *handle);
void waker_free(void *handle);
/* Upgrades the big-reader lock to exclusive mode, or downgrades it. */
void worker_set_exclusive(void *worker, bool is_exclusive);

struct request_metrics {
    struct durations resp_times, http_times;
    struct response_counts responses;
};
/* Adds this worker's part. Any thread. */
void worker_merge_metrics(const struct worker *w, struct request_metrics *sum);

#endif
