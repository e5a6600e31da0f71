/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/lifetime.h"

/* A total order, since two replicas, or two histories of one, can use the same timestamp. */
static bool ttl_is_newer(const struct ttl *a, const struct ttl *b)
{
    if (a->timestamp != b->timestamp) return a->timestamp > b->timestamp;
    return a->at_ms != b->at_ms ? a->at_ms > b->at_ms : a->since > b->since;
}

static uint32_t slots_count(const struct lifetime *l)
{
    return l->legacy_count + 2 * l->holders_count;
}

/* Legacy TTLs come first. NULL if the slot is empty. */
static inline const struct ttl *ttl_at(const struct lifetime *l, uint32_t slot)
{
    if (slot < l->legacy_count) return &l->legacy[slot];
    slot -= l->legacy_count;
    const struct extras *x = l->holders[slot / 2].entry.extras;
    const struct ttl *ttl = !x ? NULL : slot % 2 == 0 ? &x->ttls.current : &x->ttls.ended;
    return ttl && ttl->timestamp > 0 ? ttl : NULL;
}

static inline bool ttl_covers(const struct ttl *ttl, generation_id g)
{
    return ttl->timestamp > 0 && ttl->since <= g && generation_born(g) <= ttl->timestamp;
}

/* A persistent legacy entry has not adopted the TTL, so it was written after that had passed. */
static bool legacy_ttl_covers(const struct ttl *ttl, generation_id g)
{
    return generation_is_legacy(g) && ttl->since <= g &&
           (g != GENERATION_LEGACY_PERSISTENT || ttl->at_ms == EXPIRY_NEVER);
}

static inline const struct ttl *newer_of(const struct ttl *best, const struct ttl *ttl)
{
    return !best || ttl_is_newer(ttl, best) ? ttl : best;
}

/* Rule (1); or NULL. */
static const struct ttl *covering_ttl(const struct lifetime *l, generation_id g)
{
    const struct ttl *newest = NULL;
    for (uint32_t i = 0; i < l->holders_count; i++) {
        const struct extras *x = l->holders[i].entry.extras;
        if (x && ttl_covers(&x->ttls.current, g) && !ttl_is_cancelled(&x->ttls.current))
            newest = newer_of(newest, &x->ttls.current);
        if (x && ttl_covers(&x->ttls.ended, g)) newest = newer_of(newest, &x->ttls.ended);
    }
    for (uint32_t i = 0; i < l->legacy_count; i++) {
        if (l->legacy_only_extends && g > l->legacy[i].at_ms) continue;
        if (legacy_ttl_covers(&l->legacy[i], g)) newest = newer_of(newest, &l->legacy[i]);
    }
    return newest;
}

/* Rule (2). If it follows a TTL that ends, *joined becomes a generation that this TTL covers. *followed becomes the
 * timestamp of the TTL that it follows, if any. */
static uint64_t uncovered_end_ms(const struct lifetime *l, generation_id g, generation_id *joined, uint64_t *followed)
{
    if (generation_is_legacy(g)) return g == GENERATION_LEGACY_PERSISTENT ? EXPIRY_NEVER : g;
    const uint64_t born = generation_born(g);
    const uint64_t known_to = generation_origin(g) == ORIGIN_AFTER_TTL ? born : 0;
    const struct ttl *oldest = NULL;
    uint64_t end_ms = EXPIRY_NEVER;
    for (uint32_t slot = 0; slot < slots_count(l); slot++) {
        const struct ttl *ttl = ttl_at(l, slot);
        if (!ttl || ttl->timestamp <= known_to || (oldest && !ttl_is_newer(oldest, ttl))) continue;
        const generation_id last_covered = generation_make(ttl->timestamp, ORIGIN_AFTER_TTL);
        const struct ttl *extension = covering_ttl(l, last_covered);
        const uint64_t at_ms = (extension ? extension : ttl)->at_ms;
        if (at_ms <= born / 1000) continue;
        oldest = ttl;
        end_ms = at_ms;
        *followed = (extension ? extension : ttl)->timestamp;
        *joined = extension && at_ms < EXPIRY_NEVER ? last_covered : g;
    }
    return end_ms;
}

