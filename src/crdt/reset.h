/* SPDX-License-Identifier: Apache-2.0 */
/* reset: how an owner changes its own entry: increments, observed resets, adopting a foreign baseline, and commits.
 *
 * A change gets its seq only at commit, but a self baseline has to refer to it. Until then pending_seq is a
 * placeholder: it is above every seq that this entry has had, not above the one that the next commit assigns, and the
 * same for all changes up to entry_seal. Local readers see this pending entry; it never leaves the node.
 *
 * ERR_NOMEM changes nothing. In a view, the own entry is the last. */
#ifndef QUIPU_CRDT_RESET_H
#define QUIPU_CRDT_RESET_H

#include "crdt/contents.h"

/* Adds to the open part, in its unit. ERR_RANGE, without a change, if net would exceed NET_MAX. */
MUST_USE enum err entry_add(struct entry *own, uint64_t pending_seq, int128 delta);

/* Makes `g` the generation of the open part, for an increment that follows at once. If that leaves more than
 * CLOSED_PARTS_GOAL closed parts, it merges two that have ended. */
#define CLOSED_PARTS_GOAL 8u
MUST_USE enum err entry_enter(struct counter_view view, uint64_t pending_seq, generation_id g,
                              const struct lifetime *l);
/* The same for an increment with a fraction. The entry's new parts are decimal from now on, until it is cleared. */
MUST_USE enum err entry_enter_decimal(struct counter_view view, uint64_t pending_seq, generation_id g,
                                      const struct lifetime *l);

/* Clears all increments in `own` and `others`, and stores the assignment. `others` are this node's copies of the other
 * replicas' entries. After ERR_OK the entry owns the assignment's text. */
MUST_USE enum err entry_observe_reset(struct entry *own, uint32_t own_replica, uint64_t pending_seq,
                                      const struct replica_entry *others, uint32_t count,
                                      const struct assignment *assigned);

/* Whether this node wrote the entry under a former replica ID, or has inherited it from a node that has left. */
bool entry_is_former(const struct replicas *replicas, const struct replica_entry *writer);
/* This node's increments that count, under its current and former IDs. Here the own entry may be at any index. */
struct contribution entries_local(const struct replicas *replicas, struct counter_view view, uint32_t own,
                                  const struct lifetime *l);
/* Clears those increments. Own parts that have ended stay, since a late extension would make them count again. */
MUST_USE enum err entries_drain(const struct replicas *replicas, struct counter_view view, uint64_t pending_seq,
                                const struct lifetime *l);

/* Discards the parts whose generation the filter selects. `own` is the view's own entry or a copy, after entry_renew.
 * Legacy generations are derived from the view, which must not have been changed otherwise. */
typedef bool generation_filter(const void *context, generation_id g);
MUST_USE enum err entry_discard(struct counter_view view, struct entry *own, generation_filter *selects,
                                const void *context);

/* Whether the self baseline already clears everything that this foreign baseline does. */
bool entry_covers(const struct entry *own, struct baseline baseline);
/* Whether the entry no longer needs that baseline of another replica. */
static inline bool entry_records_reset(const struct entry *entry, struct baseline baseline)
{
    return entry_is_tombstone(entry) || entry_covers(entry, baseline);
}
/* Makes it the self baseline, which changes neither the value nor existence. Call entry_renew first. */
void entry_adopt_baseline(struct entry *own, struct baseline baseline);
/* The same with the highest baseline that `others` hold for own_replica, unless the entry covers it. */
MUST_USE enum err entry_adopt_foreign_baseline(struct entry *own, uint64_t pending_seq, uint32_t own_replica,
                                               const struct replica_entry *others, uint32_t count);

/* Begins a new version with the same value. Afterwards the entry has extras, which the owner may edit. */
MUST_USE enum err entry_renew(struct entry *own, uint32_t own_replica, uint64_t pending_seq);
/* After entry_renew, for an entry without increments: restarts net and the self baseline at 0. That is safe because a
 * self baseline at this seq supersedes every earlier foreign one. */
void entry_zero(struct entry *own);

/* Replaces pending_seq with the commit's seq. The entry must have changed since it was last sealed. */
void entry_assign_seq(struct entry *own, uint64_t pending_seq, uint64_t seq);
/* False if it has no extras, or means the same without them. */
bool entry_needs_extras(const struct entry *entry);
/* entry_assign_seq, and then frees the extras if they are not needed. */
void entry_seal(struct entry *own, uint64_t pending_seq, uint64_t seq);

#endif
