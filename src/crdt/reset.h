/* SPDX-License-Identifier: Apache-2.0 */
/* reset: what an owner does to its own entry: add, observe a reset, take over a foreign base, commit.
 *
 * A change has no seq before its commit, yet a self base names the one it will get. Until then seq_open stands for it:
 * above every seq that a commit has given this entry, not above the one that the next will give, and the same for all
 * changes up to entry_seal. Read with its seq_open, a changed entry is what its own node shows; it never leaves. */
#ifndef QUIPU_COUNT_RESET_H
#define QUIPU_COUNT_RESET_H

#include "crdt/entry.h"

/* An increment. ERR_RANGE: net would leave NET_MAX, nothing changes. */
MUST_USE enum err entry_add(struct entry *own, uint64_t seq_open, int128 delta);

/* Clears everything that is in own and in others, and assigns. `due` is the caller's to set (entry_set_due); `later` is
 * emptied, since the bases cover it now. others: without own, in any order, as this node knows them. ERR_NOMEM changes
 * nothing. */
MUST_USE enum err entry_observe_reset(struct entry *own, uint64_t seq_open, const struct share *others, uint32_t count,
                                      const struct assignment *assigned);

/* The same for what the list says of others. It may be own's. */
MUST_USE enum err entry_observe(struct entry *own, uint64_t seq_open, const struct base_list *seen,
                                const struct assignment *assigned);

/* What a deadline beside own has ended of others is cleared for good, and assigned. Own's part stays. ERR_NOMEM changes
 * nothing. */
MUST_USE enum err entry_conclude(struct entry *own, uint64_t seq_open, const struct assignment *assigned);

/* Puts own under a deadline, NULL: none, and takes `later` over, NULL: nothing. What it had there goes. ERR_NOMEM
 * changes nothing. */
MUST_USE enum err entry_set_due(struct entry *own, uint64_t seq_open, const struct deadline *due,
                                struct base_list *later);

/* Whether this node wrote the share under a former replica id. */
bool share_is_former(const struct replicas *replicas, const struct share *share);

/* Clears what this node has counted: its own share, which is the last, and those of its former ids. What does not fit
 * in *ret_amount stays in the own share. ERR_NOMEM changes nothing. */
MUST_USE enum err shares_drain(const struct replicas *replicas, struct share *shares, uint32_t count, uint64_t seq_open,
                               int64_t *ret_amount);

/* Makes the highest base that others hold for own_replica its self base, if it is not below the present one. That
 * changes neither value nor existence. *ret_changed: the entry is different and wants a commit. ERR_NOMEM changes
 * nothing. */
MUST_USE enum err entry_take_over(struct entry *own, uint64_t seq_open, uint32_t own_replica,
                                  const struct share *others, uint32_t count, bool *ret_changed);

/* Whether own's self base says all that this one, an observation of own's, would say in its place. */
bool entry_covers(const struct entry *own, struct base base);

/* A change that nobody sees. is_nothing: the share adds nothing, so net and self base may be 0 from now on: a self base
 * of this seq beats all that others have seen before. ERR_NOMEM changes nothing. */
MUST_USE enum err entry_renew(struct entry *own, uint64_t seq_open, bool is_nothing);

/* The commit's seq takes the place of seq_open; extras that say nothing go. Only for an entry that was changed since
 * the last seal. */
void entry_seal(struct entry *own, uint64_t seq_open, uint64_t seq);

#endif
