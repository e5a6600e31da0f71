/* SPDX-License-Identifier: Apache-2.0 */
/* lanes: sends entries to peers. Private to src/node. */
#ifndef QUIPU_NODE_LANES_H
#define QUIPU_NODE_LANES_H

#include "cluster/sweep.h"
#include "node/part.h"

#define PACE_MS 8u /* under `sync` a busy link gets at most one burst of fresh blocks in this time */

/* A replica that this link's peer asked for, served from recent places up to what is known. */
struct serving {
    uint32_t replica;
    uint64_t cursor;
};

struct lanes_link {
    struct serving *serving;
    struct sweep *sweep;
    struct sweep_want *sweep_wants; /* for the next sweep */
    uint32_t serving_count, serving_cap, wants_count, wants_cap;
    uint64_t sweep_own_to; /* where the cursor is once a sweep of own entries has gone out */
    uint64_t fresh_ms;     /* the end of the last burst of this node's entries */
    bool sweep_more;
    bool end_due; /* the peer is to hear where they end */
};

static inline void lanes_link_release(struct lanes_link *link)
{
    sweep_free(link->sweep);
    mem_free(link->serving);
    mem_free(link->sweep_wants);
    *link = (struct lanes_link){ 0 };
}

void lanes_pump(struct node *n, struct peer_link *l);
void lanes_serve(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from);
void lanes_withdraw(struct node *n, struct peer_link *l, uint32_t replica);
uint64_t lanes_wake_at_ms(const struct node *n, const struct peer_link *l);
/* The peer gets none of this node's entries any more. */
void lanes_suspend(struct peer_link *l);

#endif
