/* SPDX-License-Identifier: Apache-2.0 */
/* entry: one replica's state of one counter. Its invariants:
 *  (1) Only its owner writes it; other nodes copy it.
 *  (2) seq is assigned at commit and never reused, so the copy with the higher seq is newer.
 *  (3) net is absolute, so merging is idempotent.
 *  (4) It outlives its owner: dropping it would change the value.
 *  (5) Net, baselines, assignment and TTL record are all in the entry, so a receiver applies them atomically.
 *  (6) Its increments since the self baseline are divided into parts by generation: the closed ones, then the open one.
 *  (7) Each part has a unit: 1, or that of a decimal. net is the plain sum of all increments, each in its part's unit.
 *
 * Almost every entry is plain: a seq, a net, a generation and a position. The rest is in extras. contents.h defines the
 * value of a counter's entries, and reset.h how an owner changes its own. In memory a replica is an index into the
 * replica table; on disk and on the wire it is a 128-bit ID. */
#ifndef QUIPU_CRDT_ENTRY_H
#define QUIPU_CRDT_ENTRY_H

#include "base/bytes.h"
#include "base/err.h"
#include "crdt/baselines.h"
#include "crdt/generation.h"
#include "crdt/value.h"

#include <stdbool.h>
#include <stdint.h>

/* The bound on every net, including a baseline's, so that the sum of 65,535 entries fits in 128 bits. A client that
 * adds 2^63 and resets, a million times a second, needs four years to reach it. With decimals, whose unit is smaller,
 * 141 such rounds do. */
#define NET_MAX (((int128)1 << 110) - 1)

/* A hybrid logical clock (HLC) timestamp; time 0 means none. The later time wins, and the replica ID breaks ties. */
struct timestamp {
    uint64_t time;
    uint32_t replica;
} __attribute__((packed, aligned(4))); /* see struct extras */

static inline bool timestamp_equal(struct timestamp a, struct timestamp b)
{
    return a.time == b.time && a.replica == b.replica;
}

#define TEXT_LEN_BITS 24
#define TEXT_LEN_MASK ((1u << TEXT_LEN_BITS) - 1)
_Static_assert(TEXT_BYTES_MAX <= TEXT_LEN_MASK, "an assignment can hold the longest text");

struct assignment {
    struct timestamp timestamp; /* of the owner's last SET or DEL */
    bool has_value : 1;         /* false: "none", as a DEL writes it; the members below are then 0 */
    uint32_t text_len : TEXT_LEN_BITS;
    const uint8_t *text; /* NULL unless the value is VALUE_TEXT; owned by the extras */
    int64_t fraction, value;
    generation_id generation;
    uint64_t created; /* the HLC time of the SET NX that wrote the value, after `timestamp`; 0: a SET wrote it */
};

static inline struct value assignment_value(const struct assignment *a)
{
    if (a->text) return (struct value){ .form = VALUE_TEXT, .text = bytes_of(a->text, a->text_len) };
    return (struct value){ .form = a->fraction != 0 ? VALUE_DECIMAL : VALUE_INTEGER,
                           .integer = a->value,
                           .fraction = a->fraction };
}

/* Stores a copy of the value in an assignment that has no text. ERR_NOMEM changes nothing. */
MUST_USE enum err assignment_set_value(struct assignment *a, const struct value *value);
/* Orders the values alone, in the same way on every node; 0 if they are equal. */
int assignment_compare(const struct assignment *a, const struct assignment *b);
/* Frees the text of *a, and takes ownership of the replacement's. */
void assignment_replace(struct assignment *a, struct assignment replacement);

/* A closed part: the increments after the previous part, or the self baseline, up to this seq and net. */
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
    struct timestamp set; /* time 0: there is none, and the members below mean nothing */
    bool is_exempt;
    uint64_t at_ms;
    struct baseline_list observed;
};

/* A baseline that clears only the increments of one generation (part_baselines.h). */
struct part_baseline {
    uint32_t replica;
    generation_id generation;
    struct baseline baseline;
};

/* What only a write on a node that may lack other writes leaves. It needs format version 8, and is never empty. */
struct rare_extras {
    struct deferred_ttl deferred;
    uint32_t count;
    struct part_baseline baselines[];
};

struct extras {
    uint64_t add_seq; /* seq of the commit of the last increment */
    bool after;       /* an increment followed the self baseline and the closed parts; false if there is neither */
    bool is_decimal;  /* the unit of the open part */
    struct baseline self_baseline; /* seq 0: none */
    struct assignment assigned;
    struct baseline_list baselines; /* the versions of other entries that the owner's resets observed */
    struct part_list parts;
    struct ttl_record ttls;
    struct legacy_ttl legacy;
    struct rare_extras *rare; /* usually NULL */
};
/* Most writes allocate a few. jemalloc's next size class has slabs of only 16 items, which it keeps creating and
 * freeing. */
_Static_assert(sizeof(struct extras) <= 224, "extras stay in their size class");

