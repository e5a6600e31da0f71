/* SPDX-License-Identifier: Apache-2.0 */
/* part_baselines: baselines for one generation of another replica's entry (docs/internals/EXPIRY.md).
 *
 * A baseline clears all increments up to a version. GETDEL must clear a live part, but not an earlier one that has
 * ended here, since a late extension makes that count again. So it limits the baseline to the live generation.
 *
 *  (1) For the parts of its generation, it has the effect of a foreign baseline (contents.h). It clears no value.
 *  (2) The target's owner records it by discarding those increments. It is then spare, as a baseline is (gc/rules.h).
 *  (3) It has no provenance, so it does not follow increments that are reassigned. */
#ifndef QUIPU_CRDT_PART_BASELINES_H
#define QUIPU_CRDT_PART_BASELINES_H

#include "crdt/contents.h"

/* The reset of a client that gets the old value, by the view's last entry. It clears what counts, and spares what has
 * ended. An ended value is lost only to a new one, or if another value counts. Without may_narrow it writes no part
 * baseline, and clears the whole of another replica's entry that has a live part. Otherwise as entry_observe_reset. */
MUST_USE enum err entries_reset_live(const struct replicas *replicas, struct counter_view view, uint64_t pending_seq,
                                     const struct lifetime *l, const struct assignment *assigned, bool may_narrow);

/* Rule (2): whether the target's entry reads the same without that baseline. */
bool entry_records_part_baseline(const struct entry *target, generation_id g, struct baseline baseline);
/* The same for all that the view has for `writer`, which is one of its entries. */
bool entry_records_part_baselines(struct counter_view view, const struct replica_entry *writer);
/* Rule (2), for the own entry: the last of the view, after entry_renew. No read changes, also after ERR_NOMEM. */
MUST_USE enum err entry_adopt_part_baselines(struct counter_view view);

#endif
