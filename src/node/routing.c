/* SPDX-License-Identifier: Apache-2.0 */
#include "node/routing.h"

#include "base/little_endian.h"

#define HEIRS_MAX 8u /* members that share a failed member's range */

enum fitness { UNFIT, FIT_TO_READ, FIT_READY, FIT_CAUGHT_UP };

static enum fitness fitness_of(const struct view *v, const struct view_member *m)
{
    if (bootstrap_is_waiting(v->bootstrap.state)) return UNFIT;
    if (m->status.is_ready) return m->status.rank > 0 ? FIT_CAUGHT_UP : FIT_READY;
    return m->is_self && v->ready ? FIT_TO_READ : UNFIT;
}

bool routing_outranks(const struct member_status *a, const char *a_name, const struct member_status *b,
                      const char *b_name)
{
    if (!a->is_ready || !b->is_ready) return a->is_ready;
    if (a->rank == b->rank) return strcmp(a_name, b_name) < 0;
    return b->rank == 0 || (a->rank > 0 && a->rank < b->rank);
}

void routing_prepare(struct view *v)
{
    enum fitness best = FIT_TO_READ;
    v->ring_count = 0;
    v->primary = NULL;
    for (uint32_t i = 0; i < v->members_count; i++) {
        struct view_member *m = &v->members[i];
        if (m->is_self) v->self = m;
        if (m->state == MEMBER_LEFT) continue;
        v->ring[v->ring_count++] = m;
        if (fitness_of(v, m) > best) best = fitness_of(v, m);
    }
    for (uint32_t i = 0; i < v->ring_count; i++) {
        struct view_member *m = v->ring[i];
        m->is_candidate = fitness_of(v, m) == best;
        if (m->is_candidate &&
            (!v->primary || routing_outranks(&m->status, m->node, &v->primary->status, v->primary->node)))
            v->primary = m;
    }
}

struct votes {
    uint32_t voters;
    uint32_t present, agreeing; /* with a current report; ... that names no other primary */
    uint32_t missing, lost;     /* without one, and possibly running; ... and marked down */
};

static struct votes count_votes(const struct view *v)
{
    const uint64_t primary = v->primary ? member_name_hash(v->primary->node) : 0;
    struct votes votes = { 0 };
    for (uint32_t i = 0; i < v->ring_count; i++) {
        const struct view_member *m = v->ring[i];
        if (m->is_replaced) continue;
        votes.voters++;
        if (m->is_self || m->has_report) {
            votes.present++;
            votes.agreeing += m->is_self || m->status.primary == 0 || m->status.primary == primary;
        } else if (!m->is_stopped) {
            votes.missing++;
            votes.lost += m->state == MEMBER_DOWN;
        }
    }
    return votes;
}

const struct view_member *routing_confirmed_primary(const struct view *v)
{
    if (!v->primary || (!v->primary->is_self && v->primary->status.is_outranked)) return NULL;
    const struct votes votes = count_votes(v);
    const bool majority_may_exist = 2 * votes.present > votes.voters || 2 * votes.missing > votes.voters;
    return 2 * votes.agreeing > votes.voters || !majority_may_exist ? v->primary : NULL;
}

bool routing_is_isolated(const struct view *v)
{
    const struct votes votes = count_votes(v);
    return 2 * votes.lost > votes.voters;
}

static struct bytes hashed_part(struct bytes key)
{
    const uint8_t *open = key.len > 0 ? memchr(key.ptr, '{', key.len) : NULL;
    const uint8_t *close = open ? memchr(open, '}', key.len - (size_t)(open - key.ptr)) : NULL;
    return close && close > open + 1 ? bytes_of(open + 1, (size_t)(close - open - 1)) : key;
}

/* Extends a CRC-16/XMODEM by eight bytes, the first in the highest bits. With y as a shift to the right, dividing by
 * x^16 + x^12 + x^5 + 1 is dividing by 1 + a, where a = y^4 + y^11 + y^16. Within 64 bits, that is multiplying by
 * (1 + a)(1 + a^2)(1 + a^4)(1 + a^8), and each squaring doubles the shifts. */
static inline uint64_t crc_extend(uint64_t crc, uint64_t word)
{
    uint64_t quotient = word ^ crc << 48;
    quotient ^= quotient >> 4 ^ quotient >> 11 ^ quotient >> 16;
    quotient ^= quotient >> 8 ^ quotient >> 22 ^ quotient >> 32;
    quotient ^= quotient >> 16 ^ quotient >> 44;
    quotient ^= quotient >> 32;
    return (quotient << 12 ^ quotient << 5 ^ quotient) & UINT16_MAX;
}

static inline uint64_t load_big_endian(const uint8_t *at)
{
    return __builtin_bswap64(little_endian_load(at, 8));
}

/* Leading zeros do not change this CRC, so the first word takes the odd bytes. */
uint32_t routing_key_slot(struct bytes key)
{
    const struct bytes part = hashed_part(key);
    const size_t odd = part.len % 8;
    uint64_t first = 0;
    if (part.len < 8) {
        for (size_t i = 0; i < odd; i++) first = first << 8 | part.ptr[i];
    } else if (odd > 0) {
        first = load_big_endian(part.ptr) >> (64 - 8 * odd);
    }
    uint64_t crc = odd > 0 ? crc_extend(0, first) : 0;
    for (size_t at = odd; at < part.len; at += 8) crc = crc_extend(crc, load_big_endian(part.ptr + at));
    return (uint32_t)crc % ROUTING_SLOTS;
}

const struct view_member *routing_slot_owner(const struct view *v, uint32_t slot)
{
    REQUIRE(v->primary && slot < ROUTING_SLOTS);
    const uint32_t count = v->ring_count, home = slot * count / ROUTING_SLOTS;
    if (v->ring[home]->is_candidate) return v->ring[home];
    const uint32_t heirs = count - 1 < HEIRS_MAX ? count - 1 : HEIRS_MAX;
    const uint32_t position = slot * count % ROUTING_SLOTS; /* within the range, scaled to ROUTING_SLOTS */
    uint32_t at = home + 1 + position * heirs / ROUTING_SLOTS;
    while (!v->ring[at % count]->is_candidate) at++;
    return v->ring[at % count];
}
