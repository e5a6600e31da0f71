/* SPDX-License-Identifier: Apache-2.0 */
/* orders: what people have told this node about its cluster and wait for. Private to src/node. */
#ifndef QUIPU_NODE_ORDERS_H
#define QUIPU_NODE_ORDERS_H

#include "node/part.h"

#define LEAVE_WITHIN_MS 10000u

void orders_take(struct node *n, const struct event *event);
void orders_judge(struct node *n);
bool orders_are_pending(const struct node *n);
void orders_stop(struct node *n);        /* goodbye follows when all is durable */
void orders_finish_stop(struct node *n); /* call after the links were pumped */

#endif
