/* SPDX-License-Identifier: Apache-2.0 */
/* admission: decides when a request may run, and when its reply may leave. Both protocols and the simulator use it.
 *
 * A protocol validates, authorizes and routes a request, describes it, and calls command_admit. It runs the handler,
 * and then holds the reply for as long as command_release_replies says. Those two functions list the checks in order.
 *
 *  (1) A request that waits or is refused has changed nothing, unless it was forwarded (forward.h). One that waits is
 *      dispatched again when it wakes.
 *  (2) A read barrier covers all input that had arrived when it was requested, so a pipeline waits once.
 *  (3) An atomic section never waits; its request is admitted before it begins.
 *  (4) A request waits for its keys last, so that it holds no key lock while it waits for the node.
 *  (5) While a strict turn's writes are undecided, other clients only read keys that it has not written. They pass the
 *      strict gate, or the readers' gate, in each feed (node/strict_gate.h).
 *  (6) A client writes in bulk if its command takes several slices, or it has sent BULK_INPUT_BYTES at once. It passes
 *      the bulk gate (node/bulk_gate.h) before each slice or feed. */
#ifndef QUIPU_COMMAND_ADMISSION_H
#define QUIPU_COMMAND_ADMISSION_H

#include "command/forward.h"
#include "command/undecided.h"

#define LOADING_WAIT_MS 1000u
#define NO_CLUSTER_TEXT                                                                                                \
    "this node does not know its cluster yet, so it cannot recognize a resend; retry, or see quipu status"
#define BULK_INPUT_BYTES (16u << 10) /* several hundred commands */
#define UNCONFIRMED_DETAIL                                                                                             \
    "no majority of the region answered in time, so the command may or may not have taken effect; resend "             \
    "it with its id, or read the key, to find out"
#define UNCONFIRMED_TEXT "UNCONFIRMED " UNCONFIRMED_DETAIL

/* How a request depends on the values that the node holds. */
enum data_use {
    USES_NO_DATA,      /* such as PING */
    USES_NO_VALUES,    /* an increment without conditions, which may run on a node that is behind */
    USES_KNOWN_VALUES, /* it needs recent values, but only of keys that have arrived during an initial sync */
    USES_ALL_VALUES,
};

/* Whether the request would read none of the keys for which command_key_is_proposed (undecided.h). */
typedef bool proposal_test(struct command_context *c, const void *request);

struct request_profile {
    enum consistency level;
    enum data_use use;
    bool writes;
    bool is_queued;                 /* it runs later, in a transaction that is admitted as a whole */
    bool is_followed;               /* by more of the client's input */
    bool precedes_only_steps;       /* all of that input could be forwarded as its followers */
    bool may_forward;               /* it is safe to run again, and its handler follows forward.h */
    bool may_be_replay;             /* it has an event whose id the meter keeps (event_may_be_replay) */
    bool reads_undecided;           /* undecided.h; never for a plain increment */
    size_t body_bytes;              /* of its input, if the session has consumed that already */
    lock_set locks;                 /* of its keys; needed only while key_locks_are_on */
    claim_lister *list_keys;        /* lists its keys and their modes; NULL: it has none, or claims them itself */
    proposal_test *avoids_proposal; /* NULL: it writes, or may read any key */
    const void *request;            /* for those two */
    struct write_cost cost;         /* to reserve, for writes that the keyspace does not see as one */
};

enum request_verdict {
    ADMIT_RUN,  /* under the request's key locks */
    ADMIT_WAIT, /* the client is blocked */
    ADMIT_ABANDONED,
    ADMIT_LOADING,
    ADMIT_SHARD_DOWN,
    ADMIT_NO_REPLICAS,
    ADMIT_NO_MEMORY,
    ADMIT_UNCONFIRMED, /* it is refused here, but may have run on a peer */
    ADMIT_UNDECIDED,   /* undecided.h; clients get the error code of ADMIT_LOADING, which they retry */
};

MUST_USE enum request_verdict command_admit(struct command_context *c, const struct request_profile *r);
/* The message for a verdict that refuses, other than ADMIT_NO_MEMORY. */
const char *command_refusal_text(const struct command_context *c, enum request_verdict verdict);
/* For health checks: why a strict write, such as a budget step, would be refused now, or NULL. It leaves out the memory
 * limit, at which clients still need the node to settle holds and delete keys. */
