/* SPDX-License-Identifier: Apache-2.0 */
/* forward_gate: the budget steps that workers hand to the node, so that a peer runs them (strict/origin.h). Any thread
 * may use it. The core treats a step and its result as opaque bytes.
 *
 * Steps are numbered from 1, and end in that order. A worker may read a step again once `ended` has reached it.
 *
 * A client may submit further steps before it has used the result of its first. Those are its followers, and together
 * with the first they form a pipeline. The steps of a pipeline that run on a peer are always a prefix of it. */
#ifndef QUIPU_NODE_FORWARD_GATE_H
#define QUIPU_NODE_FORWARD_GATE_H

#include "base/alloc.h"
#include "base/bytes.h"
#include "base/lock.h"
#include "node/step_marks.h"

enum forward_state {
    FORWARD_NONE,
    FORWARD_ANSWERED = 1, /* the peer has run it. Messages carry the values of these three */
    FORWARD_RETURNED = 2, /* it has had no effect, so this node runs it */
    FORWARD_UNKNOWN = 3,  /* it may have taken effect, so this node runs it as a resend */
    FORWARD_WANTED,       /* it is admitted, and not submitted yet */
    FORWARD_OPEN,
};

struct forwarded_step {
    struct forwarded_step *next;
    struct forwarded_step *follower; /* the client's next step; only for its worker */
    uint64_t number;                 /* set when it is submitted */
    uint64_t pipeline;               /* of a follower, the number of the first step; otherwise 0 */
    bool writes;
    atomic_uint owners; /* the client and the node */
    enum forward_state state;
    uint64_t submitted_ms; /* by the node's monotonic clock */
    struct buffer request, result;
};

static inline void forwarded_step_drop(struct forwarded_step *step)
{
    if (!step || atomic_fetch_sub(&step->owners, 1) > 1) return;
    buffer_release(&step->request);
    buffer_release(&step->result);
    mem_free(step);
}

/* Together with a step's number, it identifies the step in the whole cluster. */
struct forward_origin {
    uint64_t node;    /* the hash of its name, which is never 0 */
    uint64_t process; /* random, since the numbers begin again at each start */
};

struct forward_gate {
    struct forward_origin origin; /* this node; it does not change */
    struct spinlock lock;         /* guards the list, and writes to `submitted` */
    struct forwarded_step *first, *last;
    atomic_uint_fast64_t submitted, ended;
    atomic_uint_fast64_t offer_until_ms; /* before this time, a peer is expected to take steps */
    atomic_uint_fast64_t broken;         /* the pipelines that began up to this step get no more followers */
    atomic_bool has_run_step;            /* a client's step has run on this node; the node clears it */
};

/* The caller has the node stepped. */
static inline void forward_gate_submit(struct forward_gate *g, struct forwarded_step *step)
{
    spinlock_take(&g->lock);
    *(g->first ? &g->last->next : &g->first) = step;
    g->last = step;
    step->number = atomic_fetch_add(&g->submitted, 1) + 1;
    spinlock_give(&g->lock);
}

/* For the node: removes the oldest step from the list. NULL if there is none. */
static inline struct forwarded_step *forward_gate_take(struct forward_gate *g)
{
    spinlock_take(&g->lock);
    struct forwarded_step *step = g->first;
    if (step) g->first = step->next;
    spinlock_give(&g->lock);
    return step;
}

/* Whether a step of this pipeline must not run on a peer, because an earlier one may not have. */
static inline bool pipeline_is_broken(uint64_t pipeline, uint64_t broken)
{
    return pipeline > 0 && pipeline <= broken;
}

/* Runs a peer's step and appends its result. False: it has had no effect. It runs inside node_step, while no client
 * uses the keyspace, so it must not wait for one, and starts no step after until_ms. */
typedef bool step_runner(void *context, struct bytes step, uint64_t until_ms, struct step_marks *marks,
                         struct buffer *result);
struct node;
/* Without this call the node does not offer to run its peers' steps. */
void node_run_steps(struct node *n, step_runner *run, void *context);

#endif
