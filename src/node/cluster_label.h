/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_label: the settings that the nodes of one cluster have in common. Peers compare it, discovery announces it,
 * and the journal and every backup record it. Clusters with the same label differ by their IDs (cluster/cluster_id.h).
 *
 * It is the --cluster name. In a shard that owns only some of the slots, a tab and the range follow: "quipu\t0-8191".
 * No name contains a tab, so every release takes such a shard for another cluster. */
#ifndef QUIPU_NODE_CLUSTER_LABEL_H
#define QUIPU_NODE_CLUSTER_LABEL_H

#include "base/bytes.h"

#define CLUSTER_LABEL_SEPARATOR '\t'
#define CLUSTER_LABEL_ALL_SLOTS "0-16383"

static inline struct bytes cluster_label_name(struct bytes label)
{
    return bytes_take_until(&label, CLUSTER_LABEL_SEPARATOR);
}

/* "FIRST-LAST". */
static inline struct bytes cluster_label_slots(struct bytes label)
{
    const size_t name_len = cluster_label_name(label).len;
    return name_len < label.len ? bytes_after(label, name_len + 1) : bytes_of_text(CLUSTER_LABEL_ALL_SLOTS);
}

#endif
