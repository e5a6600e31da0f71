/* SPDX-License-Identifier: Apache-2.0 */
/* identity: which replica this node is and what it knew before it stopped, recovered from the journal (node_recover).
 * docs/internals/FORMATS.md has the records byte by byte. Private to src/node. */
#ifndef QUIPU_NODE_IDENTITY_H
#define QUIPU_NODE_IDENTITY_H

#include "node/part.h"

/* After the last record, chooses the replica ID and begins the new incarnation. */
MUST_USE enum err identity_finish_recovery(struct node *n);
/* Logs the result of recovery. */
void identity_announce(struct node *n);

#endif
