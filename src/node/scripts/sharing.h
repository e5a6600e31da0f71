/* SPDX-License-Identifier: Apache-2.0 */
/* script sharing: copies loaded scripts between the caches of peers, so that a connection pool behind a load balancer
 * can send SCRIPT LOAD to one node and EVALSHA to another. Private to src/node.
 *
 * In an exchange, a node sends the scripts that it has not yet sent on a link, then a REQUEST. The peer does the same
 * and ends with a REPLY. Every new link starts with one exchange. An admin request starts one on all links, and is done
 * when the peers have replied, or after the barrier timeout. A late peer is not awaited again until it replies. */
#ifndef QUIPU_NODE_SCRIPTS_SHARING_H
#define QUIPU_NODE_SCRIPTS_SHARING_H

#include "node/part.h"

/* The first byte of a FRAME_SCRIPTS. */
enum script_message { SCRIPTS_SOURCE, SCRIPTS_REQUEST, SCRIPTS_REPLY, SCRIPTS_FLUSH };

struct script_link {
    uint64_t cursor;             /* in the cache: what has been sent */
    uint64_t requested, replied; /* this node's rounds */
    uint64_t reply_due;          /* the peer's round; 0: none */
    bool is_late;
};

bool sharing_is_enabled(const struct node *n);
void sharing_request(struct node *n, const struct event *event);
void sharing_receive(struct node *n, struct peer_link *l, struct bytes body);
void sharing_send(struct node *n, struct peer_link *l);
/* Answers the admin requests that are done. */
void sharing_step(struct node *n);
/* When the oldest admin request times out. UINT64_MAX: there is none. */
uint64_t sharing_deadline_ms(const struct node *n);

#endif
