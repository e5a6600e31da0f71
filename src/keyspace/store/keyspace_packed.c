/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/keyspace_packed.h"

#include "base/little_endian.h"
#include "base/varint.h"

#include <string.h>

#define BYTES_MAX 255u
#define SHARE_MAX 80u    /* seven varints and a byte */
#define SEQ_WIDTH_MIN 4u /* seqs soon need that many, and then all counters would have to be written anew */

enum extra { HAS_BASE = 1, IS_AFTER = 2, HAS_VALUE = 4 };

/* Numbers */

static uint32_t width_of(uint64_t value)
{
    return (70u - (uint32_t)__builtin_clzll(value | 1)) / 7;
}

/* Of exactly that width, which is enough for it. */
static uint8_t *put_number(uint8_t *to, uint64_t value, uint32_t width)
{
    for (; width > 1; width--, value >>= 7) *to++ = (uint8_t)(value | 0x80);
    *to++ = (uint8_t)value;
    return to;
}

/* Reads the first bytes at once. */
static inline uint64_t get_seq(const uint8_t **at)
{
    const uint64_t bits = little_endian_load(*at, SEQ_WIDTH_MIN);
    const uint64_t low = (bits & 0x7f) | (bits >> 1 & 0x7f << 7) | (bits >> 2 & 0x7f << 14) | (bits >> 3 & 0x7f << 21);
    *at += SEQ_WIDTH_MIN;
    return bits >> 31 ? low | varint_get_trusted(at) << 28 : low;
}

static inline uint8_t *put_seq(uint8_t *to, uint64_t seq, uint32_t width)
{
    const uint64_t bits = (seq & 0x7f) | (seq << 1 & 0x7f00) | (seq << 2 & 0x7f0000) | 0x808080;
    little_endian_store(to, bits, SEQ_WIDTH_MIN);
    return put_number(to + SEQ_WIDTH_MIN - 1, seq >> 21, width - (SEQ_WIDTH_MIN - 1));
}

/* Shares */

/* Where in the bytes one is, and how wide the numbers are that increments change. */
struct place {
    uint32_t from, to; /* the same: there is none */
    uint32_t seq, net, add_seq;
};

static uint32_t skip_number(const uint8_t **at)
{
    const uint8_t *from = *at;
    while (*(*at)++ >= 0x80) continue;
    return (uint32_t)(*at - from);
}

static inline void skip_seq(const uint8_t **at)
{
    *at += SEQ_WIDTH_MIN - 1;
    (void)skip_number(at);
}

static const uint8_t *get_extras(const uint8_t *at, struct extras *x)
{
    const uint8_t extra = *at++;
    *x = (struct extras){ .add_seq = varint_get_trusted(&at), .after = extra & IS_AFTER };
    if (extra & HAS_BASE) {
        x->self_base.seq = varint_get_trusted(&at);
        x->self_base.net = unzigzag(varint_get_trusted(&at));
    }
    if (extra & HAS_VALUE) {
        x->assigned.stamp.time = varint_get_trusted(&at);
        x->assigned.stamp.replica = (uint32_t)varint_get_trusted(&at);
        x->assigned.value = unzigzag(varint_get_trusted(&at));
        x->assigned.has_value = true;
    }
    return at;
}

static const uint8_t *get_share(const uint8_t *at, struct extras *room, struct share *ret_share)
{
    const uint64_t head = varint_get_trusted(&at);
    ret_share->replica = (uint32_t)(head >> 1);
    ret_share->entry = (struct entry){ .seq = get_seq(&at) };
    ret_share->entry.net = unzigzag(varint_get_trusted(&at));
    if (!(head & 1)) return at;
    ret_share->entry.extras = room;
    return get_extras(at, room);
}

static uint8_t *put_extras(uint8_t *to, const struct extras *x, uint32_t add_width)
{
    const bool has_base = x->self_base.seq > 0, has_value = x->assigned.stamp.time > 0;
    *to++ = (uint8_t)((has_base ? HAS_BASE : 0) | (x->after ? IS_AFTER : 0) | (has_value ? HAS_VALUE : 0));
    to = put_number(to, x->add_seq, add_width);
    if (has_base) to = varint_put(varint_put(to, x->self_base.seq), zigzag((int64_t)x->self_base.net));
    if (!has_value) return to;
    to = varint_put(varint_put(to, x->assigned.stamp.time), x->assigned.stamp.replica);
    return varint_put(to, zigzag(x->assigned.value));
}

static uint32_t widest(uint32_t width, uint64_t value)
{
    const uint32_t needed = width_of(value);
    return width > needed ? width : needed;
}

