/* SPDX-License-Identifier: Apache-2.0 */
/* replica: the node's place among the threads. `struct node` belongs to whoever has the turn. Most of the time that is
 * the replica thread, which has its links, its clock and an inbox. But to wake a thread costs more than a small commit,
 * so who has news of the journal or changed counters, and finds the turn free, steps the node itself:
 *
 *   worker: some commands --> [turn: commit] --> journal file, and under `sync` to a quick disk --> replies
 *   keeper: synced --> replies (gate) --> [turn: publish, next commit] --> what is for peers: replica thread
 *   under `async`, syncer: synced --> replica thread: [turn: publish] --> peers
 *
 *  (1) Only the replica thread touches links and timers. What a step of others wants of these it is woken for, and does
 *      before anything else, in order.
 *  (2) `dirty` is a mark: some counter has changes that no commit has taken. It is taken down before the keyspace is
 *      looked at. Who sets it and finds the turn taken goes on: whoever has the turn looks at the mark after giving it
 *      back. Mark and turn are read and written in one total order, so one of the two sees the other.
 *  (3) A worker commits after about a thousand commands, while their counters are in its cache. Only many times that,
 *      fed at once, is left to the replica thread.
 *  (4) Nobody waits for the disk while he has the turn, and the replica thread never does: a disk that hangs keeps
 *      those waiting who wrote, and peers go on hearing this node. */
#ifndef QUIPU_SERVER_REPLICA_H
#define QUIPU_SERVER_REPLICA_H

#include "net/tls_door.h"
#include "node/node.h"
#include "server/disk/keeper.h"

struct replica;

struct replica_options {
    struct node *node;    /* recovered, not started; the replica thread's from replica_start to replica_quit */
    struct tls_door *tls; /* both as in struct links_options */
    const struct secrets *secrets;
    uint64_t random_seed;
    char *const *peers; /* of the settings */
    uint32_t peers_count;
    /* On the replica's thread. */
    void (*stopped)(void *context); /* all is durable, the peers know, links are closed; also when the node left */
    void (*ended)(void *context);   /* the thread is about to end */
    void (*changed)(void *context); /* on any thread: there may be something new in the feed */
    void *context;
};

MUST_USE enum err replica_new(const struct replica_options *options, struct replica **ret_replica);
/* Before replica_start; the keeper must run already by then. */
void replica_set_keeper(struct replica *r, struct keeper *keeper);
/* Starts the node, then the thread: once this has returned, workers may use the keyspace. */
MUST_USE enum err replica_start(struct replica *r);
/* After replica_quit, or when it was never started. NULL is fine. */
void replica_free(struct replica *r);

/* --- Any thread, from start to quit --- */

/* Some counter has changes that no commit has taken. Takes a struct replica. replica_commit:
 * when it returns they may be in the journal already, and the gate raised. Under `sync` that takes
 * replica_commit_and_sync, which may wait for the disk for any time. */
void replica_note_dirty(void *replica);
void replica_commit(void *replica);
void replica_commit_and_sync(void *replica);
/* Take a struct replica: `progress` and `heed` of struct keeper_options. */
void replica_note_progress(void *replica, const struct keeper_progress *progress);
void replica_heed_progress(void *replica, bool may_work);
/* A peer that connected; takes over fd and tls (NULL: it speaks without). */
void replica_take_peer(void *replica, int fd, struct tls *tls, struct bytes first, const char *address);
/* ERR_NOMEM. */
MUST_USE enum err replica_seed(struct replica *r, const char *address, bool from_discovery);
/* An order for the node. Exactly one call of done follows, on the replica's thread, before that ends. ERR_NOMEM: none
 * will. A name that is no member's is fine. */
typedef void replica_ordered(void *context, enum order_result result);
MUST_USE enum err replica_order(struct replica *r, enum order_kind kind, struct bytes name, replica_ordered *done,
                                void *context);
/* Who has these writes on disk. Exactly one call of waiter->done follows, on the replica's thread, before that ends;
 * the waiter stays where it is until then. ERR_NOMEM: none will. */
struct ack_waiter {
    void (*done)(struct ack_waiter *waiter, const struct acked *acked);
};
MUST_USE enum err replica_ack(struct replica *r, const struct ack_wanted *wanted, struct ack_waiter *waiter);
/* The answer need not be waited for: it comes at once. From the thread that called replica_ack, until the waiter is
 * gone. */
void replica_ack_cancel(struct replica *r, struct ack_waiter *waiter);
/* Refuses writes from now on. */
void replica_refuse_writes(struct replica *r);
/* Says goodbye and makes all durable; `stopped` is called. */
void replica_stop(struct replica *r);
/* Ends the thread. replica_join waits for it. */
void replica_quit(struct replica *r);
void replica_join(struct replica *r);

/* The view of this moment, held for the caller. */
const struct view *replica_view(struct replica *r);
/* Any other thread, which waits: from now on replica_view gives nothing older than this call. */
void replica_refresh_view(struct replica *r);

#endif
