/* SPDX-License-Identifier: Apache-2.0 */
/* All numbers are varints. Most are stored as a difference, modulo 2^64, from a number that is usually close.
 *
 *   times    since_ms, TTL * 4 + `enum ttl_kind`, [until_ms, expires_ms]
 *   share    replica * 2 + whether it has extras, seq, net, [extras]; never starts with a zero byte
 *   extras   a mask of `enum part`, and then the parts that the mask names */
#include "keyspace/store/serialized.h"

#include "base/varint.h"

#include <string.h>

enum ttl_kind { TTL_NONE, TTL_SECONDS, TTL_MILLISECONDS, TTL_EXPLICIT };

/* The first seven are the common ones, and share a byte. */
enum part {
    HAS_DUE = 1 << 0,
    HAS_ADD_SEQ = 1 << 1, /* otherwise it equals seq */
    HAS_SELF_BASE = 1 << 2,
    IS_CLEARED = 1 << 3, /* the self base equals seq and net */
    IS_AFTER = 1 << 4,
    HAS_ASSIGNED = 1 << 5,
    HAS_VALUE = 1 << 6,
    HAS_OTHER_DUE = 1 << 7,      /* otherwise the share's replica set it, and it passes at until_ms */
    HAS_OTHER_ASSIGNER = 1 << 8, /* otherwise it is the share's replica */
    HAS_LATER = 1 << 9,
    HAS_BASES = 1 << 10,
    IS_FRESH = 1 << 11,
    IS_OVER = 1 << 12,
};

/* Makes both 0 and numbers just below seq small. It is its own inverse. */
static inline uint64_t seq_mirror(uint64_t value, uint64_t seq)
{
    return value == 0 || value == seq + 1 ? value : seq + 1 - value;
}

/* What a share's expiry time is usually close to. */
static inline uint64_t times_near_ms(const struct counter_times *t)
{
    return t->until_ms < DEADLINE_NEVER ? t->until_ms : t->since_ms;
}

/* Writing */

static inline uint8_t *put_near(uint8_t *to, uint64_t value, uint64_t near)
{
    return varint_put(to, zigzag((int64_t)(value - near)));
}

static inline uint8_t *put_net(uint8_t *to, int128 net)
{
    return varint_put(to, zigzag((int64_t)net));
}

static bool list_is_narrow(const struct base_list *list)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (!net_is_narrow(list->items[i].base.net)) return false;
    }
    return true;
}

static bool full_fits(const struct full *f)
{
    uint64_t bases = 0;
    if (f->count > SERIALIZED_SHARES_MAX || !net_is_narrow(f->shown)) return false;
    for (uint32_t i = 0; i < f->count; i++) {
        const struct entry *entry = &f->shares[i].entry;
        const struct extras *x = entry->extras;
        if (entry->seq == 0 || !net_is_narrow(entry->net)) return false;
        if (!x) continue;
        if (!net_is_narrow(x->self_base.net) || !list_is_narrow(&x->bases) || !list_is_narrow(&x->later)) return false;
        bases += (uint64_t)x->bases.count + x->later.count;
    }
    return bases <= SERIALIZED_BASES_MAX;
}

static uint64_t list_head(const struct base_list *list)
{
    return (uint64_t)list->count << 2 | (uint64_t)list->has_steps << 1 | list->has_parts;
}

static uint8_t *put_list(uint8_t *to, const struct base_list *list)
{
    to = varint_put(to, list_head(list));
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_base *item = &list->items[i];
        const bool is_step = item->boot || item->part;
        to = varint_put(to, (uint64_t)item->replica << 1 | is_step);
        to = put_net(varint_put(to, item->base.seq), item->base.net);
        if (is_step) to = varint_put(varint_put(to, item->boot), item->part);
    }
    return to;
}

