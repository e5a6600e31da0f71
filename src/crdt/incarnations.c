/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/incarnations.h"

#include "base/alloc.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

void incarnations_release(struct incarnation_history *t)
{
    mem_free(t->incarnations);
    *t = (struct incarnation_history){ 0 };
}

/* The number of incarnations that start below seq. */
static uint32_t incarnations_below(const struct incarnation_history *t, uint64_t seq)
{
    uint32_t count = t->count;
    while (count > 0 && t->incarnations[count - 1].start >= seq) count--;
    return count;
}

uint64_t incarnations_writer_at(const struct incarnation_history *t, uint64_t seq)
{
    uint32_t count = incarnations_below(t, seq);
    return count > 0 ? t->incarnations[count - 1].id : 0;
}

bool incarnations_conflict(const struct incarnation_history *t, uint64_t from, uint64_t to, uint64_t incarnation_id)
{
    for (uint32_t i = incarnations_below(t, to); i > 0; i--) {
        if (incarnations_differ(t->incarnations[i - 1].id, incarnation_id)) return true;
        if (t->incarnations[i - 1].start <= from) break;
    }
    return false;
}

bool incarnations_are_finalized_at(const struct incarnation_history *t, uint64_t seq)
{
    uint32_t count = incarnations_below(t, seq);
    return count > 0 && t->incarnations[count - 1].start < t->finalized;
}

uint64_t incarnations_end_after(const struct incarnation_history *t, uint64_t seq)
{
    uint32_t count = seq < UINT64_MAX ? incarnations_below(t, seq + 1) : t->count;
    return count < t->count ? t->incarnations[count].start : UINT64_MAX;
}

const struct incarnation *incarnations_find_start(const struct incarnation_history *t, uint64_t start)
{
    for (uint32_t i = 0; i < t->count; i++) {
        if (t->incarnations[i].start == start) return &t->incarnations[i];
    }
    return NULL;
}

static enum err incarnations_reserve(struct incarnation_history *t)
{
    if (t->count < t->cap) return ERR_OK;
    const uint32_t cap = t->cap > 0 ? 2 * t->cap : 2;
    struct incarnation *incarnations = mem_resize(t->incarnations, cap * sizeof *incarnations);
    if (!incarnations) return ERR_NOMEM;
    t->incarnations = incarnations;
    t->cap = cap;
    return ERR_OK;
}

/* Merges the two oldest incarnations into one with an unknown ID. */
static void forget_oldest(struct incarnation_history *t)
{
    t->incarnations[0].id = 0;
    memmove(t->incarnations + 1, t->incarnations + 2, (t->count - 2) * sizeof *t->incarnations);
    t->count--;
}

static void make_provisional_from(struct incarnation_history *t, uint64_t start)
{
    if (t->finalized > start) t->finalized = start;
    if (t->voted > start) t->voted = start;
    if (t->finalized_durable > start) t->finalized_durable = start;
    if (t->voted_durable > start) t->voted_durable = start;
}

enum err incarnations_extend(struct incarnation_history *t, uint64_t start, uint64_t incarnation_id)
{
    REQUIRE(t->count == 0 || start >= t->incarnations[t->count - 1].start);
    enum err err = incarnations_reserve(t);
    if (err != ERR_OK) return err;
    if (t->count > 0 && t->incarnations[t->count - 1].start == start) t->count--;
    if (t->count == INCARNATIONS_MAX) forget_oldest(t);
    t->incarnations[t->count++] = (struct incarnation){ start, incarnation_id };
    make_provisional_from(t, start);
    return ERR_OK;
}

void incarnations_truncate(struct incarnation_history *t, uint64_t end)
{
    t->count = incarnations_below(t, end);
    make_provisional_from(t, end);
}

void incarnations_set_finalized(struct incarnation_history *t, uint64_t finalized)
{
    if (finalized > t->finalized) t->finalized = finalized;
    incarnations_set_voted(t, finalized);
}

void incarnations_set_voted(struct incarnation_history *t, uint64_t voted)
{
    if (voted > t->voted) t->voted = voted;
}

void incarnations_set_durable(struct incarnation_history *t, uint64_t finalized, uint64_t voted)
{
    if (finalized > t->finalized_durable) t->finalized_durable = finalized;
    if (voted < finalized) voted = finalized;
    if (voted > t->voted_durable) t->voted_durable = voted;
}

bool incarnations_have_provisional(const struct incarnation_history *t, uint64_t from, uint64_t to)
{
    if (from < t->finalized) from = t->finalized;
    for (uint32_t i = t->count; i > 0 && t->incarnations[i - 1].start >= from; i--) {
        if (t->incarnations[i - 1].start < to) return true;
    }
    return false;
}

bool incarnations_diverge(const struct incarnation_history *a, uint64_t a_known, const struct incarnation_history *b,
                          uint64_t b_known, uint64_t *ret_divergence)
{
    uint64_t common = a_known < b_known ? a_known : b_known;
    uint64_t at = 0;
    while (at < common) {
        if (incarnations_differ(incarnations_writer_at(a, at + 1), incarnations_writer_at(b, at + 1))) break;
        uint64_t a_end = incarnations_end_after(a, at), b_end = incarnations_end_after(b, at);
        uint64_t end = a_end < b_end ? a_end : b_end;
        at = end < common ? end : common;
    }
    *ret_divergence = at;
    return at < common;
}

enum err incarnations_reassign_last(struct incarnation_history *t, struct incarnation_history *ret_rest)
{
    struct incarnation_history rest = { 0 };
    REQUIRE(t->count > 0);
    enum err err = incarnations_extend(&rest, 0, t->incarnations[t->count - 1].id);
    if (err != ERR_OK) return err;
    incarnations_set_finalized(&rest, 1); /* no other incarnation can start this replica */
    incarnations_set_durable(&rest, 1, 1);
    t->count--;
    *ret_rest = rest;
    return ERR_OK;
}

struct id128 incarnations_reassigned_id(const struct id128 *replica, uint64_t incarnation_id)
{
    uint8_t bytes[sizeof replica->bytes + sizeof incarnation_id];
    memcpy(bytes, replica->bytes, sizeof replica->bytes);
    little_endian_store(bytes + sizeof replica->bytes, incarnation_id, sizeof incarnation_id);
    XXH128_canonical_t canonical;
    XXH128_canonicalFromHash(&canonical, XXH3_128bits(bytes, sizeof bytes));
    struct id128 id;
    memcpy(id.bytes, canonical.digest, sizeof id.bytes);
    if (id128_is_zero(&id)) id.bytes[0] = 1; /* the zero ID is reserved */
    return id;
}