/* With numbers that are at least as wide as in that place. */
static uint8_t *put_share(uint8_t *to, uint32_t replica, const struct entry *entry, const struct place *as)
{
    const struct extras *x = entry->extras;
    const uint64_t net = zigzag((int64_t)entry->net);
    to = varint_put(to, (uint64_t)replica << 1 | (x != NULL));
    to = put_seq(to, entry->seq, widest(as->seq > 0 ? as->seq : SEQ_WIDTH_MIN, entry->seq));
    to = put_number(to, net, widest(as->net, net));
    return x ? put_extras(to, x, widest(as->add_seq, x->add_seq)) : to;
}

/* Returns how many stand before it; if there is none, how many there are. */
static uint32_t find_place(const struct packed *p, uint32_t replica, struct place *ret_place)
{
    const uint8_t *at = p->bytes, *end = p->bytes + p->len;
    uint32_t before = 0;
    for (; at < end; before++) {
        const uint32_t from = (uint32_t)(at - p->bytes);
        const uint64_t head = varint_get_trusted(&at);
        struct place place = { .from = from, .seq = skip_number(&at) };
        place.net = skip_number(&at);
        if (head & 1) {
            struct extras x;
            const uint8_t *add_seq = at + 1;
            place.add_seq = skip_number(&add_seq);
            at = get_extras(at, &x);
        }
        place.to = (uint32_t)(at - p->bytes);
        *ret_place = place;
        if (head >> 1 == replica) return before;
    }
    *ret_place = (struct place){ .from = p->len, .to = p->len };
    return before;
}

static enum err packed_replace(struct packed *p, const struct place *place, uint32_t replica, const struct entry *entry)
{
    uint8_t bytes[BYTES_MAX + SHARE_MAX];
    const uint32_t behind = p->len - place->to;
    memcpy(bytes, p->bytes, place->from);
    uint8_t *end = put_share(bytes + place->from, replica, entry, place);
    memcpy(end, p->bytes + place->to, behind);
    const size_t len = (size_t)(end - bytes) + behind;
    if (len > BYTES_MAX) return ERR_TOO_LONG;
    p->len = (uint8_t)len;
    memcpy(p->bytes, bytes, len);
    return ERR_OK;
}

/* Plain shares */

bool packed_find_plain(const struct packed *p, uint32_t replica, struct plain_share *ret_share)
{
    const uint8_t *at = p->bytes, *end = p->bytes + p->len;
    while (at < end) {
        const uint64_t head = varint_get_trusted(&at);
        if (head & 1) return false;
        if (head >> 1 != replica) {
            skip_seq(&at);
            (void)skip_number(&at);
            continue;
        }
        const uint8_t *const seq_at = at;
        ret_share->seq = get_seq(&at);
        const uint8_t *const net_at = at;
        ret_share->net = unzigzag(varint_get_trusted(&at));
        ret_share->at = (uint8_t)(seq_at - p->bytes);
        ret_share->seq_width = (uint8_t)(net_at - seq_at);
        ret_share->net_width = (uint8_t)(at - net_at);
        return true;
    }
    return false;
}

bool packed_plain_fits(const struct plain_share *share, uint64_t seq, int64_t net)
{
    return width_of(seq) <= share->seq_width && width_of(zigzag(net)) <= share->net_width;
}

void packed_put_plain(struct packed *p, const struct plain_share *share, uint64_t seq, int64_t net)
{
    REQUIRE(packed_plain_fits(share, seq, net));
    (void)put_number(put_seq(p->bytes + share->at, seq, share->seq_width), zigzag(net), share->net_width);
}

/* The rest */

bool packed_takes(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!net_is_narrow(entry->net)) return false;
    if (!x) return true;
    if (x->self_base.seq == 0 && x->assigned.stamp.time == 0) return false;
    const bool is_more = x->is_over || x->due.set.time > 0 || x->bases.count > 0 || x->later.count > 0;
    const bool is_none = x->assigned.stamp.time > 0 && !x->assigned.has_value;
    return !is_more && !is_none && net_is_narrow(x->self_base.net);
}

bool entry_has_counted(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!x) return entry->seq > 0;
    return x->self_base.seq > 0 ? x->after : x->add_seq > 0;
}

int128 entry_sum(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!x || x->self_base.seq == 0) return entry->net;
    return x->self_base.seq > entry->seq ? 0 : entry->net - x->self_base.net;
}

