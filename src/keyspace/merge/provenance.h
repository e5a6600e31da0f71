/* SPDX-License-Identifier: Apache-2.0 */
/* provenance: records and resolves the provenance of a counter's baselines (baselines.h). Private to the node loop's
 * side of the keyspace; call under the stripe's lock. */
#ifndef QUIPU_KEYSPACE_MERGE_PROVENANCE_H
#define QUIPU_KEYSPACE_MERGE_PROVENANCE_H

#include "keyspace/store/counter.h"

/* Adds provenance to the own entry's baselines for provisional incarnations, while their before-images are still
 * stored. Call it before the own entry is committed, or an entry that it observed is reassigned. After ERR_NOMEM,
 * repeat the call to continue. */
MUST_USE enum err stripe_write_provenance(struct keyspace *k, struct stripe *s, uint32_t number);
/* The own entry may adopt only baselines from its own history. Ignores the foreign baselines that are from another, and
 * returns whether it found any. */
bool view_ignore_divergent(struct keyspace *k, struct counter_view view, uint32_t own);
/* Call it before merging an entry into the cell (0: there is none yet) or reassigning one, and after
 * expiry_index_reserve and stripe_expand. */
void stripe_resolve_provenance(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                               const struct divergence *divergence);
void entry_resolve_provenance(struct keyspace *k, const struct entry *entry);

static inline void keyspace_note_provenance(struct keyspace *k, bool is_found)
{
    if (is_found) k->has_provenance = k->keeps_provenance = true;
}

#endif
