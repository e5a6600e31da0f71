/* SPDX-License-Identifier: Apache-2.0 */
/* format: moving a node to format version 2, which has scoped names (crdt/name.h). Releases up to 0.2.0 cannot read it.
 *
 *  (1) A node stays on version 1 until it journals its first scoped name, its own or a peer's. The identity record
 *      announces version 2 before that entry, so older releases refuse the data directory.
 *  (2) On version 1, clients may create a scoped name only if every member's latest HELLO said that it reads them,
 *      or if a peer is on version 2 already.
 *  (3) On version 2, the node has no link to an older release. */
#ifndef QUIPU_NODE_FORMAT_H
#define QUIPU_NODE_FORMAT_H

#include <stdbool.h>

#define FORMAT_REFUSAL "this cluster uses hashes or databases above 0; upgrade nodes that run 0.2.0 or older"

struct node;

/* Rule (1). Call before the append that holds the entry is emitted. */
void format_upgrade(struct node *n);
/* Rule (2). */
void format_update_gate(struct node *n);

#endif
