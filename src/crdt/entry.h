/* SPDX-License-Identifier: Apache-2.0 */
/* entry: one replica's part of one counter. Its invariants:
 *  (1) Only its owner writes it; all others copy it.
 *  (2) seq is given at commit and never given twice, so the higher seq is the newer truth.
 *  (3) net is absolute: applying an entry twice is applying it once.
 *  (4) It outlives its owner: dropping it would change the value.
 *  (5) What must be atomic at a receiver is inside one entry: net, bases, assignment and TTL record travel together.
 *  (6) Its increments since the self base are divided into parts by generation: the closed ones, then the open one.
 *  (7) Each part has a unit: 1, or that of a decimal. net is the plain sum of all increments, each in its part's unit.
 *
 * Almost every entry is plain: a seq, a net, a generation and a position. The rest is in extras. contents.h says what
 * the entries of a counter mean, and reset.h how an owner changes its own.
 * Replicas are named by their index in this process's replica table; on disk and wire by their 128-bit id. */
#ifndef QUIPU_COUNT_ENTRY_H
#define QUIPU_COUNT_ENTRY_H

#include "base/bytes.h"
#include "base/err.h"
#include "crdt/bases.h"
#include "crdt/generation.h"
#include "crdt/value.h"

#include <stdbool.h>
#include <stdint.h>

/* No net, a base's neither, is beyond this: the parts of 65,535 shares then sum up within 128 bits. One client that
 * adds 2^63 and resets, a million times a second, needs four years to get there. */
#define NET_MAX (((int128)1 << 110) - 1)

/* A hybrid logical clock reading; time 0 is "never happened". Later time wins, ties by replica id. */
struct stamp {
    uint64_t time;
    uint32_t replica;
} __attribute__((packed, aligned(4))); /* see struct extras */

static inline bool stamp_equal(struct stamp a, struct stamp b)
{
    return a.time == b.time && a.replica == b.replica;
}

struct assignment {
    struct stamp stamp; /* of the owner's last SET or DEL */
    bool has_value;     /* false: "none", as a DEL writes it; the members below are then 0 */
    uint32_t text_len;
    const uint8_t *text; /* NULL unless the value is VALUE_TEXT; owned by the extras */
    int64_t fraction, value;
    generation_id generation;
    uint64_t created; /* the HLC time of the SET NX that wrote the value, after `stamp`; 0: a SET wrote it */
};

static inline struct value assignment_value(const struct assignment *a)
{
    if (a->text) return (struct value){ .form = VALUE_TEXT, .text = bytes_of(a->text, a->text_len) };
    return (struct value){ .form = a->fraction != 0 ? VALUE_DECIMAL : VALUE_INTEGER,
                           .integer = a->value,
                           .fraction = a->fraction };
}

/* Gives it a copy of the value; it has no text so far. ERR_NOMEM changes nothing. */
MUST_USE enum err assignment_set_value(struct assignment *a, const struct value *value);
/* Orders the values alone, in the same way on every node; 0 if they are equal. */
int assignment_compare(const struct assignment *a, const struct assignment *b);
/* Frees the text of *a, and takes over that of `replacement`. */
void assignment_replace(struct assignment *a, struct assignment replacement);

/* A closed part: the increments after the previous part, or the self base, up to this seq and net. */
struct part {
    generation_id generation;
    uint64_t seq;
    int128 net;
    bool is_decimal;
};

struct part_list {
    struct part *items; /* oldest first */
    uint32_t count;
};

/* Written by releases up to 0.3.0; only legacy/legacy_ttl.h interprets it. */
struct legacy_ttl {
    struct stamp set; /* time 0: there is none, and the members below mean nothing */
    bool is_exempt;
    uint64_t at_ms;
    struct base_list observed;
};

struct extras {
    uint64_t add_seq;      /* seq of the commit of the last increment */
    bool after;            /* an increment followed the self base and the closed parts; false if there is neither */
    bool is_decimal;       /* the unit of the open part */
    struct base self_base; /* seq 0: none */
    struct assignment assigned;
    struct base_list bases; /* what this owner's resets saw of other shares */
    struct part_list parts;
    struct ttl_record ttls;
    struct legacy_ttl legacy;
};
/* Most writes allocate a few. jemalloc's next size class has slabs of only 16 items, which it keeps creating and
 * freeing. */
