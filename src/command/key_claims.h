/* SPDX-License-Identifier: Apache-2.0 */
/* key claims: reader-writer locks on single keys, for commands that run in slices. Unlike a key lock (key_locks.h), a
 * claim lasts over turns of the event loop, and a client that waits for it does not block its worker.
 *
 *  (1) A command that replaces or deletes a key needs it exclusively. Reads and updates of members share it.
 *  (2) Claims form one queue. A request runs when no claim before it conflicts, and claims all its keys at once, so
 *      no request starves or deadlocks. Only a request that waits or continues in slices enters the queue.
 *  (3) A job takes its first step after every request that could not see its claim has left its handler. It switches
 *      the key locks on for that, and dispatchers check the queue under those locks.
 *  (4) A command that has begun goes before the waiting ones. A read also goes before the jobs, which by (3) have not
 *      changed its keys yet.
 *  (5) Under `exact`, a command that holds its claim also keeps the region lock.
 *  (6) Keys above KEY_CLAIM_MEMBERS_MAX are not held, because their clients would wait for seconds.
 *  (7) While a job only computes its result, requests that only read do not conflict with it. Before its first change,
 *      (3) applies again.
 *
 * A claim covers a name in every database. */
#ifndef QUIPU_COMMAND_KEY_CLAIMS_H
#define QUIPU_COMMAND_KEY_CLAIMS_H

#include "base/lock.h"
#include "command/service.h"

#include <sys/queue.h>

#define KEY_CLAIM_MEMBERS_MAX 100000u

struct command_context;

enum claim_state {
    CLAIM_NONE,
    CLAIM_WAITING, /* queued, and the client is blocked */
    CLAIM_WOKEN,   /* queued, and the request is about to be dispatched again */
    CLAIM_HELD,    /* queued, and the command runs in slices */
};

/* One per client. While it is queued, other workers read it under the queue's lock. */
struct key_claim {
    TAILQ_ENTRY(key_claim) entry;
    enum claim_state state;          /* only for its own worker */
    struct buffer keys;              /* sorted hashes; bit 0 means exclusive. If it has failed, it covers every key */
    bool has_exclusive, has_begun;   /* has_begun: CLAIM_HELD, for other workers */
    bool has_writes, is_computing;   /* rule (7) */
    const struct key_claim *blocker; /* releasing that claim calls the waker */
    void *waker;
};

/* One per node. */
struct key_claims {
    struct spinlock lock;
    atomic_uint count;
    TAILQ_HEAD(claim_queue, key_claim) queue;
};

void key_claims_init(struct key_claims *claims);

static inline bool key_claims_exist(const struct service *service)
{
    return service->claims && atomic_load_explicit(&service->claims->count, memory_order_acquire) > 0;
}

enum claim_mode { CLAIM_READ, CLAIM_UPDATE, CLAIM_EXCLUSIVE };

/* Calls command_claim_key for each key of a request. */
typedef void claim_lister(struct command_context *c, const void *request);
void command_claim_key(struct command_context *c, struct bytes name, enum claim_mode mode);

/* Before a request runs, if key_claims_exist. ERR_PARTIAL: the client is blocked; dispatch the same request again when
 * it wakes. ERR_NOMEM. Unless it is blocked, call one of the next two after the handler. */
MUST_USE enum err command_await_keys(struct command_context *c, claim_lister *list, const void *request);
/* For a command that continues in slices, before its key locks are released. */
void command_hold_keys(struct command_context *c, claim_lister *list, const void *request);
/* Does nothing if the client has no claim. */
void command_release_keys(struct command_context *c);
/* Rules (3) and (7). Call with the key locks held, before each step of a job. */
bool command_claim_is_first(struct command_context *c);

#endif
