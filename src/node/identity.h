/* SPDX-License-Identifier: Apache-2.0 */
/* identity: recovers the node's replica ID and state from the journal (node_recover). docs/internals/FORMATS.md
 * describes the records. Private to src/node. */
#ifndef QUIPU_NODE_IDENTITY_H
#define QUIPU_NODE_IDENTITY_H

#include "node/part.h"

/* After the last record, chooses the replica ID and begins the new incarnation. */
MUST_USE enum err identity_finish_recovery(struct node *n);
/* Logs the result of recovery. */
void identity_announce(struct node *n);

#endif
