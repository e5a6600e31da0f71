/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/incarnations.h"

#include "base/alloc.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

void incarnations_release(struct incarnation_history *history)
{
    mem_free(history->incarnations);
    *history = (struct incarnation_history){ 0 };
}

/* The number of incarnations that start below seq. */
static uint32_t incarnations_below(const struct incarnation_history *history, uint64_t seq)
{
    uint32_t count = history->count;
    while (count > 0 && history->incarnations[count - 1].start >= seq) count--;
    return count;
}

uint64_t incarnations_writer_at(const struct incarnation_history *history, uint64_t seq)
{
    uint32_t count = incarnations_below(history, seq);
    return count > 0 ? history->incarnations[count - 1].id : 0;
}

bool incarnations_conflict(const struct incarnation_history *history, uint64_t from, uint64_t to,
                           uint64_t incarnation_id)
{
    for (uint32_t i = incarnations_below(history, to); i > 0; i--) {
        if (incarnations_differ(history->incarnations[i - 1].id, incarnation_id)) return true;
        if (history->incarnations[i - 1].start <= from) break;
    }
    return false;
}

bool incarnations_are_finalized_at(const struct incarnation_history *history, uint64_t seq)
{
    uint32_t count = incarnations_below(history, seq);
    return count > 0 && history->incarnations[count - 1].start < history->finalized;
}

uint64_t incarnations_end_after(const struct incarnation_history *history, uint64_t seq)
{
    uint32_t count = seq < UINT64_MAX ? incarnations_below(history, seq + 1) : history->count;
    return count < history->count ? history->incarnations[count].start : UINT64_MAX;
}

const struct incarnation *incarnations_find_start(const struct incarnation_history *history, uint64_t start)
{
    for (uint32_t i = 0; i < history->count; i++) {
        if (history->incarnations[i].start == start) return &history->incarnations[i];
    }
    return NULL;
}

static enum err incarnations_reserve(struct incarnation_history *history)
{
    return mem_reserve(&history->incarnations, &history->cap, history->count + 1, sizeof *history->incarnations);
}

/* Merges the two oldest incarnations into one with an unknown ID. */
static void forget_oldest(struct incarnation_history *history)
{
    history->incarnations[0].id = 0;
    memmove(history->incarnations + 1, history->incarnations + 2, (history->count - 2) * sizeof *history->incarnations);
    history->count--;
}

static void make_provisional_from(struct incarnation_history *history, uint64_t start)
{
    if (history->finalized > start) history->finalized = start;
    if (history->voted > start) history->voted = start;
    if (history->finalized_durable > start) history->finalized_durable = start;
    if (history->voted_durable > start) history->voted_durable = start;
}

enum err incarnations_extend(struct incarnation_history *history, uint64_t start, uint64_t incarnation_id)
{
    REQUIRE(history->count == 0 || start >= history->incarnations[history->count - 1].start);
    enum err err = incarnations_reserve(history);
    if (err != ERR_OK) return err;
    if (history->count > 0 && history->incarnations[history->count - 1].start == start) history->count--;
    if (history->count == INCARNATIONS_MAX) forget_oldest(history);
    history->incarnations[history->count++] = (struct incarnation){ start, incarnation_id };
    make_provisional_from(history, start);
    return ERR_OK;
}

void incarnations_truncate(struct incarnation_history *history, uint64_t end)
{
    history->count = incarnations_below(history, end);
    make_provisional_from(history, end);
}

void incarnations_set_finalized(struct incarnation_history *history, uint64_t finalized)
{
    if (finalized > history->finalized) history->finalized = finalized;
    incarnations_set_voted(history, finalized);
}

void incarnations_set_voted(struct incarnation_history *history, uint64_t voted)
{
    if (voted > history->voted) history->voted = voted;
}

void incarnations_set_durable(struct incarnation_history *history, uint64_t finalized, uint64_t voted)
{
    if (finalized > history->finalized_durable) history->finalized_durable = finalized;
    if (voted < finalized) voted = finalized;
    if (voted > history->voted_durable) history->voted_durable = voted;
}

bool incarnations_have_provisional(const struct incarnation_history *history, uint64_t from, uint64_t to)
{
    if (from < history->finalized) from = history->finalized;
    for (uint32_t i = history->count; i > 0 && history->incarnations[i - 1].start >= from; i--) {
        if (history->incarnations[i - 1].start < to) return true;
    }
    return false;
}

bool incarnations_diverge(const struct incarnation_history *a, uint64_t a_known, const struct incarnation_history *b,
                          uint64_t b_known, uint64_t *ret_divergence)
{
    uint64_t common = lesser(a_known, b_known);
    uint64_t at = 0;
    while (at < common) {
        if (incarnations_differ(incarnations_writer_at(a, at + 1), incarnations_writer_at(b, at + 1))) break;
        at = lesser(common, lesser(incarnations_end_after(a, at), incarnations_end_after(b, at)));
    }
    *ret_divergence = at;
    return at < common;
}

enum err incarnations_reassign_last(struct incarnation_history *history, struct incarnation_history *ret_rest)
{
    struct incarnation_history rest = { 0 };
    REQUIRE(history->count > 0);
    enum err err = incarnations_extend(&rest, 0, history->incarnations[history->count - 1].id);
    if (err != ERR_OK) return err;
    incarnations_set_finalized(&rest, 1); /* no other incarnation can start this replica */
    incarnations_set_durable(&rest, 1, 1);
    history->count--;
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
