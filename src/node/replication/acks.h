/* SPDX-License-Identifier: Apache-2.0 */
/* acks: clients that wait until their writes are on the disks of enough peers. Private to src/node. */
#ifndef QUIPU_NODE_ACKS_H
#define QUIPU_NODE_ACKS_H

#include "node/ack.h"
#include "node/event.h"

#include <stdint.h>

#define ACK_MARKS 1024u

struct ack_waiting {
    struct ack_wanted wanted;
    uint64_t ticket, until_ms; /* UINT64_MAX: for ever */
    uint64_t shown;            /* the last commit that the client may have been shown something of, when it asked */
    struct buffer originals;   /* struct ack_mark: the entries that replays had relied on by then */
};

/* What a commit goes to. A fork may have left that with this node's former replica id. */
struct ack_mark {
    uint32_t replica;
    uint64_t seq;
};

struct acks {
    struct ack_waiting *items;
    uint32_t count, cap;
    bool due;                         /* something has changed that they may have waited for */
    uint64_t wake_ms;                 /* when the first has waited for long enough */
    uint64_t poll_at_ms;              /* when peers may next be asked about the originals of replays */
    uint64_t wanted_to;               /* the highest own seq that somebody waits for; 0: nobody does */
    struct ack_mark marks[ACK_MARKS]; /* by the number of a commit on disk */
    struct ack_mark former;           /* where this node's former replica id ended, ... */
    uint64_t former_commit;           /* ... with this commit */
};

struct node;
void acks_release(struct acks *acks);
void acks_take(struct node *n, const struct event *event);
void acks_cancel(struct node *n, uint64_t ticket); /* it is answered at once, if it still waits */
struct peer_link;
void acks_sent_all(struct node *n, struct peer_link *l);  /* ... that there is */
void acks_confirmed(struct node *n, struct peer_link *l); /* the peer says how much it has on disk */
void acks_synced(struct node *n, uint64_t commit, uint64_t seq);
/* The id `from` was split at `fork`. What this boot wrote above that is under the present one now, with the same seqs;
 * what it began with is not. */
void acks_moved(struct node *n, uint32_t from, uint64_t fork);
void acks_judge(struct node *n);

#endif