static uint8_t *put_times(uint8_t *to, const struct counter_times *t)
{
    const uint64_t ttl_ms = t->until_ms - t->since_ms;
    to = varint_put(to, t->since_ms);
    if (t->until_ms == DEADLINE_NEVER && t->expires_ms == 0) return varint_put(to, TTL_NONE);
    if (t->expires_ms != t->until_ms || ttl_ms > UINT64_MAX / 4)
        return varint_put(varint_put(varint_put(to, TTL_EXPLICIT), t->until_ms), t->expires_ms);
    return varint_put(to, ttl_ms % 1000 == 0 ? ttl_ms / 1000 * 4 + TTL_SECONDS : ttl_ms * 4 + TTL_MILLISECONDS);
}

static uint32_t parts_of(const struct counter_times *t, const struct share *share)
{
    const struct extras *x = share->entry.extras;
    uint32_t parts = 0;
    if (x->due.set.time || x->due.set.replica || x->due.at_ms) parts |= HAS_DUE;
    if (parts && (x->due.set.replica != share->replica || x->due.at_ms != t->until_ms)) parts |= HAS_OTHER_DUE;
    if (x->add_seq != share->entry.seq) parts |= HAS_ADD_SEQ;
    const bool is_cleared = x->self_base.seq == share->entry.seq && x->self_base.net == share->entry.net;
    if (x->self_base.seq || x->self_base.net) parts |= is_cleared ? IS_CLEARED : HAS_SELF_BASE;
    if (x->assigned.stamp.time || x->assigned.stamp.replica || x->assigned.value)
        parts |= HAS_ASSIGNED | (x->assigned.stamp.replica != share->replica ? HAS_OTHER_ASSIGNER : 0);
    if (x->assigned.has_value) parts |= HAS_VALUE;
    if (list_head(&x->later)) parts |= HAS_LATER;
    if (list_head(&x->bases)) parts |= HAS_BASES;
    return parts | (x->after ? IS_AFTER : 0) | (x->fresh ? IS_FRESH : 0) | (x->is_over ? IS_OVER : 0);
}

static uint8_t *put_extras(uint8_t *to, const struct counter_times *t, const struct share *share)
{
    const struct extras *x = share->entry.extras;
    const uint64_t seq = share->entry.seq;
    const uint32_t parts = parts_of(t, share);
    to = varint_put(to, parts);
    if (parts & HAS_DUE) to = put_near(to, x->due.set.time, t->since_ms * 1000);
    if (parts & HAS_OTHER_DUE) to = put_near(varint_put(to, x->due.set.replica), x->due.at_ms, times_near_ms(t));
    if (parts & HAS_ADD_SEQ) to = varint_put(to, seq_mirror(x->add_seq, seq));
    if (parts & HAS_SELF_BASE) to = put_net(varint_put(to, x->self_base.seq), x->self_base.net);
    if (parts & HAS_ASSIGNED) to = put_net(put_near(to, x->assigned.stamp.time, x->due.set.time), x->assigned.value);
    if (parts & HAS_OTHER_ASSIGNER) to = varint_put(to, x->assigned.stamp.replica);
    if (parts & HAS_LATER) to = put_list(to, &x->later);
    return parts & HAS_BASES ? put_list(to, &x->bases) : to;
}

static inline uint8_t *put_share(uint8_t *to, const struct counter_times *t, const struct share *share)
{
    to = varint_put(to, (uint64_t)share->replica << 1 | (share->entry.extras != NULL));
    to = put_net(varint_put(to, share->entry.seq), share->entry.net);
    return share->entry.extras ? put_extras(to, t, share) : to;
}

static bool extras_have_bases(const struct extras *x)
{
    return x && (list_head(&x->bases) || list_head(&x->later));
}

bool entry_fits_share(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    return net_is_narrow(entry->net) && (!x || (!extras_have_bases(x) && net_is_narrow(x->self_base.net)));
}

bool entry_is_summand(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!entry_fits_share(entry) || (x && (x->due.set.time > 0 || x->is_over))) return false;
    if (!x) return true;
    return x->assigned.stamp.time > 0 ? x->assigned.has_value : x->self_base.seq > 0;
}

