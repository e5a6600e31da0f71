/* SPDX-License-Identifier: Apache-2.0 */
/* All numbers are varints. Most are stored as a difference, modulo 2^64, from a number that is usually close.
 *
 *   head    since_ms, until_ms, [expires_ms], shown
 *   share   replica, seq, net, a mask of `enum part`, and then the parts that the mask names */
#include "keyspace/store/serialized.h"

#include "base/alloc.h"
#include "base/varint.h"

#include <string.h>

#define HEAD_NUMBERS 4u
#define SHARE_NUMBERS 15u
#define BASE_NUMBERS 5u
#define BYTES_MAX                                                                                                      \
    (VARINT_BYTES_MAX * (HEAD_NUMBERS + PACKED_SHARES_MAX * SHARE_NUMBERS + UNPACKED_BASES_MAX * BASE_NUMBERS))
_Static_assert(sizeof(struct serialized) + BYTES_MAX < 1u << SERIALIZED_LEN_BITS, "the length fits into a cell");

/* The first seven are the common ones, and share a byte. */
enum part {
    HAS_DUE = 1 << 0,
    HAS_ADD_SEQ = 1 << 1, /* otherwise it equals seq */
    HAS_SELF_BASE = 1 << 2,
    IS_AFTER = 1 << 3,
    HAS_ASSIGNED = 1 << 4,
    HAS_VALUE = 1 << 5,
    HAS_LATER = 1 << 6,
    HAS_OTHER_DUE = 1 << 7, /* otherwise the share's replica set it, and it passes at until_ms */
    HAS_BASES = 1 << 8,
    IS_FRESH = 1 << 9,
    IS_OVER = 1 << 10,
    NO_EXTRAS = 1 << 11,
};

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
    if (f->count == 0 || f->count > PACKED_SHARES_MAX || !net_is_narrow(f->shown)) return false;
    for (uint32_t i = 0; i < f->count; i++) {
        const struct entry *entry = &f->shares[i].entry;
        const struct extras *x = entry->extras;
        if (entry->seq == 0 || !net_is_narrow(entry->net)) return false;
        if (!x) continue;
        if (!net_is_narrow(x->self_base.net) || !list_is_narrow(&x->bases) || !list_is_narrow(&x->later)) return false;
        bases += (uint64_t)x->bases.count + x->later.count;
    }
    return bases <= UNPACKED_BASES_MAX;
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

static uint32_t parts_of(const struct full *f, const struct share *share)
{
    const struct extras *x = share->entry.extras;
    uint32_t parts = 0;
    if (x->due.set.time || x->due.set.replica || x->due.at_ms) parts |= HAS_DUE;
    if (parts && (x->due.set.replica != share->replica || x->due.at_ms != f->until_ms)) parts |= HAS_OTHER_DUE;
    if (x->add_seq != share->entry.seq) parts |= HAS_ADD_SEQ;
    if (x->self_base.seq || x->self_base.net) parts |= HAS_SELF_BASE;
    if (x->assigned.stamp.time || x->assigned.stamp.replica || x->assigned.value) parts |= HAS_ASSIGNED;
    if (x->assigned.has_value) parts |= HAS_VALUE;
    if (list_head(&x->later)) parts |= HAS_LATER;
    if (list_head(&x->bases)) parts |= HAS_BASES;
    return parts | (x->after ? IS_AFTER : 0) | (x->fresh ? IS_FRESH : 0) | (x->is_over ? IS_OVER : 0);
}

static uint8_t *put_share(uint8_t *to, const struct full *f, const struct share *share)
{
    const struct extras *x = share->entry.extras;
    const uint64_t seq = share->entry.seq;
    to = put_net(varint_put(varint_put(to, share->replica), seq), share->entry.net);
    if (!x) return varint_put(to, NO_EXTRAS);
    const uint32_t parts = parts_of(f, share);
    to = varint_put(to, parts);
    if (parts & HAS_DUE) to = put_near(to, x->due.set.time, f->since_ms * 1000);
    if (parts & HAS_OTHER_DUE) to = put_near(varint_put(to, x->due.set.replica), x->due.at_ms, f->until_ms);
    if (parts & HAS_ADD_SEQ) to = put_near(to, x->add_seq, seq);
    if (parts & HAS_SELF_BASE) to = put_net(put_near(to, x->self_base.seq, seq), x->self_base.net);
    if (parts & HAS_ASSIGNED) {
        to = put_near(to, x->assigned.stamp.time, x->due.set.time);
        to = put_net(varint_put(to, x->assigned.stamp.replica), x->assigned.value);
    }
    if (parts & HAS_LATER) to = put_list(to, &x->later);
    return parts & HAS_BASES ? put_list(to, &x->bases) : to;
}

