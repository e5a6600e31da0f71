/* SPDX-License-Identifier: Apache-2.0 */
/* generation: one period of a key's existence, from a write to the absent key until its expiry. Every increment and
 * value belongs to one (docs/internals/EXPIRY.md).
 *
 * A generation is a number, and older ones are smaller:
 *
 *   0                    none recorded: written before format version 4 (legacy/legacy_ttl.h)
 *   1                    discarded increments, which never count
 *   2 .. 2^48 - 1        derived from 0 by legacy_ttl.h: the Unix time of its expiry in ms, or the last for never
 *   2^48 .. 2^63 - 1     2^48 + 2 * HLC time of its birth + `enum generation_origin` */
#ifndef QUIPU_CRDT_GENERATION_H
#define QUIPU_CRDT_GENERATION_H

#include <stdbool.h>
#include <stdint.h>

typedef uint64_t generation_id;

#define GENERATION_UNRECORDED ((generation_id)0)
#define GENERATION_DISCARDED ((generation_id)1)
#define GENERATION_LEGACY_FIRST ((generation_id)2)
#define GENERATION_LEGACY_PERSISTENT (GENERATION_FIRST - 1)
#define GENERATION_FIRST ((generation_id)1 << 48)
#define GENERATION_MAX ((generation_id)INT64_MAX)

#define EXPIRY_NEVER UINT64_MAX

/* Whether its creator knew of a running TTL. */
enum generation_origin {
    ORIGIN_WITHOUT_TTL, /* no TTL was running, so one that arrives later is concurrent */
    ORIGIN_AFTER_TTL,   /* the TTL of a deleted or overwritten value was still running, and must not apply */
};

static inline generation_id generation_make(uint64_t born, enum generation_origin origin)
{
    const uint64_t born_max = (GENERATION_MAX - GENERATION_FIRST) / 2;
    return GENERATION_FIRST + 2 * (born < born_max ? born : born_max) + origin;
}

static inline bool generation_is_legacy(generation_id g)
{
    return g < GENERATION_FIRST;
}

/* Every other generation needs a TTL record to end. */
static inline bool generation_has_expiry(generation_id g)
{
    return g >= GENERATION_LEGACY_FIRST && g < GENERATION_LEGACY_PERSISTENT;
}

/* An HLC time, in microseconds; 0 for a legacy generation. */
static inline uint64_t generation_born(generation_id g)
{
    return generation_is_legacy(g) ? 0 : (g - GENERATION_FIRST) / 2;
}

static inline enum generation_origin generation_origin(generation_id g)
{
    return (enum generation_origin)(g % 2);
}

/* One EXPIRE or PERSIST. It covers the generations from `since` on that were born up to `timestamp`. */
struct ttl {
    generation_id since;
    uint64_t timestamp; /* HLC time; 0: there is no TTL */
    uint64_t at_ms;     /* Unix time, or EXPIRY_NEVER */
};

/* What GC leaves of a running TTL until every member has it (gc/rules.h). It ends no generation. Writers take it as a
 * TTL that still runs, because it does on a member that lacks this version. */
static inline struct ttl ttl_cancelled(uint64_t timestamp)
{
    return (struct ttl){ generation_make(timestamp, ORIGIN_AFTER_TTL), timestamp, .at_ms = 0 };
}

static inline bool ttl_is_cancelled(const struct ttl *ttl)
{
    return ttl->timestamp > 0 && ttl->at_ms == 0;
}

/* Ends the generations that it covers, and is followed by none that is born after its timestamp. */
static inline struct ttl ttl_passed(generation_id since, uint64_t timestamp)
{
    return (struct ttl){ since, timestamp, .at_ms = timestamp < 1000 ? 1 : timestamp / 1000 };
}

/* The TTLs that one replica has set on a key. */
struct ttl_record {
    struct ttl current;
    struct ttl ended; /* its earlier TTLs, which have passed, as one range. Only with `current` */
};

/* Flags, as the options of EXPIRE. No TTL counts as an infinite one. They are stored in blocks. */
enum ttl_condition { TTL_IF_NONE = 1, TTL_IF_ANY = 2, TTL_IF_LATER = 4, TTL_IF_SOONER = 8, TTL_CONDITIONS_ALL = 15 };

/* An EXPIRE or PERSIST that may have missed its key, on a node that may have lacked writes. It applies to the
 * generations born up to `timestamp`, whenever they arrive. */
struct deferred_ttl {
    uint64_t timestamp; /* HLC time; 0: there is none */
    uint64_t at_ms;     /* Unix time, or EXPIRY_NEVER */
    uint8_t conditions;
};

/* Whether its conditions hold for a key that ends at that time. */
static inline bool deferred_ttl_accepts(const struct deferred_ttl *ttl, uint64_t end_ms)
{
    if (ttl->conditions & (end_ms == EXPIRY_NEVER ? TTL_IF_ANY : TTL_IF_NONE)) return false;
    if (ttl->conditions & TTL_IF_LATER && ttl->at_ms <= end_ms) return false;
    return !(ttl->conditions & TTL_IF_SOONER) || ttl->at_ms < end_ms;
}

static inline bool deferred_ttl_ends_persistent(const struct deferred_ttl *ttl)
{
    return ttl->timestamp > 0 && ttl->at_ms < EXPIRY_NEVER && deferred_ttl_accepts(ttl, EXPIRY_NEVER);
}

#endif