/* A total order, as for other TTLs. */
static bool deferred_is_newer(const struct deferred_ttl *a, const struct deferred_ttl *b)
{
    if (a->timestamp != b->timestamp) return a->timestamp > b->timestamp;
    return a->at_ms != b->at_ms ? a->at_ms > b->at_ms : a->conditions > b->conditions;
}

/* The oldest one after `previous`, which may be NULL; or NULL. */
static const struct deferred_ttl *next_deferred(const struct lifetime *l, const struct deferred_ttl *previous)
{
    const struct deferred_ttl *next = NULL;
    for (uint32_t i = 0; i < l->holders_count; i++) {
        const struct deferred_ttl *ttl = extras_deferred_ttl(l->holders[i].entry.extras);
        if (ttl && (!previous || deferred_is_newer(ttl, previous)) && (!next || deferred_is_newer(next, ttl)))
            next = ttl;
    }
    return next;
}

/* Rule (4). A range of passed TTLs has the end of the newest, so an extension could revive earlier generations. */
__attribute__((noinline)) static uint64_t deferred_end_ms(const struct lifetime *l, generation_id g)
{
    const struct ttl *covering = covering_ttl(l, g);
    uint64_t timestamp = covering ? covering->timestamp : 0;
    const uint64_t latest_ms = covering ? covering->at_ms : uncovered_end_ms(l, g, &(generation_id){ g }, &timestamp);
    uint64_t end_ms = latest_ms;
    for (const struct deferred_ttl *ttl = NULL; (ttl = next_deferred(l, ttl));) {
        if (generation_born(g) > ttl->timestamp) continue;
        if (ttl->timestamp <= timestamp) {
            if (!covering && deferred_ttl_ends_persistent(ttl)) end_ms = lesser(end_ms, ttl->at_ms);
        } else if (end_ms > ttl->timestamp / 1000 && deferred_ttl_accepts(ttl, end_ms)) {
            end_ms = ttl->at_ms;
        }
    }
    return lesser(end_ms, latest_ms);
}

uint64_t lifetime_ordinary_end_ms(const struct lifetime *l, generation_id g)
{
    const struct ttl *ttl = covering_ttl(l, g);
    return ttl ? ttl->at_ms : uncovered_end_ms(l, g, &(generation_id){ g }, &(uint64_t){ 0 });
}

uint64_t lifetime_end_ms(const struct lifetime *l, generation_id g)
{
    REQUIRE(g >= GENERATION_LEGACY_FIRST);
    return l->has_deferred ? deferred_end_ms(l, g) : lifetime_ordinary_end_ms(l, g);
}

uint64_t survey_add(struct survey *s, const struct lifetime *l, generation_id g)
{
    REQUIRE(g >= GENERATION_LEGACY_FIRST);
    const struct ttl *ttl = covering_ttl(l, g);
    generation_id joined = g;
    uint64_t end_ms = ttl ? ttl->at_ms : uncovered_end_ms(l, g, &joined, &(uint64_t){ 0 });
    if (l->has_deferred) end_ms = deferred_end_ms(l, g);
    if (l->has_deferred && deferred_end_ms(l, joined) != end_ms) joined = g;
    if (end_ms <= l->now_ms) {
        s->has_ended = true;
        return end_ms;
    }
    if (!survey_has_live(s)) {
        s->oldest = s->oldest_certain = GENERATION_MAX;
        s->first_end_ms = EXPIRY_NEVER;
    }
    if (g < s->oldest) s->oldest = g;
    const bool is_certain = ttl || generation_is_legacy(g) || joined != g;
    if (is_certain && joined < s->oldest_certain) s->oldest_certain = joined;
    if (end_ms < s->first_end_ms) s->first_end_ms = end_ms;
    if (end_ms > s->last_end_ms || (end_ms == s->last_end_ms && g > s->longest)) {
        s->longest = g;
        s->joined = joined;
        s->last_end_ms = end_ms;
    }
    return end_ms;
}

