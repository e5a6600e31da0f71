/* SPDX-License-Identifier: Apache-2.0 */
/* receiver: a node never forgets a reset while it holds something that the reset clears (docs/internals/GC.md).
 *
 * Entries travel per replica, so a node that was away can learn that a reset was collected before it learns what became
 * of the entries that the reset cleared. It then copies the reset into its own entry. The copy clears only what the
 * original did, so it changes no read, and GC removes it like any other reset. */
#ifndef QUIPU_CRDT_GC_RECEIVER_H
#define QUIPU_CRDT_GC_RECEIVER_H

#include "crdt/contents.h"

/* A quick test. False: replacing `before` with `after` loses no reset. */
bool gc_may_lose_reset(const struct entry *before, const struct entry *after);

/* In the next two, `changes` are the entries that are about to replace those of `view`; seq 0 removes one. */
bool gc_loses_needed_reset(const struct replicas *replicas, struct counter_view view, uint32_t own,
                           struct counter_view changes);
/* The own entry must be the last of the view, and renewed by entry_renew. After ERR_NOMEM the copy may be partial. */
MUST_USE enum err gc_copy_needed_resets(const struct replicas *replicas, struct counter_view view,
                                        struct counter_view changes);

#endif
