/* SPDX-License-Identifier: Apache-2.0 */
/* fallback: a TTL for increments whose node learns of an expiry only after it has passed (docs/design/COUNTERS.md).
 *
 *  (1) The owner decides just before it merges the entry that reports the expiry. Afterwards, increments on top of the
 *      expired value look the same as a persistent counter that was started later.
 *  (2) A fallback deadline has the odd stamp just before the expiry's. Readers therefore treat it as replaced: it
 *      revives nothing, governs only the entries that carry it, and yields to any later EXPIRE or PERSIST.
 *  (3) Its owner removes it on learning of a later SET or DEL (window.c).
 *  (4) Once a node knows of an expiry, it marks each share that it adds to an existing value as dependent. An unmarked
 *      share has therefore restarted the counter, and gets no fallback unless the late expiry's setter observed it. */
#ifndef QUIPU_CRDT_FALLBACK_H
#define QUIPU_CRDT_FALLBACK_H

#include "crdt/window.h"

/* What an arriving entry says about an expiry. */
struct late_expiry {
    const struct extras *extras; /* of that entry; borrowed */
    uint32_t sender;
    struct stamp stamp;
    uint64_t fallback_ms; /* one TTL from now */
    bool is_concluded;    /* only its "none" is left */
    bool predates_hash;   /* of a field: this node created its hash after the TTL was set */
};

/* False unless `arriving` may report an expiry that `previous`, the version it replaces or NULL, did not. */
bool late_expiry_find(const struct replicas *replicas, const struct share *arriving, const struct extras *previous,
                      uint64_t now_ms, struct late_expiry *ret_expiry);

struct fallback_plan {
    bool ends_counter;   /* it is the latest change, and ends a value that this node still shows */
    bool sets_deadline;  /* call fallback_set */
    bool sets_dependent; /* call window_mark_dependent */
};
/* shares: as before the merge, in any order, judged by `w`. */
struct fallback_plan fallback_decide(const struct window *w, const struct share *shares, uint32_t count, uint32_t own,
                                     const struct late_expiry *expiry);

/* Puts the own share, which is the last and not over, and those of this node's former ids under the fallback deadline.
 * ERR_NOMEM changes nothing. */
MUST_USE enum err fallback_set(const struct replicas *replicas, struct share *shares, uint32_t count, uint64_t seq_open,
                               const struct late_expiry *expiry);

#endif