enum err serialized_new(const struct full *f, struct serialized **ret_serialized, uint16_t *ret_len)
{
    REQUIRE(!f->open);
    if (!full_fits(f)) return ERR_TOO_LONG;
    uint8_t bytes[BYTES_MAX];
    const bool expires_apart = f->expires_ms != f->until_ms;
    uint8_t *to = put_near(varint_put(bytes, f->since_ms), f->until_ms, f->since_ms);
    if (expires_apart) to = varint_put(to, f->expires_ms);
    to = put_net(to, f->shown);
    for (uint32_t i = 0; i < f->count; i++) to = put_share(to, f, &f->shares[i]);
    const size_t len = (size_t)(to - bytes);
    struct serialized *z = mem_alloc(sizeof *z + len);
    if (!z) return ERR_NOMEM;
    *z = (struct serialized){ .exists = f->exists,
                              .was_there = f->was_there,
                              .has_extras = f->has_extras,
                              .is_steady = f->is_steady,
                              .expires_apart = expires_apart };
    memcpy(z->bytes, bytes, len);
    *ret_serialized = z;
    *ret_len = (uint16_t)(sizeof *z + len);
    return ERR_OK;
}

/* Reading */

static inline uint64_t get_near(const uint8_t **at, uint64_t near)
{
    return near + (uint64_t)unzigzag(varint_get_trusted(at));
}

static const uint8_t *get_head(const struct serialized *z, struct full *f)
{
    const uint8_t *at = z->bytes;
    f->exists = z->exists;
    f->was_there = z->was_there;
    f->has_extras = z->has_extras;
    f->is_steady = z->is_steady;
    f->since_ms = varint_get_trusted(&at);
    f->until_ms = get_near(&at, f->since_ms);
    f->expires_ms = z->expires_apart ? varint_get_trusted(&at) : f->until_ms;
    f->shown = unzigzag(varint_get_trusted(&at));
    return at;
}

/* Takes the items from *room, which it advances. */
static const uint8_t *get_list(const uint8_t *at, struct base_list *list, struct replica_base **room)
{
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

static const uint8_t *get_share(const uint8_t *at, const struct full *head, struct share *share, struct extras *x,
                                struct replica_base **room)
{
    share->replica = (uint32_t)varint_get_trusted(&at);
    const uint64_t seq = share->entry.seq = varint_get_trusted(&at);
    share->entry.net = unzigzag(varint_get_trusted(&at));
    const uint64_t parts = varint_get_trusted(&at);
    share->entry.extras = parts & NO_EXTRAS ? NULL : x;
    *x = (struct extras){ .after = parts & IS_AFTER, .fresh = parts & IS_FRESH, .is_over = parts & IS_OVER };
    if (parts & HAS_DUE)
        x->due = (struct deadline){ { get_near(&at, head->since_ms * 1000), share->replica }, head->until_ms };
    if (parts & HAS_OTHER_DUE) {
        x->due.set.replica = (uint32_t)varint_get_trusted(&at);
        x->due.at_ms = get_near(&at, head->until_ms);
    }
    x->add_seq = parts & HAS_ADD_SEQ ? get_near(&at, seq) : seq;
    if (parts & HAS_SELF_BASE) {
        x->self_base.seq = get_near(&at, seq);
        x->self_base.net = unzigzag(varint_get_trusted(&at));
    }
    x->assigned.has_value = parts & HAS_VALUE;
    if (parts & HAS_ASSIGNED) {
        x->assigned.stamp.time = get_near(&at, x->due.set.time);
        x->assigned.stamp.replica = (uint32_t)varint_get_trusted(&at);
        x->assigned.value = unzigzag(varint_get_trusted(&at));
    }
    if (parts & HAS_LATER) at = get_list(at, &x->later, room);
    return parts & HAS_BASES ? get_list(at, &x->bases, room) : at;
}

static void get_all(const struct serialized *z, size_t len, struct full *head, struct unpacked *all)
{
    struct replica_base *room = all->bases;
    const uint8_t *at = get_head(z, head), *end = (const uint8_t *)z + len;
    for (all->count = 0; at < end; all->count++)
        at = get_share(at, head, &all->shares[all->count], &all->extras[all->count], &room);
}

void serialized_read_head(const struct serialized *z, struct full *ret_head)
{
    (void)get_head(z, ret_head);
}

void serialized_read_shares(const struct serialized *z, size_t len, struct unpacked *ret_unpacked)
{
    struct full head;
    get_all(z, len, &head, ret_unpacked);
}

enum err serialized_expand(const struct serialized *z, size_t len, struct full **ret_full)
{
    struct unpacked all;
    struct full head = { .own = FULL_OWN_UNKNOWN };
    get_all(z, len, &head, &all);
    struct full *f = full_new(all.count);
    if (!f) return ERR_NOMEM;
    head.cap = f->cap;
    for (*f = head; f->count < all.count; f->count++) {
        struct share *share = &f->shares[f->count];
        *share = all.shares[f->count];
        if (extras_copy(share->entry.extras, &share->entry.extras) == ERR_OK) continue;
        full_free(f);
        return ERR_NOMEM;
    }
    *ret_full = f;
    return ERR_OK;
}
