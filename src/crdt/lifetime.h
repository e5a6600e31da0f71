/* SPDX-License-Identifier: Apache-2.0 */
/* lifetime: when each generation of a key ends. This is the whole expiry rule (docs/internals/EXPIRY.md):
 *
 *  (1) A generation ends at the time of the newest TTL that covers it.
 *  (2) If none does, it follows the oldest TTL that its creator did not know and that, with extensions, ends after its
 *      birth. Otherwise it is persistent.
 *  (3) A key's time is the wall clock, or a later time that one of its writers has seen pass: the birth of a
 *      generation, or the end of a record's passed TTLs. A write over CLOCK_ERROR_MS_MAX in the future, or a birth
 *      after its generation's end, comes from a wrong clock and is ignored.
 *  (4) Deferred TTLs then apply in the order of their timestamps, to a generation that was born before and still lived.
 *      One that is older than the covering TTL has no effect. One that is older than the followed TTL only shortens it.
 *      They never make a generation outlast the end that rules (1) and (2) give it.
 *
 * Queries are pure functions of the TTL records and the time. */
#ifndef QUIPU_CRDT_LIFETIME_H
#define QUIPU_CRDT_LIFETIME_H

#include "base/clock_margins.h"
#include "crdt/entry.h"

#define LEGACY_TTLS_MAX 2u

/* Zero-initialized, it has no TTL and its time is 0: every generation lives. */
struct lifetime {
    const struct replica_entry *holders; /* the entries with the key's TTL records; borrowed */
    uint32_t holders_count;
    uint32_t legacy_count;
    struct ttl legacy[LEGACY_TTLS_MAX]; /* these cover only legacy generations */
    bool legacy_only_extends;           /* ... and none that would end after them */
    bool has_deferred;                  /* some holder has a deferred TTL */
    uint64_t wall_ms, now_ms;
};

/* Unix time in ms, or EXPIRY_NEVER. `g` is neither unrecorded nor discarded. */
uint64_t lifetime_end_ms(const struct lifetime *l, generation_id g);
/* The same without rule (4). Rule (3) uses it, or a deferred TTL could set the key's time back. */
uint64_t lifetime_ordinary_end_ms(const struct lifetime *l, generation_id g);

/* Rules (3) and (4). Call these for the key's holders and generations before any query. */
static inline void lifetime_note_holder(struct lifetime *l, const struct extras *x)
{
    const struct ttl_record *record = &x->ttls;
    l->has_deferred |= extras_deferred_ttl(x) != NULL;
    const uint64_t passed_ms = record->ended.at_ms, limit_ms = l->wall_ms + CLOCK_ERROR_MS_MAX;
    if (passed_ms > l->now_ms && passed_ms <= limit_ms && record->current.timestamp / 1000 <= limit_ms)
        l->now_ms = passed_ms;
}

static inline void lifetime_note_birth(struct lifetime *l, generation_id g)
{
    const uint64_t born_ms = generation_born(g) / 1000;
    if (born_ms > l->now_ms && born_ms - l->wall_ms <= CLOCK_ERROR_MS_MAX && lifetime_ordinary_end_ms(l, g) > born_ms)
        l->now_ms = born_ms;
}

static inline bool lifetime_is_live(const struct lifetime *l, generation_id g)
{
    return lifetime_end_ms(l, g) > l->now_ms;
}

/* The generations that hold something of a key, summarized. Zero-initialized is empty. */
struct survey {
    generation_id longest;        /* the live one that ends last, the youngest among equals; 0: none lives */
    generation_id joined;         /* for a write without a TTL: `longest`, unless that only follows a TTL */
    generation_id oldest;         /* of the live ones */
    generation_id oldest_certain; /* the same, but one whose own TTL may be in transit counts as the TTL it follows */
    uint64_t first_end_ms;        /* of the live ones */
    uint64_t last_end_ms;
    bool has_ended; /* some generation does not live */
};

/* Returns the generation's end. */
uint64_t survey_add(struct survey *s, const struct lifetime *l, generation_id g);

static inline bool survey_has_live(const struct survey *s)
{
    return s->longest != 0;
}

/* Whether a write may stay in `g`, a live generation that ends at end_ms, instead of entering `joined`. An older one
 * that no TTL covers may not, even if it looks persistent, since its TTL may be in transit and have passed. */
static inline bool survey_allows_write(const struct survey *s, generation_id g, uint64_t end_ms)
{
    return end_ms == s->last_end_ms && (g == s->joined || g >= s->oldest_certain);
}

/* The expiry time that clients see; 0: the key is persistent or absent. */
static inline uint64_t survey_expires_ms(const struct survey *s)
{
    return s->last_end_ms < EXPIRY_NEVER ? s->last_end_ms : 0;
}

/* When the passing of time next changes the survey. */
static inline uint64_t survey_until_ms(const struct survey *s)
{
    return survey_has_live(s) ? s->first_end_ms : EXPIRY_NEVER;
}

/* --- For writers. `timestamp` is later than every timestamp of the key. --- */

generation_id lifetime_start(const struct lifetime *l, uint64_t timestamp);
/* The writer's record after it has set `ttl`. */
struct ttl_record lifetime_record(const struct lifetime *l, const struct ttl_record *own, struct ttl ttl);
/* The writer's record with a TTL added that has passed. */
struct ttl_record ttl_record_with_passed(const struct ttl_record *own, struct ttl passed);
/* The writer's deferred TTL after a further one, `ttl`. `own` may be NULL. */
struct deferred_ttl lifetime_defer(const struct lifetime *l, const struct deferred_ttl *own, struct deferred_ttl ttl);
/* When a TTL of that length, set now, ends. */
uint64_t lifetime_after_ms(const struct lifetime *l, uint64_t length_ms);

#endif
