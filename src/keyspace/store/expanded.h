/* SPDX-License-Identifier: Apache-2.0 */
/* full: the working copy of a counter, in the structs that the counting rules use. It is serialized again once its
 * changes are durable, unless it exceeds the limits in serialized.h.
 * Private to the keyspace; always used under the shard's lock.
 *  (1) shares holds each replica once, in any order. All are durable but the own one, whose entry is the open version:
 *      with all that is pending, as this node's readers see it (reset.h). Its seq is the last that a commit gave it, or
 *      one above that when it was changed since.
 *  (2) While something is pending `open` is set, and `durable` is the own entry as it is durable; seq 0: there is none.
 *      That one is all that leaves the node.
 *  (3) shown, exists and expires_ms are what a read shows from since_ms until the clock is at until_ms. They are
 *      worked out by full_refresh; the functions that change shares leave that to the caller. A member's are
 *      what it would show if nothing had expired (collection.h). */
#ifndef QUIPU_COUNT_KEYSPACE_FULL_H
#define QUIPU_COUNT_KEYSPACE_FULL_H

#include "crdt/contents.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define FULL_OWN_UNKNOWN UINT16_MAX

struct full {
    int128 shown;
    struct entry durable;
    int64_t fraction; /* with is_steady_decimal: of the value, whose whole part is `shown` */
    uint64_t since_ms, until_ms, expires_ms;
    uint64_t quiet_seq; /* of the last entry that was sealed while is_quiet */
    uint16_t count, cap;
    uint16_t own; /* where the own share is; unknown until the first own change */
    uint8_t form; /* enum value_form; `shown` means nothing unless it is an integer */
    bool open, exists;
    bool was_there;         /* existed by what the feed was told; shard_tell_own */
    bool has_extras;        /* some share has */
    bool has_ended;         /* it holds something that has expired */
    bool is_steady;         /* an own increment adds to the value, and that is all */
    bool is_steady_decimal; /* the same for a decimal one, since that is the unit of the own open part */
    bool is_quiet;          /* what is pending was written by garbage collection, and is nobody's news */
    bool is_scheduled;      /* counted in the expiry index */
    struct share shares[];
};

struct replicas;

/* Who looks, and when: what counts hangs on the time. An operation has one view from its beginning to its end, or a
 * counter could be there for one half of it and have ended for the other. */
struct reader_view {
    const struct replicas *replicas;
    uint64_t now_us;
};

static inline uint64_t view_ms(struct reader_view by)
{
    return by.now_us / 1000;
}

/* Empty, with room for cap shares; NULL if there is no memory. */
MUST_USE struct full *full_new(uint32_t cap);
void full_free(struct full *f); /* with all extras; NULL is fine */
/* As the allocator was asked, extras included. */
size_t full_bytes(const struct full *f);
/* Before it changes. */
struct weight {
    size_t bytes;
    bool exists;
    uint64_t expires_ms;
};
static inline struct weight full_weight(const struct full *f)
{
    return (struct weight){ full_bytes(f), f->exists, f->expires_ms };
}
/* Room for one more share. May move the counter; ERR_NOMEM leaves it as it is. */
MUST_USE enum err full_reserve(struct full **f);
enum cell_role { ROLE_COUNTER, ROLE_MEMBER, ROLE_HEAD };
/* Returns a live generation that lasts longest, or 0. */
generation_id full_refresh(struct full *f, enum cell_role role, struct reader_view by);
/* What full_refresh worked out holds at that time. A clock may have been set back since. */
static inline bool full_is_fresh(const struct full *f, struct reader_view by)
{
    return view_ms(by) >= f->since_ms && view_ms(by) < f->until_ms;
}

struct share *full_find(struct full *f, uint32_t replica);
/* The entry of shares[at] as it is durable; seq 0: it is not. Its extras stay the counter's. */
struct entry full_durable(const struct full *f, uint32_t at);
/* Puts the durable own entry in the place of the open one, and the other way round when called again. Returns how many
 * shares are durable: the first ones. */
uint32_t full_turn(struct full *f);
/* Takes in an entry and its extras. The caller has made sure that it is newer, and that there is room. */
void full_join(struct full *f, uint32_t replica, const struct entry *entry);
/* The share of `from`, which there is, becomes `before` (seq 0: it goes), and `after` is joined as the share of `to`.
 * Takes over and zeroes the extras of both. May move the counter; ERR_NOMEM leaves it as it is. */
MUST_USE enum err full_split(struct full **f, uint32_t from, struct entry *before, uint32_t to, struct entry *after);
/* Takes a share out that is durable; the extras are the caller's. */
struct entry full_take_out(struct full *f, uint32_t replica);

/* Before an own change: makes sure of the own share and of (2). May move the counter.
 * gone: own entries up to that seq have been dropped, and this one may be among them; 0: none was. Resets may have seen
 * it, and whoever was away meanwhile may still tell of them. So an entry that begins says that it does, by a self base
 * (gone, 0): what others saw of an earlier one is below that, and takes nothing off the new one. */
MUST_USE enum err full_open(struct full **f, uint32_t own, uint64_t gone);
/* Another replica is this node's own from now on. Nothing is pending. */
void full_disown(struct full *f);
/* The own entry. The others' shares stand before it, full_others of them. Good until the counter changes. */
struct entry *full_own(struct full *f);
static inline uint32_t full_others(const struct full *f)
{
    return f->count - 1u;
}
/* An increment of a steady counter, which needs no full_refresh. ERR_RANGE changes nothing: the
 * value would leave 64 bits, or net what an entry can hold. */
MUST_USE enum err full_add(struct full *f, uint64_t seq_open, int64_t delta);

/* Brings the own entry up to date with what the others' say, gives it the seq, and hands out a copy. ERR_NOMEM: it has
 * no seq yet. */
MUST_USE enum err full_seal(struct full *f, uint64_t seq, struct entry *ret_sealed);
/* The sealed copy is durable now, and taken over. */
void full_publish(struct full *f, const struct entry *sealed);
/* Nothing is pending any more. */
void full_close(struct full *f);

#endif
