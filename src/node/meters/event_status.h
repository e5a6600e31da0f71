/* SPDX-License-Identifier: Apache-2.0 */
/* event_status: what the links need to know of the events that wait for a peer. event_acks.h sets it. Private to
 * src/node. */
#ifndef QUIPU_NODE_METERS_EVENT_STATUS_H
#define QUIPU_NODE_METERS_EVENT_STATUS_H

#include "node/part.h"

/* Returns whether the options have changed. */
bool event_status_set(struct node *n, uint64_t awaited_seq, bool has_unreplicated);
/* The highest seq of this node that a round waits for this peer to confirm; 0: none does. */
uint64_t event_status_awaited_seq(const struct node *n, const struct peer_link *l);
/* OPTION_UNREPLICATED_EVENTS, or 0. */
uint64_t event_status_options(const struct node *n);

#endif
