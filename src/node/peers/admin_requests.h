/* SPDX-License-Identifier: Apache-2.0 */
/* admin_requests: the requests in progress (node/admin_request.h), and shutdown. Private to src/node. */
#ifndef QUIPU_NODE_PEERS_ADMIN_REQUESTS_H
#define QUIPU_NODE_PEERS_ADMIN_REQUESTS_H

#include "node/part.h"

#define LEAVE_WITHIN_MS 10000u

void admin_requests_take(struct node *n, const struct event *event);
void admin_requests_step(struct node *n);
bool admin_requests_are_pending(const struct node *n);
void admin_begin_stop(struct node *n);  /* GOODBYE follows once everything is durable */
void admin_finish_stop(struct node *n); /* call after the links were pumped */

#endif
