/* SPDX-License-Identifier: Apache-2.0 */
/* window: the deadlines of one counter, judged by a clock. docs/design/COUNTERS.md has the rule and why it is so,
 * test/model/expiry.py is it as a program.
 *
 * Each entry says which deadline its share is under. The last one set holds for the counter: while it runs, all shares
 * go by it that it can mean. A share that has outlived its own deadline is over: it counts nothing, what its deadline's
 * setter had seen of others is cleared, and what was assigned by then is gone. Its owner starts anew with the next
 * write. (1) No share is over twice: its owner assigns "none" at the stamp of the deadline that it puts behind it. (2)
 * A SET or DEL is no deadline, and takes none from what it had not seen. (3) What is counted ends with the deadline
 * that the counter shows then. So where it shows none while one runs, as after a DEL, a share is beside that (`fresh`).
 */
#ifndef QUIPU_COUNT_WINDOW_H
#define QUIPU_COUNT_WINDOW_H

#include "crdt/entry.h"

struct window {
    struct deadline last;  /* the last one set that somebody is under; set.time 0: there is none */
    struct deadline known; /* the last one of those that have not passed */
    struct stamp assigned; /* of the assignment that holds */
    const struct replicas *replicas;
    const struct extras *setter; /* whoever set the last one, while that runs and if it is known; borrowed */
    bool runs;                   /* the last one has not passed */
    bool is_replaced;            /* but a later one has: it holds for nobody but who is under it by its own entry */
    bool has_value, is_lasting;  /* one is assigned; no deadline ends it */
    bool is_timed;               /* all this may be otherwise later, or was before */
    bool is_ahead;               /* it runs, though its stamp is no time of day: somebody's clock was wrong once */
    uint64_t until_ms;           /* all this holds until the clock is there; or DEADLINE_NEVER */
    uint64_t now_ms, later_ms;   /* it may be so much later; window_judge says 0 */
};

/* The entry speaks for the deadline that it names, as being under it. One that all who know of it are beside holds for
 * nobody. */
static inline bool window_is_meant(const struct extras *x)
{
    return x && x->due.set.time > 0 && (!x->fresh || x->due.at_ms == DEADLINE_NEVER);
}

/* See fallback.h. */
static inline bool deadline_is_fallback(const struct deadline *due)
{
    return due && !stamp_is_of_deadline(due->set);
}

/* A *dependent* share was added to others that may belong to an expired window, and adopts their fallback deadline. It
 * is marked as exempt from a deadline with this stamp and time, which readers of all releases ignore. */
#define DEPENDENT_TIME 1u
static inline bool window_is_dependent(const struct extras *x)
{
    return x && x->fresh && x->due.set.time == DEPENDENT_TIME;
}

/* The last deadline also holds for shares that do not carry it. */
static inline bool window_governs_all(const struct window *w)
{
    return w->runs && !w->is_replaced;
}

/* The latest reset of the counter was an expiry. */
static inline bool window_has_expired(const struct window *w)
{
    return !w->has_value && w->assigned.time > 0 && stamp_is_of_deadline(w->assigned);
}

/* The deadline that the entry is under, or NULL. */
const struct deadline *window_due(const struct extras *x);
/* Whether the list covers all increments of the share. */
bool share_is_observed(const struct share *share, const struct base_list *list);
/* Whether shares[which], which exists, is persistent and not dependent. */
bool window_is_anchor(const struct window *w, const struct share *shares, uint32_t count, uint32_t which);

/* Marks the shares that are over at that time, by which the algebra of entry.h goes. */
struct window window_judge(const struct replicas *replicas, const struct share *shares, uint32_t count,
                           uint64_t now_ms);
/* The deadline that the counter shows, and that what is counted next is to end with; set.time 0: none. exists: whether
 * the counter does. */
struct deadline window_ends(const struct window *w, const struct share *shares, uint32_t count, bool exists);
/* The same as a time, for a counter that exists; 0: it does not end. */
uint64_t window_expires_ms(const struct window *w, const struct share *shares, uint32_t count);

/* Whether shares[which] exists and is already under the deadline that the counter shows, `ends`. Its owner's next
 * increment then needs none of the steps below. */
bool window_is_joined(const struct window *w, const struct share *shares, uint32_t count, uint32_t which,
                      const struct deadline *ends);

/* --- What the owner of a share does. shares: all there are, marked, and the own one last. The own entry may be
 * changed, with seq_open as in reset.h; then *ret_changed is set, and all is to be judged anew. ERR_NOMEM changes
 * nothing. --- */

/* After hearing of a deadline: whether the share, shares[which], is not under the last one though it should be. Also if
 * its setter has seen this very version: another, set by who had heard of neither, may take that one's place. */
bool window_must_follow(const struct window *w, const struct share *shares, uint32_t count, uint32_t which);
/* Whether following can wait: the last deadline only extends the share's own, by less than that has left, and its
 * setter saw this version. The owner must then follow before it merges an entry at or after the own deadline. */
bool window_may_defer(const struct window *w, const struct share *share);
/* The own share, and what is to end with it, goes by the last deadline, if that runs and holds for it. */
MUST_USE enum err window_follow(const struct window *w, struct share *shares, uint32_t count, uint64_t seq_open,
                                bool *ret_changed);
/* Before an increment, a drain or a new deadline: a share that is over starts anew, and what the own deadline has ended
 * of others is gone for good. Next are to come window_follow and window_join, with a new judgement after each change.
 */
MUST_USE enum err window_renew(const struct replicas *replicas, struct share *own, uint64_t seq_open,
                               bool *ret_changed);
/* The share goes under the deadline that the counter shows; or beside those there are, if it shows none. */
MUST_USE enum err window_join(const struct window *w, struct share *shares, uint32_t count, bool exists,
                              uint64_t seq_open, bool *ret_changed);
/* Whether the mark would replace nothing that the own entry still needs. */
bool window_may_depend(const struct window *w, const struct extras *own);
MUST_USE enum err window_mark_dependent(struct share *shares, uint32_t count, uint64_t seq_open, bool *ret_changed);
/* EXPIRE; with DEADLINE_NEVER it is PERSIST. */
MUST_USE enum err window_set(struct share *shares, uint32_t count, uint64_t seq_open, struct deadline due);

#endif