struct entry {
    uint64_t seq;
    struct extras *extras; /* NULL: add_seq equals seq, and all other extras are empty */
    int128 net;
    generation_id generation; /* of the open part */
    uint32_t position;        /* of a field, in the order of a small hash; 0: none */
};

struct replica_entry {
    uint32_t replica;
    struct entry entry;
};

void extras_free(struct extras *extras);          /* accepts NULL */
size_t extras_bytes(const struct extras *extras); /* in memory; 0 for NULL */
/* A deep copy; accepts NULL. ERR_NOMEM leaves *ret_copy unchanged. */
MUST_USE enum err extras_copy(const struct extras *extras, struct extras **ret_copy);
/* Makes x->rare exist, with room for that many more baselines. Call extras_trim_rare after changing it. */
MUST_USE enum err extras_reserve_rare(struct extras *x, uint32_t more);
void extras_trim_rare(struct extras *x);
/* Adds the item, or raises the one for the same replica and generation. ERR_NOMEM changes nothing. */
MUST_USE enum err extras_raise_part_baseline(struct extras *x, struct part_baseline item);

/* Whether they record a SET, SET NX or DEL. */
static inline bool extras_have_assignment(const struct extras *x)
{
    return x && (x->assigned.timestamp.time > 0 || x->assigned.has_value);
}

/* NULL if there is none. */
static inline const struct deferred_ttl *extras_deferred_ttl(const struct extras *x)
{
    return x && x->rare && x->rare->deferred.timestamp > 0 ? &x->rare->deferred : NULL;
}

static inline uint32_t extras_part_baselines_count(const struct extras *x)
{
    return x && x->rare ? x->rare->count : 0;
}

static inline bool extras_have_ttl(const struct extras *x)
{
    return x && (x->ttls.current.timestamp > 0 || x->legacy.set.time > 0 || extras_deferred_ttl(x));
}

/* For other replicas' entries. */
static inline bool extras_have_baselines(const struct extras *x)
{
    return x && (x->baselines.count > 0 || x->legacy.observed.count > 0);
}

static inline bool extras_have_decimal_part(const struct extras *x)
{
    if (!x) return false;
    bool has_decimal_part = x->is_decimal;
    for (uint32_t i = 0; i < x->parts.count; i++) has_decimal_part |= x->parts.items[i].is_decimal;
    return has_decimal_part;
}

/* They may make the counter's value something other than an integer. */
static inline bool extras_have_non_integer(const struct extras *x)
{
    return x && (extras_have_decimal_part(x) || x->assigned.text || x->assigned.fraction != 0);
}

/* Whether `after` has a meaning. */
static inline bool extras_have_boundary(const struct extras *x)
{
    return x->self_baseline.seq > 0 || x->parts.count > 0;
}

/* Whether the open part has an increment, regardless of other replicas' resets. */
static inline bool entry_has_open_part(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!x) return entry->seq > 0;
    return extras_have_boundary(x) ? x->after : x->add_seq > 0;
}

/* A tombstone has net 0, a self baseline at its own seq, and no other state (gc/rules.h). */
bool entry_is_tombstone(const struct entry *entry);

/* --- All entries of one counter, in any order and with each replica at most once --- */

struct replicas;
/* Compares by time, then by replica ID, so that every node gets the same order. */
bool timestamp_is_later(const struct replicas *replicas, struct timestamp a, struct timestamp b);
/* Whether the SET or DEL in `reset` keeps the value of another entry from counting. */
bool assignment_hides(const struct replicas *replicas, const struct assignment *reset, const struct assignment *value);

/* The highest baseline that other replicas hold for `writer`, which may be in the array; seq 0 if there is none. */
struct baseline entries_foreign_baseline(const struct replica_entry *entries, uint32_t count,
                                         const struct replica_entry *writer);
/* The baseline that applies to entries[which]: the highest of its self baseline and the foreign ones. On a tie the
 * foreign one wins, since its replica observed the whole commit. */
struct baseline entries_baseline(const struct replica_entry *entries, uint32_t count, uint32_t which,
                                 bool *ret_is_foreign);
/* The entry with the latest SET or DEL, or NULL. At equal timestamps "none" wins over a value. */
const struct replica_entry *entries_latest_reset(const struct replicas *replicas, const struct replica_entry *entries,
                                                 uint32_t count);
/* The timestamp for a "none" that hides the entries' values but no later one; time 0 if they have no assignment. */
struct timestamp entries_observed_timestamp(const struct replicas *replicas, const struct replica_entry *entries,
                                            uint32_t count);
/* Includes the births of generations; 0 if there is no timestamp. */
uint64_t entries_latest_timestamp(const struct replica_entry *entries, uint32_t count);

/* Most nets fit in an inline cell. */
static inline bool net_is_narrow(int128 net)
{
    return net >= INT64_MIN && net <= INT64_MAX;
}

/* Whether it has only increments, within 64 bits. Nearly all entries do, and they take the fast paths. */
static inline bool entry_is_plain(const struct entry *entry)
{
    return !entry->extras && net_is_narrow(entry->net);
}

/* Clamps to 64 bits. */
int64_t value_clamped(int128 value);

#endif