enum err serialized_write(const struct full *f, struct serialized_draft *ret_draft)
{
    REQUIRE(!f->open);
    if (!full_fits(f)) return ERR_TOO_LONG;
    struct serialized_draft *d = ret_draft;
    const struct counter_times times = { f->since_ms, f->until_ms, f->expires_ms };
    d->is_timed = f->since_ms > 0 || f->until_ms < DEADLINE_NEVER || f->expires_ms > 0;
    d->is_sum = !d->is_timed;
    d->has_bases = false;
    uint8_t *to = d->is_timed ? put_times(d->bytes, &times) : d->bytes;
    for (uint32_t i = 0, assigned = 0; i < f->count; i++) {
        const struct entry *entry = &f->shares[i].entry;
        assigned += entry->extras && entry->extras->assigned.stamp.time > 0;
        d->is_sum = d->is_sum && assigned <= 1 && entry_is_summand(entry);
        d->has_bases |= extras_have_bases(entry->extras);
        to = put_share(to, &times, &f->shares[i]);
        if (to > d->bytes + SERIALIZED_BYTES_MAX) return ERR_TOO_LONG;
    }
    if (to == d->bytes) *to++ = 0; /* padding, since a length of 0 means that a cell has no room */
    d->len = (uint32_t)(to - d->bytes);
    return ERR_OK;
}

/* Reading */

static inline uint64_t get_near(const uint8_t **at, uint64_t near)
{
    return near + (uint64_t)unzigzag(varint_get_trusted(at));
}

static inline const uint8_t *get_times(struct serialized z, struct counter_times *t)
{
    const uint8_t *at = z.bytes;
    *t = (struct counter_times){ .until_ms = DEADLINE_NEVER };
    if (!z.is_timed) return at;
    t->since_ms = varint_get_trusted(&at);
    const uint64_t ttl = varint_get_trusted(&at);
    if (ttl == TTL_EXPLICIT) {
        t->until_ms = varint_get_trusted(&at);
        t->expires_ms = varint_get_trusted(&at);
    } else if (ttl != TTL_NONE) {
        t->until_ms = t->expires_ms = t->since_ms + ttl / 4 * (ttl % 4 == TTL_SECONDS ? 1000 : 1);
    }
    return at;
}

/* Takes the items from *room, which it advances. */
static const uint8_t *get_list(const uint8_t *at, struct base_list *list, struct replica_base **room)
{
    REQUIRE(room);
    const uint64_t head = varint_get_trusted(&at);
    *list = (struct base_list){ *room, (uint32_t)(head >> 2), head & 2, head & 1 };
    for (uint32_t i = 0; i < list->count; i++) {
        struct replica_base *item = (*room)++;
        const uint64_t replica = varint_get_trusted(&at);
        item->replica = (uint32_t)(replica >> 1);
        item->base.seq = varint_get_trusted(&at);
        item->base.net = unzigzag(varint_get_trusted(&at));
        item->boot = replica & 1 ? varint_get_trusted(&at) : 0;
        item->part = replica & 1 ? (uint32_t)varint_get_trusted(&at) : 0;
    }
    return at;
}

static const uint8_t *get_extras(const uint8_t *at, const struct counter_times *t, uint32_t replica, uint64_t seq,
                                 int64_t net, struct extras *x, struct replica_base **room)
{
    static const struct extras none;
    const uint64_t parts = varint_get_trusted(&at);
    *x = none;
    x->after = parts & IS_AFTER;
    x->fresh = parts & IS_FRESH;
    x->is_over = parts & IS_OVER;
    x->assigned.has_value = parts & HAS_VALUE;
    if (parts & HAS_DUE) x->due = (struct deadline){ { get_near(&at, t->since_ms * 1000), replica }, t->until_ms };
    if (parts & HAS_OTHER_DUE) {
        x->due.set.replica = (uint32_t)varint_get_trusted(&at);
        x->due.at_ms = get_near(&at, times_near_ms(t));
    }
    x->add_seq = parts & HAS_ADD_SEQ ? seq_mirror(varint_get_trusted(&at), seq) : seq;
    if (parts & IS_CLEARED) x->self_base = (struct base){ seq, net };
    if (parts & HAS_SELF_BASE) {
        x->self_base.seq = varint_get_trusted(&at);
        x->self_base.net = unzigzag(varint_get_trusted(&at));
    }
    if (parts & HAS_ASSIGNED) {
        x->assigned.stamp = (struct stamp){ get_near(&at, x->due.set.time), replica };
        x->assigned.value = unzigzag(varint_get_trusted(&at));
    }
    if (parts & HAS_OTHER_ASSIGNER) x->assigned.stamp.replica = (uint32_t)varint_get_trusted(&at);
    if (parts & HAS_LATER) at = get_list(at, &x->later, room);
    return parts & HAS_BASES ? get_list(at, &x->bases, room) : at;
}

