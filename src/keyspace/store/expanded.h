/* SPDX-License-Identifier: Apache-2.0 */
/* expanded: the working copy of a counter, in the structs that the CRDT functions use. It usually lasts for one change
 * (cell.h). Private to the keyspace; call under the stripe's lock.
 *  (1) `entries` holds each replica once, in any order. All are durable except the own one, which is the pending
 *      version that local readers see (reset.h). Its seq is the last that a commit assigned, plus one if it has changed
 *      since.
 *  (2) `own` is known while a write is pending.
 *  (3) value, exists and expires_ms cache the result of a read from since_ms until the clock reaches until_ms. The
 *      caller runs expanded_refresh after changing entries. A member caches its result as if nothing had expired
 *      (collection.h). */
#ifndef QUIPU_KEYSPACE_STORE_EXPANDED_H
#define QUIPU_KEYSPACE_STORE_EXPANDED_H

#include "crdt/contents.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define EXPANDED_OWN_UNKNOWN UINT16_MAX

struct expanded {
    int128 value;
    int64_t fraction; /* with is_steady_decimal: the fraction that belongs to `value` */
    uint64_t since_ms, until_ms, expires_ms;
    size_t counted_bytes; /* its part of the stripe's heap_bytes */
    uint16_t count, cap;
    uint16_t own; /* the index of the own entry; unknown until the first local write */
    uint8_t form; /* enum value_form; `value` is meaningless unless it is an integer */
    bool exists;
    bool feed_exists;       /* whether it exists according to the change feed; see stripe_notify_own */
    bool has_extras;        /* some entry has extras */
    bool has_ended;         /* it holds something that has expired */
    bool is_steady;         /* a local increment only adds to the value, and needs no evaluation */
    bool is_steady_decimal; /* the same for a decimal one, since that is the unit of the own open part */
    bool is_scheduled;      /* counted in the expiry index */
    struct replica_entry entries[];
};

struct replicas;

/* The context of a read, whose result depends on the time. An operation uses one view throughout, so that a counter
 * cannot expire in the middle of it. */
struct reader_view {
    const struct replicas *replicas;
    uint64_t now_us;
};

static inline uint64_t view_ms(struct reader_view by)
{
    return by.now_us / 1000;
}

/* Empty, with room for cap entries; NULL without memory. */
MUST_USE struct expanded *expanded_new(uint32_t cap);
/* With a deep copy of these entries, not yet evaluated; NULL without memory. */
MUST_USE struct expanded *expanded_copy_of(struct counter_view view);
void expanded_free(struct expanded *copy); /* including all extras; accepts NULL */
/* As requested from the allocator, including extras. */
size_t expanded_bytes(const struct expanded *copy);
/* A counter's state before a change, for updating the stripe's totals afterwards. */
struct counter_summary {
    bool exists;
    uint64_t expires_ms;
};
static inline struct counter_summary expanded_summary(const struct expanded *copy)
{
    return (struct counter_summary){ copy->exists, copy->expires_ms };
}
/* Makes room for one more entry. May move the counter; ERR_NOMEM changes nothing. */
MUST_USE enum err expanded_reserve(struct expanded **copy);
enum cell_role { ROLE_COUNTER, ROLE_MEMBER, ROLE_HEAD };
/* Returns a live generation that lasts longest, or 0. */
generation_id expanded_refresh(struct expanded *copy, enum cell_role role, struct reader_view by);
static inline struct counter_view expanded_view(struct expanded *copy)
{
    return (struct counter_view){ copy->entries, copy->count };
}

/* Stores a newer entry, and takes ownership of its extras. The caller has reserved room. */
void expanded_merge(struct expanded *copy, uint32_t replica, const struct entry *entry);
/* The existing entry of `from` becomes `before` (seq 0: it is removed), and `after` is merged as that of `to`. Zeroes
 * the extras that it takes ownership of. May move the counter; ERR_NOMEM changes nothing. */
MUST_USE enum err expanded_reassign(struct expanded **copy, uint32_t from, struct entry *before, uint32_t to,
                                    struct entry *after);
/* Removes a durable entry. The caller owns its extras. */
struct entry expanded_take_out(struct expanded *copy, uint32_t replica);

/* Before a local write: creates the own entry if needed, and sets `own`. May move the counter.
 * dropped_seq is the highest seq of an own entry that GC has dropped, or 0. This counter may have had one, and a stale
 * node may still send a baseline for it. So a new entry starts with the self baseline (dropped_seq, 0), which keeps
 * baselines for the old entry from subtracting anything. */
MUST_USE enum err expanded_make_own(struct expanded **copy, uint32_t own, uint64_t dropped_seq);
/* The node is changing its replica ID. Nothing is pending. */
void expanded_disown(struct expanded *copy);
/* Moves the own entry to the end, and returns it. Valid until the counter changes. */
struct entry *expanded_own(struct expanded *copy);
/* An increment of a steady counter, which needs no expanded_refresh. ERR_RANGE, without a change, if the value would
 * overflow 64 bits or net would exceed NET_MAX. */
MUST_USE enum err expanded_add(struct expanded *copy, uint64_t pending_seq, int64_t delta);

/* Adopts any newer foreign baseline into the own entry, and assigns the seq. After ERR_NOMEM the seq is not assigned.
 */
MUST_USE enum err expanded_seal(struct expanded *copy, uint64_t seq);

#endif
