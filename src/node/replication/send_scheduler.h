/* SPDX-License-Identifier: Apache-2.0 */
/* send_scheduler: sends entries to peers. Private to src/node. */
#ifndef QUIPU_NODE_REPLICATION_SEND_SCHEDULER_H
#define QUIPU_NODE_REPLICATION_SEND_SCHEDULER_H

#include "cluster/full_scan.h"
#include "node/part.h"

#define BURST_INTERVAL_MS 8u /* under `sync`, a busy link gets at most one burst in this time */

/* At most one range for each replica. */
struct range_list {
    struct full_scan_range *items;
    uint32_t count, cap;
};

struct send_scheduler {
    struct range_list serving; /* requested by the peer, and sent from the backlog up to the local version */
    struct range_list to_scan; /* for the next full scan */
    struct full_scan *scan;
    uint64_t scan_own_to; /* the cursor after a full scan of own entries has been sent */
    uint64_t burst_ms;    /* the end of the last burst of this node's entries */
    bool scan_continues;
    bool end_due; /* a digest has to mark the end of the transfer */
};

static inline void send_scheduler_release(struct send_scheduler *link)
{
    full_scan_free(link->scan);
    mem_free(link->serving.items);
    mem_free(link->to_scan.items);
    *link = (struct send_scheduler){ 0 };
}

void send_scheduler_pump(struct node *n, struct peer_link *l);
void send_scheduler_serve(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from);
/* Whether entries that the peer has requested are still to be sent. */
bool send_scheduler_is_serving(const struct peer_link *l, uint32_t replica);
void send_scheduler_cancel(struct node *n, struct peer_link *l, uint32_t replica);
uint64_t send_scheduler_wake_at_ms(const struct node *n, const struct peer_link *l);
/* The peer gets none of this node's entries any more. */
void send_scheduler_suspend(struct peer_link *l);
/* Ends the transfers that are under way. Own entries resume at the cursor, and the peer requests the others again. */
void send_scheduler_abandon(struct peer_link *l);
/* Whether a transfer is under way, or this node's entries have missed their burst. */
bool send_scheduler_has_backlog(const struct node *n, const struct peer_link *l);

#endif
