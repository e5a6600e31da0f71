/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/configuration.h"

#include "crdt/replicas.h"

uint64_t configuration_id(const struct configuration *c)
{
    if (c->number == 0) return 0;
    uint64_t hash = replicas_fingerprint_of(c->region + c->number);
    for (uint32_t i = 0; i < c->count; i++)
        hash = replicas_fingerprint_of(replicas_fingerprint_of(hash + c->seats[i].name_hash) + c->seats[i].token);
    return (hash | 3) - 1;
}

uint32_t configuration_find(const struct configuration *c, uint64_t name_hash)
{
    for (uint32_t i = 0; i < c->count; i++) {
        if (c->seats[i].name_hash == name_hash) return i;
    }
    return SEAT_NONE;
}

void configuration_add(struct configuration *c, struct seat seat)
{
    REQUIRE(c->count < VOTERS_MAX);
    REQUIRE(seat.token != 0);
    REQUIRE(configuration_find(c, seat.name_hash) == SEAT_NONE);
    c->seats[c->count++] = seat;
}

/* Equal numbers occur only in separate clusters, or after an operator has overridden a vote. */
static bool is_later(const struct configuration *c, const struct configuration *other)
{
    if (c->number != other->number) return c->number > other->number;
    return c->count != other->count ? c->count > other->count : configuration_id(c) > configuration_id(other);
}

bool configuration_merge(struct configuration *c, const struct configuration *other)
{
    REQUIRE(c->region == other->region);
    if (is_later(other, c)) {
        *c = *other;
        return true;
    }
    if (is_later(c, other) || (other->forced_out & ~c->forced_out) == 0) return false;
    c->forced_out |= other->forced_out;
    return true;
}

void configuration_write(const struct configuration *c, struct buffer *out)
{
    buffer_u64(out, c->region);
    buffer_u64(out, c->number);
    buffer_u32(out, c->forced_out);
    buffer_u8(out, (uint8_t)c->count);
    for (uint32_t i = 0; i < c->count; i++) {
        buffer_u64(out, c->seats[i].name_hash);
        buffer_u64(out, c->seats[i].token);
    }
}

bool configuration_read(struct reader *r, struct configuration *ret)
{
    struct configuration c = { 0 };
    c.region = reader_u64(r);
    c.number = reader_u64(r);
    c.forced_out = reader_u32(r);
    const uint32_t count = reader_u8(r);
    if (count > VOTERS_MAX || c.forced_out >> count != 0) return false;
    if (c.number > CONFIGURATION_NUMBER_MAX || (c.number == 0) != (count == 0)) return false;
    while (c.count < count) {
        struct seat seat;
        seat.name_hash = reader_u64(r);
        seat.token = reader_u64(r);
        if (seat.token == 0 || configuration_find(&c, seat.name_hash) != SEAT_NONE) return false;
        configuration_add(&c, seat);
    }
    if (r->failed) return false;
    *ret = c;
    return true;
}