const char *command_strict_obstacle(const struct service *service, const struct view *view);
/* Before each further slice of a request. Under `exact` and `strict`, other nodes take their turns between the slices,
 * unless the client has kept the turn. ADMIT_NO_REPLICAS: one of its strict turns has failed. Its jobs are dropped, the
 * session ends it, and its reply is UNCONFIRMED. */
MUST_USE enum request_verdict command_admit_slice(struct command_context *c, enum consistency level, bool writes);
/* Rule (5), for a request that goes on after it was blocked. False: the client is blocked again. */
bool command_may_resume(struct command_context *c);
/* Rule (5), without waiting. After true, the feed's `local` requests need no admission on account of that rule. */
static inline bool command_try_gate(struct command_context *c)
{
    return !c->service->waits || waits_try_gate(c);
}

/* False if the client's further requests in this feed need no admission on account of their level or of rule (6): it
 * has taken the region lock and passed the bulk gate, or it needs neither. */
bool command_needs_turn(const struct command_context *c, enum consistency level);

/* The level of the basic API and of meters' events, which is `local` unless the node's settings or the client name one.
 * `level` is that of the client's other requests. */
static inline enum consistency command_counting_level(const struct command_context *c, enum consistency level)
{
    return c->has_chosen_level || c->service->is_consistency_set ? level : CONSISTENCY_LOCAL;
}

enum reply_verdict {
    REPLIES_LEAVE,       /* once wait_commit is durable (context.h) */
    REPLIES_WAIT,        /* ask again when the session is woken */
    REPLIES_UNCONFIRMED, /* they leave, but UNCONFIRMED_TEXT replaces those of strict commands */
};

/* Whether the session has to ask command_release_replies before it sends more output. */
static inline bool command_holds_replies(const struct command_context *c)
{
    return c->waits.first_turn > 0 || c->has_replaced_meter || c->waits.awaits_peers;
}
/* `commit` covers the writes of the held replies. may_block: no command of the client is blocked. */
MUST_USE enum reply_verdict command_release_replies(struct command_context *c, uint64_t commit, bool may_block);

static inline bool command_holds_strict_turn(const struct command_context *c)
{
    return c->waits.hold != HOLD_NONE && c->waits.held == WAIT_STRICT;
}

/* Whether the client's writes belong to a commit that cannot begin before it has left the turn. */
static inline bool command_is_proposing(const struct command_context *c)
{
    return command_holds_strict_turn(c) && atomic_load(&c->service->waits->options.strict->is_closed);
}

/* A session reports its input before and after each feed, for rule (2). */
static inline void command_note_input(struct command_context *c, size_t bytes)
{
    c->waits.covers_input &= bytes <= c->waits.input_bytes;
    c->waits.confirms_input &= bytes <= c->waits.input_bytes;
    c->waits.input_bytes = bytes;
}

/* Call at the end of each feed: the client leaves its turn, unless its command has slices left. */
static inline void command_end_feed(struct command_context *c, bool has_slices_left)
{
    c->waits.has_paid &= c->waits.request.number > 0;
    if (c->waits.is_in_gate) waits_leave_gate(c);
    if (c->waits.is_in_readers_gate) waits_leave_readers_gate(c);
    if (c->waits.hold != HOLD_NONE && has_slices_left)
        c->waits.hold = HOLD_SLICES;
    else if (c->waits.hold != HOLD_NONE)
        waits_leave_turn(c);
}

/* Whether the context waits for nothing, and holds no lock or unfinished work. */
static inline bool command_context_is_idle(const struct command_context *c)
{
    return !c->blocked.handle && c->waits.hold == HOLD_NONE && !c->jobs && !c->has_atomic_writes &&
           c->claim.state == CLAIM_NONE && !command_holds_replies(c) && !command_has_forwarded(c);
}

static inline bool status_lacks_cluster(const struct service *service)
{
    const atomic_bool *flag = service->waits ? service->waits->options.admission.lacks_cluster : NULL;
    return flag && atomic_load(flag);
}

static inline bool status_awaits_dial(const struct service *service)
{
    const atomic_bool *flag = service->waits ? service->waits->options.admission.awaits_dial : NULL;
    return flag && atomic_load(flag);
}

static inline bool status_is_loading(const struct service *service)
{
    return service->is_loading && atomic_load(service->is_loading);
}

/* --- For a handler that has changed nothing. If the last two return true, the client is blocked. --- */

/* False if a read barrier would add nothing, or is not possible here. */
bool command_needs_barrier(const struct command_context *c);
bool command_await_barrier(struct command_context *c);
/* After ERR_FENCED. False: report the error. */
bool command_await_unfenced(struct command_context *c);

#endif
