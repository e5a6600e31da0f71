/* SPDX-License-Identifier: Apache-2.0 */
/* discard: removes entries without a tombstone: after journal corruption, or because peers have collected them. */
#ifndef QUIPU_KEYSPACE_GC_DISCARD_H
#define QUIPU_KEYSPACE_GC_DISCARD_H

#include "keyspace/keyspace.h"

/* Whether the replica's entry of this seq stays. It may be asked repeatedly, and must not call the keyspace. */
typedef bool entry_stays(void *context, uint32_t replica, uint64_t seq);

/* Removes every entry that does not stay, with its before-images. None of them may be the own replica's. ERR_NOMEM: may
 * be partial. */
MUST_USE enum err keyspace_drop(struct keyspace *k, entry_stays *stays, void *context);

#define COUNTER_VERSIONS_MAX 255u

struct entry_version {
    uint32_t replica;
    uint64_t seq;
};

/* Some entries of one counter. Large: do not initialize it. */
struct counter_versions {
    struct bytes name;
    uint32_t count;
    struct entry_version versions[COUNTER_VERSIONS_MAX];
};

/* Reduces the list to the versions that this node can prove to be garbage collected. */
void keyspace_select_collected(struct keyspace *k, struct counter_versions *counter);
/* Atomically removes the entries that have exactly these versions, except the own replica's. ERR_NOMEM. */
MUST_USE enum err keyspace_discard(struct keyspace *k, const struct counter_versions *counter);

#endif
