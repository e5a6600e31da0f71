/* SPDX-License-Identifier: Apache-2.0 */
/* strict_status: what the view says about the level `strict` and its voters. Private to src/node. */
#ifndef QUIPU_NODE_STRICT_STRICT_STATUS_H
#define QUIPU_NODE_STRICT_STRICT_STATUS_H

#include "node/part.h"
#include "node/view.h"

/* Call at the end of a step. */
void strict_status_step(struct node *n, bool timed);
/* Call when the view has its members. */
void strict_status_show(const struct node *n, struct view *v);

#endif
