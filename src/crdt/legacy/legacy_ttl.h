/* SPDX-License-Identifier: Apache-2.0 */
/* legacy_ttl: reads entries of format versions 1 to 3 as generations (docs/internals/EXPIRY.md).
 *
 * Such an entry has no generation. It carries the TTL that its owner last set or adopted, and the setter's entry lists
 * the entries that it observed. The latest TTL extended the entries that it listed or that had not expired by then.
 * These functions derive from that when an entry expires, and that time is its generation (generation.h).
 *
 *  (1) Nothing is converted or written, so nodes that upgrade at different times agree on every value.
 *  (2) Other entries depend on a legacy TTL, so its owner keeps it until the counter holds nothing (gc/rules.h). */
#ifndef QUIPU_CRDT_LEGACY_LEGACY_TTL_H
#define QUIPU_CRDT_LEGACY_LEGACY_TTL_H

#include "crdt/lifetime.h"

static inline bool extras_are_legacy(const struct extras *x)
{
    return x->legacy.set.time > 0 || (x->assigned.has_value && x->assigned.generation == GENERATION_UNRECORDED);
}

/* For an unrecorded part of entries[which], and for an unrecorded value that was set at `timestamp`. */
generation_id legacy_part_generation(const struct replica_entry *entries, uint32_t count, uint32_t which);
generation_id legacy_value_generation(const struct replica_entry *entries, uint32_t count, uint64_t timestamp);

/* Add the legacy TTLs of the lifetime's holders to it, so that they compete with newer TTL records by timestamp. */
void legacy_counter_ttls(const struct replicas *replicas, struct lifetime *l);
void legacy_collection_ttls(const struct replicas *replicas, struct lifetime *l);

#endif
