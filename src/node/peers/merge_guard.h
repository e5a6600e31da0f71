/* SPDX-License-Identifier: Apache-2.0 */
/* merge_guard: keeps a wrong --peers address from merging two clusters, which cannot be undone.
 *
 * A node is established if it holds data and has another member. When it dials a configured address, its HELLO carries
 * a cluster sample: hashes of member names and replica IDs. An established receiver that recognizes none of them
 * refuses the link before either side records the other. `join` and discovery send no sample.
 *
 * An alias (alias_probe.h) that has led the sender to its own cluster is part of the sample. A receiver that lists the
 * same alias recognizes it, since both groups were then configured as one cluster. */
#ifndef QUIPU_NODE_PEERS_MERGE_GUARD_H
#define QUIPU_NODE_PEERS_MERGE_GUARD_H

#include "cluster/contact.h"
#include "cluster/message.h"
#include "node/part.h"

#define MERGE_REFUSAL                                                                                                  \
    "it would merge two separate clusters; correct --peers, or run `quipu join` to merge them permanently"

/* Appends the sample for a HELLO to this contact; nothing if the guard does not apply. */
void merge_guard_sample(const struct node *n, const struct contact *to, struct buffer *out);
bool merge_guard_refuses(struct node *n, const struct hello *hello);

#endif