generation_id lifetime_start(const struct lifetime *l, uint64_t timestamp)
{
    bool runs = false;
    for (uint32_t slot = 0; slot < slots_count(l) && !runs; slot++) {
        const struct ttl *ttl = ttl_at(l, slot);
        runs = ttl && ttl->at_ms > l->now_ms;
    }
    /* A superseded legacy TTL becomes the latest one again when garbage collection drops the value of its successor.
     * A cancelled TTL still runs on a member that lags. */
    for (uint32_t i = 0; i < l->holders_count && !runs; i++) {
        const struct extras *x = l->holders[i].entry.extras;
        runs = x && ((x->legacy.set.time > 0 && x->legacy.at_ms > l->now_ms) || ttl_is_cancelled(&x->ttls.current));
    }
    return generation_make(timestamp, runs ? ORIGIN_AFTER_TTL : ORIGIN_WITHOUT_TTL);
}

/* The newest TTL that has passed, of `from` and those after it; or NULL. */
static const struct ttl *newest_passed(const struct lifetime *l, const struct ttl *from)
{
    const struct ttl *newest = NULL;
    for (uint32_t slot = l->legacy_count; slot < slots_count(l); slot++) {
        const struct ttl *ttl = ttl_at(l, slot);
        if (ttl && ttl->at_ms <= l->now_ms && !ttl_is_newer(from, ttl)) newest = newer_of(newest, ttl);
    }
    return newest;
}

/* The TTL that is replaced may cover writes that have not arrived, so its range stays covered. */
struct ttl_record lifetime_record(const struct lifetime *l, const struct ttl_record *own, struct ttl ttl)
{
    REQUIRE(ttl.since >= GENERATION_LEGACY_FIRST && generation_born(ttl.since) <= ttl.timestamp);
    /* A legacy generation drops to its entry's own TTL when a 0.3.0 node restarts the key, so cover that too. */
    if (l->legacy_count > 0 && generation_is_legacy(ttl.since) && l->legacy[0].since < ttl.since &&
        lifetime_is_live(l, l->legacy[0].since))
        ttl.since = l->legacy[0].since;
    struct ttl_record record = { ttl, own->ended };
    if (own->current.timestamp == 0 || own->current.since >= ttl.since) return record;
    const struct ttl *passed = newest_passed(l, &own->current);
    if (!passed) {
        record.current.since = own->current.since;
        return record;
    }
    const bool had_ended = own->ended.timestamp > 0;
    record.ended = *newer_of(had_ended ? &own->ended : NULL, passed);
    record.ended.since = had_ended && own->ended.since < own->current.since ? own->ended.since : own->current.since;
    return record;
}

struct ttl_record ttl_record_with_passed(const struct ttl_record *own, struct ttl passed)
{
    if (own->current.timestamp == 0) return (struct ttl_record){ .current = passed };
    if (own->ended.timestamp == 0) return (struct ttl_record){ own->current, passed };
    struct ttl_record record = { own->current, *newer_of(&own->ended, &passed) };
    record.ended.since = lesser(own->ended.since, passed.since);
    return record;
}

/* A replica has only one, and a later command must not cost an unseen key the TTL that an earlier one gave it. So the
 * conditions of the later one are tested against that TTL while it runs. */
struct deferred_ttl lifetime_defer(const struct lifetime *l, const struct deferred_ttl *own, struct deferred_ttl ttl)
{
    if (!own) return ttl;
    if (own->at_ms <= l->now_ms) return deferred_ttl_ends_persistent(&ttl) ? ttl : *own;
    if (ttl.conditions == 0 || !deferred_ttl_ends_persistent(own)) return ttl;
    return (struct deferred_ttl){ ttl.timestamp, deferred_ttl_accepts(&ttl, own->at_ms) ? ttl.at_ms : own->at_ms,
                                  own->conditions };
}

uint64_t lifetime_after_ms(const struct lifetime *l, uint64_t length_ms)
{
    /* Two writes in one microsecond can carry a birth into the next millisecond, which must not show in PTTL. */
    return (l->now_ms > l->wall_ms + 1 ? l->now_ms : l->wall_ms) + length_ms;
}
