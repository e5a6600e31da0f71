/* SPDX-License-Identifier: Apache-2.0 */
/* skew: whether this node's wall clock is right, as far as its peers can tell, and by which time it judges deadlines.
 * Private to src/node. */
#ifndef QUIPU_NODE_SKEW_H
#define QUIPU_NODE_SKEW_H

#include <stdbool.h>
#include <stdint.h>

#define SKEW_MS_MAX 60000

struct node;
struct peer_link;

struct skew {
    bool is_off;        /* deadlines are refused */
    uint64_t since_ms;  /* that it has looked so; 0: it does not */
    bool has_agreed;    /* with its peers, since the start and since it jumped */
    int64_t right_ms;   /* this, plus the node's monotonic time, is the time of day, */
    uint64_t until_ms;  /* ... and holds instead of the clock's until then. 0: it does not */
    uint64_t jumped_ms; /* when the clock did, or this node stood still, last; 0: never */
    uint64_t judged_ms; /* the time by which deadlines were judged when this step began */
};
/* At the beginning of a step, with n->now_ms and n->wall_ms still those of the last one. */
void skew_tell(struct node *n, uint64_t now_ms, uint64_t wall_ms);
void skew_judge(struct node *n);
/* What comes on the link may have been sent before this node slept. */
bool skew_is_old(const struct node *n, const struct peer_link *l);
/* How far this node's wall clock is ahead of what most peers say, or said last; 0 when they do not agree on that. */
int64_t skew_ahead_ms(const struct node *n);

#endif