enum err packed_make(const struct share *shares, uint32_t count, struct packed_draft *ret_draft)
{
    static const struct place none;
    uint8_t bytes[BYTES_MAX + SHARE_MAX], *end = bytes;
    uint32_t kept = 0, assigned = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct entry *entry = &shares[i].entry;
        if (entry->seq == 0) continue;
        assigned += entry->extras && entry->extras->assigned.stamp.time > 0; /* of several only one holds */
        if (!packed_takes(entry) || ++kept > PACKED_SHARES_MAX || assigned > 1) return ERR_TOO_LONG;
        end = put_share(end, shares[i].replica, entry, &none);
        if (end > bytes + BYTES_MAX) return ERR_TOO_LONG;
    }
    const size_t len = (size_t)(end - bytes);
    struct packed *p = packed_of(ret_draft);
    p->len = (uint8_t)len;
    memcpy(p->bytes, bytes, len);
    return ERR_OK;
}

void packed_copy(const struct packed *p, struct packed_draft *ret_draft)
{
    memcpy(ret_draft->bytes, p, packed_bytes(p));
}

enum err packed_put(struct packed_draft *draft, uint32_t replica, const struct entry *entry)
{
    struct packed *p = packed_of(draft);
    struct place place;
    const uint32_t before = find_place(p, replica, &place);
    return before < PACKED_SHARES_MAX ? packed_replace(p, &place, replica, entry) : ERR_TOO_LONG;
}

enum err packed_widen(struct packed_draft *draft, uint32_t replica, uint64_t seq, int64_t net)
{
    struct packed *p = packed_of(draft);
    struct place place;
    (void)find_place(p, replica, &place);
    REQUIRE(place.from < place.to);
    struct place wide = place;
    wide.seq = widest(place.seq, seq);
    wide.net = widest(place.net, zigzag(net));
    if (place.add_seq > 0) wide.add_seq = widest(place.add_seq, seq);
    if (wide.seq == place.seq && wide.net == place.net && wide.add_seq == place.add_seq) return ERR_OK;
    struct share share;
    struct extras extras;
    (void)get_share(p->bytes + place.from, &extras, &share);
    if (place.add_seq > 0) share.entry.extras = &extras;
    return packed_replace(p, &wide, replica, &share.entry);
}

void packed_count(struct packed *p, uint32_t replica, uint64_t seq, int64_t net)
{
    struct place place;
    (void)find_place(p, replica, &place);
    REQUIRE(place.from < place.to && width_of(seq) <= place.seq && width_of(zigzag(net)) <= place.net);
    uint8_t *at = p->bytes + place.from + width_of((uint64_t)replica << 1);
    at = put_number(put_seq(at, seq, place.seq), zigzag(net), place.net);
    if (place.add_seq == 0) return;
    REQUIRE(width_of(seq) <= place.add_seq);
    if (*at & HAS_BASE) *at |= IS_AFTER;
    (void)put_number(at + 1, seq, place.add_seq);
}

bool packed_find(const struct packed *p, uint32_t replica, struct extras *room, struct entry *ret_entry)
{
    struct plain_share plain;
    if (packed_find_plain(p, replica, &plain)) {
        *ret_entry = (struct entry){ .seq = plain.seq, .net = plain.net };
        return true;
    }
    struct place place;
    struct share share = { 0 };
    (void)find_place(p, replica, &place);
    const bool is_there = place.from < place.to;
    if (is_there) (void)get_share(p->bytes + place.from, room, &share);
    *ret_entry = share.entry;
    return is_there;
}

bool packed_is_durable(const struct packed *p)
{
    const uint8_t *at = p->bytes, *end = p->bytes + p->len;
    struct share share = { 0 };
    struct extras room;
    while (at < end && share.entry.seq == 0) at = get_share(at, &room, &share);
    return share.entry.seq > 0;
}

int128 packed_value(const struct packed *p)
{
    const uint8_t *at = p->bytes, *end = p->bytes + p->len;
    int128 value = 0;
    while (at < end && !(*at & 1)) { /* plain ones, the short way */
        (void)skip_number(&at);
        skip_seq(&at);
        value += unzigzag(varint_get_trusted(&at));
    }
    while (at < end) {
        struct share share;
        struct extras extras;
        at = get_share(at, &extras, &share);
        value += entry_sum(&share.entry);
        if (share.entry.extras) value += extras.assigned.value;
    }
    return value;
}

void packed_read(const struct packed *p, bool all, struct unpacked *ret_unpacked)
{
    const uint8_t *at = p->bytes, *end = p->bytes + p->len;
    ret_unpacked->count = 0;
    while (at < end) {
        struct share *share = &ret_unpacked->shares[ret_unpacked->count];
        at = get_share(at, &ret_unpacked->extras[ret_unpacked->count], share);
        if (all || share->entry.seq > 0) ret_unpacked->count++;
    }
}
