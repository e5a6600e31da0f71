/* SPDX-License-Identifier: Apache-2.0 */
/* reset: what an owner does to its own entry: add, observe a reset, take over a foreign base, commit.
 *
 * A change has no seq before its commit, yet a self base names the one it will get. Until then seq_open stands for it:
 * above every seq that a commit has given this entry, not above the one that the next will give, and the same for all
 * changes up to entry_seal. Read with its seq_open, a changed entry is what its own node shows; it never leaves.
 * ERR_NOMEM changes nothing. Where there is a view, the own share is its last. */
#ifndef QUIPU_COUNT_RESET_H
#define QUIPU_COUNT_RESET_H

#include "crdt/contents.h"

/* An increment of the open part, in its unit. ERR_RANGE: net would leave NET_MAX, nothing changes. */
MUST_USE enum err entry_add(struct entry *own, uint64_t seq_open, int128 delta);

/* Makes `g` the generation of the open part, for an increment that follows at once. If that leaves more than
 * CLOSED_PARTS_GOAL closed parts, it merges two that have ended. */
#define CLOSED_PARTS_GOAL 8u
MUST_USE enum err entry_enter(struct counter_view view, uint64_t seq_open, generation_id g, const struct lifetime *l);
/* The same for an increment with a fraction. The entry's new parts are decimal from now on, until it is cleared. */
MUST_USE enum err entry_enter_decimal(struct counter_view view, uint64_t seq_open, generation_id g,
                                      const struct lifetime *l);

/* Clears everything that is in own and in others, and assigns. others: without own, as this node knows them.
 * After ERR_OK the entry owns the assignment's text. */
MUST_USE enum err entry_observe_reset(struct entry *own, uint64_t seq_open, const struct share *others, uint32_t count,
                                      const struct assignment *assigned);

/* Whether this node wrote the share under a former replica id. */
bool share_is_former(const struct replicas *replicas, const struct share *share);
/* The increments of this node that count, under its current and former ids. Here the own share may be anywhere. */
struct contribution shares_local(const struct replicas *replicas, struct counter_view view, uint32_t own,
                                 const struct lifetime *l);
/* Clears those. The own parts that have ended stay, since a late extension would make them count again. */
MUST_USE enum err shares_drain(const struct replicas *replicas, struct counter_view view, uint64_t seq_open,
                               const struct lifetime *l);

/* Discards the parts of the own entry whose generation the filter selects. It has had entry_renew. */
typedef bool generation_filter(const void *context, generation_id g);
MUST_USE enum err entry_discard(struct counter_view view, generation_filter *selects, const void *context);

/* Whether own's self base says all that this one, an observation of own's, would say in its place. */
bool entry_covers(const struct entry *own, struct base base);
/* Whether the entry no longer needs that baseline of another replica. */
static inline bool entry_records_reset(const struct entry *entry, struct base base)
{
    return entry_is_bare(entry) || entry_covers(entry, base);
}
/* Makes it the self base. That changes neither value nor existence. The entry has had entry_renew. */
void entry_adopt_base(struct entry *own, struct base base);
/* The same with the highest base that others hold for own_replica, unless the entry covers it. */
MUST_USE enum err entry_take_over(struct entry *own, uint64_t seq_open, uint32_t own_replica,
                                  const struct share *others, uint32_t count);

/* A change that no reader sees. Afterwards the entry has extras, which the owner may edit. */
MUST_USE enum err entry_renew(struct entry *own, uint64_t seq_open);
/* After entry_renew, for a share that holds no increments: net and self base are 0 from now on. A self base of this
 * seq beats all that others have seen before. */
void entry_zero(struct entry *own);

/* The commit's seq takes the place of seq_open; extras that say nothing go. Only for an entry that was changed since
 * the last seal. */
void entry_seal(struct entry *own, uint64_t seq_open, uint64_t seq);

#endif
