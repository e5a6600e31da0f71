/* SPDX-License-Identifier: Apache-2.0 */
/* confirmation: ADMIN_CONFIRM, which makes a query of a meter complete. Private to src/node.
 *
 * It succeeds if the time that it names has passed on every member, and a full poll that began after the request has
 * ended. It also waits for a pending audit of budget steps. Requests that arrive during one poll share the next. */
#ifndef QUIPU_NODE_METERS_CONFIRMATION_H
#define QUIPU_NODE_METERS_CONFIRMATION_H

#include "node/part.h"

void confirmation_take(struct node *n, const struct event *event);
void confirmation_step(struct node *n);
uint64_t confirmation_wake_at_ms(const struct node *n);

#endif
