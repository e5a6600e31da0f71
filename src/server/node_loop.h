/* SPDX-License-Identifier: Apache-2.0 */
/* node_loop: the event loop that owns `struct node`, with its links, timers and inbox. It is a task of the pool
 * (os/task_pool.h), so it usually runs on the thread that has given it work. It never waits for the disk or for a
 * client: heartbeats continue while a disk hangs or a script runs. */
#ifndef QUIPU_SERVER_NODE_LOOP_H
#define QUIPU_SERVER_NODE_LOOP_H

#include "net/tls_context.h"
#include "node/node.h"
#include "server/disk/writer.h"

struct node_loop;
struct settings;

struct node_loop_options {
    struct task_pool *pool;
    struct node *node;       /* recovered, not started; owned by the loop from node_loop_start to node_loop_quit */
    struct tls_context *tls; /* both as in struct links_options */
    const struct secrets *secrets;
    uint64_t random_seed;
    const struct settings *settings; /* for the peers, the shard table and the cluster's name */
    /* On the node loop. */
    void (*stopped)(void *context); /* all is durable, peers are notified, links are closed; also after a leave */
    void (*measure)(void *context, struct member_usage *ret_usage);
    void (*read_waits)(void *context, uint64_t now_us, uint64_t sums[WAIT_TARGETS]); /* adds wait_times_read */
    void (*published)(void *context, const struct view *view);
    void (*changed)(void *context); /* the feed may have grown, or a wait for the node may have ended */
    void *context;
};

MUST_USE enum err node_loop_new(const struct node_loop_options *options, struct node_loop **ret_loop);
/* Starts the node, then the loop; the writer must be running. Afterwards workers may use the keyspace. */
MUST_USE enum err node_loop_start(struct node_loop *nl, struct writer *writer);
/* Empties the inbox and closes the loop. It waits for any DNS lookup that is running. */
void node_loop_quit(struct node_loop *nl);
/* After node_loop_quit, or when it was never started. NULL is fine. */
void node_loop_free(struct node_loop *nl);

/* --- Any thread, from start to quit --- */

/* Some counter has uncommitted changes. The first wakes the node loop. The second, for a worker, runs it within the
 * call if it is free, and may have advanced the commit watermark when it returns. */
void node_loop_note_dirty(struct node_loop *nl);
void node_loop_commit(struct node_loop *nl);
/* `progress` of struct writer_options. */
void node_loop_note_progress(void *node_loop);
/* Hands over an incoming peer connection, with ownership of fd and tls (NULL: plaintext). `first` begins with the
 * greeting. */
void node_loop_take_peer(void *node_loop, int fd, struct tls *tls, struct bytes first, const char *address);
/* ERR_NOMEM. */
MUST_USE enum err node_loop_seed(struct node_loop *nl, const char *address, bool from_discovery);
/* `done` is called exactly once, on the node loop before it ends, with ACTION_ADMIN_REPLY or ACTION_ACKED. The
 * request must stay valid until then. After ERR_NOMEM it is not called. */
struct node_request {
    void (*done)(struct node_request *request, const struct action *result);
};
/* The name need not be a member's. */
MUST_USE enum err node_loop_admin_request(struct node_loop *nl, enum admin_request_kind kind, struct bytes name,
                                          struct node_request *request);
/* Waits for peers to acknowledge writes. A second call from the same thread, with NULL for `wanted`, ends the wait. */
MUST_USE enum err node_loop_ack(struct node_loop *nl, const struct ack_wanted *wanted, struct node_request *request);
/* As node_report_pods. */
void node_loop_report_pods(struct node_loop *nl, uint64_t count);
enum shutdown_step {
    SHUTDOWN_STEP_DOWN = 1 << 0,     /* as shard_watch_step_down; requires a shard table */
    SHUTDOWN_REFUSE_WRITES = 1 << 1, /* from now on */
    SHUTDOWN_STOP = 1 << 2,          /* notifies the peers and syncs the journal, then calls `stopped` */
};
void node_loop_shut_down(struct node_loop *nl, enum shutdown_step requested);

/* Returns a reference to the current view, which the caller drops. */
const struct view *node_loop_view(struct node_loop *nl);
/* Blocks until the node loop has published a view that is newer than this call. Not for a task of the pool. */
void node_loop_refresh_view(struct node_loop *nl);

#endif
