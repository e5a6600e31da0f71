/* SPDX-License-Identifier: Apache-2.0 */
/* refusal: for the transport, which rejects some peers before their link reaches the node. */
#ifndef QUIPU_NODE_PEERS_REFUSAL_H
#define QUIPU_NODE_PEERS_REFUSAL_H

#include "cluster/link.h"

/* Whether the bytes begin with a whole HELLO, so that their sender would understand a refusal. */
bool refusal_is_understood(struct bytes received);
/* NULL: no memory. */
MUST_USE struct shared *refusal_frame(const char *reason);
/* Whether the bytes begin with a whole refusal. Its reason is the peer's unchecked text, a view into them. */
bool refusal_read(struct bytes received, struct bytes *ret_reason);

#endif