_Static_assert(sizeof(struct extras) <= 224, "extras stay in their size class");

struct entry {
    uint64_t seq;
    struct extras *extras; /* NULL: compact, which means add_seq = seq and nothing else */
    int128 net;
    generation_id generation; /* of the open part */
    uint32_t position;        /* of a field, in the order of a small hash; 0: none */
};

struct share {
    uint32_t replica;
    struct entry entry;
};

void extras_free(struct extras *extras);          /* NULL is fine */
size_t extras_bytes(const struct extras *extras); /* in memory; 0 of NULL */
/* A deep copy; NULL of NULL. ERR_NOMEM leaves *ret_copy alone. */
MUST_USE enum err extras_copy(const struct extras *extras, struct extras **ret_copy);
/* Equal in what they say. NULL equals only NULL, since what it says hangs on the entry's seq. */
bool extras_equal(const struct extras *a, const struct extras *b);

/* A SET, SET NX or DEL has left something in it. */
static inline bool extras_assign(const struct extras *x)
{
    return x && (x->assigned.stamp.time > 0 || x->assigned.has_value);
}

static inline bool extras_have_ttl(const struct extras *x)
{
    return x && (x->ttls.current.stamp > 0 || x->legacy.set.time > 0);
}

/* They may make the counter's value something other than an integer. */
static inline bool extras_are_rich(const struct extras *x)
{
    if (!x) return false;
    bool has_decimal_part = x->is_decimal;
    for (uint32_t i = 0; i < x->parts.count; i++) has_decimal_part |= x->parts.items[i].is_decimal;
    return has_decimal_part || x->assigned.text || x->assigned.fraction != 0;
}

/* Whether `after` has a meaning. */
static inline bool extras_have_boundary(const struct extras *x)
{
    return x->self_base.seq > 0 || x->parts.count > 0;
}

/* The open part has an increment, whatever other replicas' resets have seen of it. */
static inline bool entry_has_open_part(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!x) return entry->seq > 0;
    return extras_have_boundary(x) ? x->after : x->add_seq > 0;
}

/* A tombstone: it adds nothing, says so itself as of its own seq, and says nothing else (gc/rules.h). */
bool entry_is_bare(const struct entry *entry);

/* --- Over all shares of one counter, in any order and each replica at most once --- */

struct replicas;
/* Stamps are compared by time, then by the id of the replica, so every node orders them alike. */
bool stamp_is_later(const struct replicas *replicas, struct stamp a, struct stamp b);
/* Whether the SET or DEL in `reset` keeps the value of another entry from counting. */
bool assignment_hides(const struct replicas *replicas, const struct assignment *reset, const struct assignment *value);

/* Of what the others' resets saw of the share, which may be among them, the highest by seq; seq 0 if none saw it. */
struct base shares_foreign_base(const struct share *shares, uint32_t count, const struct share *share);
/* The base that holds for shares[which]: the highest by seq of its self base and all others' bases for it; at equal
 * seq a foreign base beats the self base, since the foreigner saw the whole commit. */
struct base shares_base(const struct share *shares, uint32_t count, uint32_t which, bool *ret_is_foreign);
/* The share with the latest SET or DEL, "none" before a value at the same stamp; or NULL. */
const struct share *shares_latest_reset(const struct replicas *replicas, const struct share *shares, uint32_t count);
/* The stamp for a "none" that hides the values in the shares, and no later one; time 0 if they have no assignment. */
struct stamp shares_observed_stamp(const struct replicas *replicas, const struct share *shares, uint32_t count);
/* Of all timestamps in the shares, births included; 0 if there is none. */
uint64_t shares_latest_stamp(const struct share *shares, uint32_t count);

/* Most nets fit into a compact cell. */
static inline bool net_is_narrow(int128 net)
{
    return net >= INT64_MIN && net <= INT64_MAX;
}

/* Nothing but increments went into it, and not beyond 64 bits: so are nearly all, and they have short ways. */
static inline bool entry_is_plain(const struct entry *entry)
{
    return !entry->extras && net_is_narrow(entry->net);
}

/* Values beyond 64 bits are shown as the nearest bound. */
int64_t value_shown(int128 value);

#endif
