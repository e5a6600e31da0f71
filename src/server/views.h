/* SPDX-License-Identifier: Apache-2.0 */
/* views: the current view of the cluster. The node loop replaces it, and any thread may take a reference. The lock
 * guards only the pointer; an old view lives until its last reference is dropped. */
#ifndef QUIPU_SERVER_VIEWS_H
#define QUIPU_SERVER_VIEWS_H

#include "node/view.h"
#include "os/loop_task.h"

#include <uv.h>

struct views {
    uv_mutex_t lock;
    const struct view *current; /* under the lock */
    uv_cond_t is_replaced;
    uint64_t requested, served; /* under the lock: the last ticket issued, and the last one served */
};

/* Takes over one reference to first. */
void views_init(struct views *v, const struct view *first);
void views_release(struct views *v);
/* Takes over one reference to the view. ticket: views_pending_ticket from before that view was built. */
void views_replace(struct views *v, const struct view *latest, uint64_t ticket);
const struct view *views_hold(struct views *v);

/* A thread that needs an up-to-date view takes a ticket, wakes the node loop, and waits for at most a second. The
 * node loop builds a view and serves the tickets issued before it began. */
void views_refresh(struct views *v, struct loop_task *node_loop);
/* The last ticket issued, or 0 if it has been served. */
uint64_t views_pending_ticket(struct views *v);

#endif
