/* SPDX-License-Identifier: Apache-2.0 */
/* step_down: how a ready node of a shard hands its cluster clients to another member before it stops.
 *
 *     WAITING      only if a member is silent: the node serves until it answers or counts as down (4 s at most)
 *     DRAINING     the workers read no more Redis commands, and answer those that they have read (1 s at most)
 *     ANNOUNCING   the node reports that it is not ready, so the shard chooses another primary
 *     SPREADING    the other shards learn of that primary (100 ms)
 *     REDIRECTING  the workers read again, and answer with MOVED (5 s)
 *
 * Some clients drop a connection as soon as any node names another primary, and their users resend the commands that
 * were in flight. DRAINING ensures that those have not run here. SPREADING ensures that a client which has moved to the
 * new primary does not drop that connection because of another shard's outdated map.
 *
 * Main thread, except where noted. */
#ifndef QUIPU_SERVER_STEP_DOWN_H
#define QUIPU_SERVER_STEP_DOWN_H

#include "server/service.h"

#include <uv.h>

enum step_down_state {
    STEP_DOWN_NONE,
    STEP_DOWN_WAITING,
    STEP_DOWN_DRAINING,
    STEP_DOWN_ANNOUNCING,
    STEP_DOWN_SPREADING,
    STEP_DOWN_REDIRECTING,
};

struct step_down {
    struct server *server;
    void (*ended)(void *context);
    void *context;
    uv_timer_t timer;
    _Atomic(enum step_down_state) state;
    atomic_uint workers_drained; /* each worker adds one */
};

void step_down_init(struct step_down *d, uv_loop_t *loop, struct server *server, void (*ended)(void *context),
                    void *context);
void step_down_close(struct step_down *d);

/* False: this is not a ready node of a shard, or no other member is ready. Call it at most once with success. */
MUST_USE bool step_down_begin(struct step_down *d);
/* Call after each new view, and when a worker has drained. Ends the step-down if no ready member is left. */
void step_down_review(struct step_down *d);
/* Ends it early. Like its regular end, this calls `ended`. */
void step_down_end(struct step_down *d);

/* Any thread. */
static inline bool step_down_is_active(const struct step_down *d)
{
    return atomic_load(&d->state) != STEP_DOWN_NONE;
}

#endif
