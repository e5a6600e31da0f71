/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_id: what the nodes of one cluster have in common. Peers compare it, discovery announces it, and the journal
 * and every backup record it.
 *
 * It is the --cluster name. In a shard that owns only some of the slots, a tab and the range follow: "quipu\t0-8191".
 * No name contains a tab, so every release takes such a shard for another cluster. */
#ifndef QUIPU_NODE_CLUSTER_ID_H
#define QUIPU_NODE_CLUSTER_ID_H

#include "base/bytes.h"

#define CLUSTER_ID_SEPARATOR '\t'
#define CLUSTER_ID_ALL_SLOTS "0-16383"

static inline struct bytes cluster_id_name(struct bytes id)
{
    return bytes_take_until(&id, CLUSTER_ID_SEPARATOR);
}

/* "FIRST-LAST". */
static inline struct bytes cluster_id_slots(struct bytes id)
{
    const size_t name_len = cluster_id_name(id).len;
    return name_len < id.len ? bytes_after(id, name_len + 1) : bytes_of_text(CLUSTER_ID_ALL_SLOTS);
}

#endif
