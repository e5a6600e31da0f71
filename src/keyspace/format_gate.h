/* SPDX-License-Identifier: Apache-2.0 */
/* format_gate: whether data may be written in format version 8, which release 0.9.0 cannot read. Any thread.
 *
 * The gate opens when the node has seen that every member reads that version (node/peers/format.h). It can close
 * again, as when a member is downgraded, but never after the first use. */
#ifndef QUIPU_KEYSPACE_FORMAT_GATE_H
#define QUIPU_KEYSPACE_FORMAT_GATE_H

#include <stdbool.h>

struct keyspace;

bool keyspace_may_use_format_8(const struct keyspace *k);
/* Call before such a write. The node then announces the version to its journal and its peers ahead of the data. */
void keyspace_use_format_8(struct keyspace *k);
/* Whether this node or a peer has written it. */
bool keyspace_uses_format_8(const struct keyspace *k);

/* For the node. */
void keyspace_support_format_8(struct keyspace *k, bool is_supported);

#endif