static inline const uint8_t *get_share(const uint8_t *at, const struct counter_times *t, struct share *share,
                                       struct extras *x, struct replica_base **room)
{
    const uint64_t tag = varint_get_trusted(&at);
    share->replica = (uint32_t)(tag >> 1);
    share->entry.seq = varint_get_trusted(&at);
    share->entry.net = unzigzag(varint_get_trusted(&at));
    share->entry.extras = tag & 1 ? x : NULL;
    return tag & 1 ? get_extras(at, t, share->replica, share->entry.seq, (int64_t)share->entry.net, x, room) : at;
}

static inline bool is_share_at(struct serialized z, const uint8_t *at)
{
    return at < z.bytes + z.len && *at != 0;
}

struct counter_times serialized_times(struct serialized z)
{
    struct counter_times times;
    (void)get_times(z, &times);
    return times;
}

bool serialized_starts_plain(struct serialized z)
{
    return !z.is_timed && !(z.bytes[0] & 1);
}

void serialized_read(struct serialized z, struct decoded_shares *ret_decoded)
{
    struct counter_times times;
    struct replica_base *room = ret_decoded->bases;
    uint32_t count = 0;
    for (const uint8_t *at = get_times(z, &times); is_share_at(z, at); count++)
        at = get_share(at, &times, &ret_decoded->shares[count], &ret_decoded->extras[count], &room);
    ret_decoded->count = count;
}

/* Single shares */

static inline const uint8_t *skip_varint(const uint8_t *at)
{
    while (*at++ >= 0x80) continue;
    return at;
}

struct entry serialized_find(struct serialized z, uint32_t replica, struct extras *room, struct share_place *ret_place)
{
    struct share share;
    const uint8_t *at = get_times(z, &ret_place->times);
    uint32_t index = 0;
    for (; is_share_at(z, at); index++) {
        const uint8_t *seq = at;
        const uint64_t tag = varint_get_trusted(&seq);
        if (tag >> 1 == replica) break;
        at = tag & 1 ? get_share(at, &ret_place->times, &share, room, NULL) : skip_varint(skip_varint(seq));
    }
    ret_place->index = index;
    ret_place->from = ret_place->to = (uint32_t)(at - z.bytes);
    if (!is_share_at(z, at)) return (struct entry){ 0 };
    ret_place->to = (uint32_t)(get_share(at, &ret_place->times, &share, room, NULL) - z.bytes);
    return share.entry;
}

uint32_t serialized_write_share(const struct share_place *place, const struct share *share,
                                uint8_t ret_bytes[SERIALIZED_SHARE_BYTES_MAX])
{
    REQUIRE(!extras_have_bases(share->entry.extras));
    return (uint32_t)(put_share(ret_bytes, &place->times, share) - ret_bytes);
}

uint32_t serialized_used(struct serialized z, const struct share_place *place)
{
    if (!is_share_at(z, z.bytes + place->to)) return place->to;
    struct extras room;
    struct share_place end;
    (void)serialized_find(z, 0, &room, &end); /* no replica has that index */
    return end.to;
}

void serialized_splice(struct serialized z, const struct share_place *place, struct bytes share)
{
    const size_t to = place->from + share.len;
    if (to != place->to) {
        const size_t rest = serialized_used(z, place) - place->to;
        REQUIRE(to + rest <= z.len);
        memmove(z.bytes + to, z.bytes + place->to, rest);
        memset(z.bytes + to + rest, 0, z.len - to - rest);
    }
    memcpy(z.bytes + place->from, share.ptr, share.len);
}
