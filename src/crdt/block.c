/* SPDX-License-Identifier: Apache-2.0 */
/* An entry has exactly one form, so that equal entries are equal bytes on every node, whatever its replica indices and
 * the history of its memory:
 *  (1) Extras that say no more than a compact entry are not written, nor is any part that says nothing (entry.h).
 *  (2) Lists are in the order of ids, steps behind their bases (bases.h). A stamp by the block's own replica has no id,
 *      any other has.
 *  (3) The reader refuses whatever the writer would have written otherwise.
 * Reading has two steps: parse checks all of an entry and keeps views; build takes in ids and asks for memory, which
 * damaged bytes therefore never do. A plain entry (entry.h) takes a short way in both directions. */
#include "crdt/block.h"

#include "base/alloc.h"
#include "base/little_endian.h"
#include "base/short.h"
#include "base/varint.h"
#include "crdt/replicas.h"

#include <stdlib.h>

#define AT_TO (1 + 16 + 5 * 8)
#define AT_COUNT (AT_TO + 8)
#define ENTRY_BYTES_MIN 5 /* step, name length, name, flags, net */
#define BASE_BYTES_MIN 18 /* id, seq, net */
#define PART_BYTES_MIN 3  /* generation, seq, net */
#define NUMBER_BYTES_MAX 19

enum { FLAG_EXTRAS = 1, FLAG_OLDER = 2, FLAG_SCOPED = 4, FLAG_GENERATION = 8 };

enum extras_field {
    PART_ADD_SEQ = 1 << 0,
    PART_SELF_BASE = 1 << 1,
    PART_AFTER = 1 << 2,
    PART_ASSIGNED = 1 << 3,
    PART_ASSIGNED_BY = 1 << 4, /* stamped by a replica other than the block's */
    PART_VALUE = 1 << 5,
    PART_DUE = 1 << 6,
    PART_DUE_BY = 1 << 7,
    PART_FRESH = 1 << 8,
    PART_BASES = 1 << 9,
    PART_LATER = 1 << 10,
    PART_VALUE_GENERATION = 1 << 11,
    PART_CREATED = 1 << 12,
    PART_CLOSED = 1 << 13,
    PART_TTL = 1 << 14,
    PART_TTL_ENDED = 1 << 15,
};

/* Which part says nothing without one of which others; all there are. */
static const struct {
    uint16_t part, without;
} parts_needed[] = {
    { PART_ADD_SEQ, 0 },
    { PART_SELF_BASE, 0 },
    { PART_AFTER, PART_SELF_BASE | PART_CLOSED },
    { PART_ASSIGNED, 0 },
    { PART_ASSIGNED_BY, PART_ASSIGNED },
    { PART_VALUE, PART_ASSIGNED | PART_CREATED },
    { PART_DUE, 0 },
    { PART_DUE_BY, PART_DUE },
    { PART_FRESH, PART_DUE },
    { PART_BASES, 0 },
    { PART_LATER, PART_DUE },
    { PART_VALUE_GENERATION, PART_VALUE },
    { PART_CREATED, PART_VALUE_GENERATION },
    { PART_CLOSED, 0 },
    { PART_TTL, 0 },
    { PART_TTL_ENDED, PART_TTL },
};

/* Of these parts, those that are known and say something. */
static unsigned parts_meant(unsigned parts)
{
    unsigned meant = 0;
#pragma GCC unroll 16
    for (size_t i = 0; i < sizeof parts_needed / sizeof *parts_needed; i++) {
        unsigned part = parts_needed[i].part, without = parts_needed[i].without;
        if (without == 0 || parts & without) meant |= parts & part;
    }
    return meant;
}

/* Without a history. */
static bool head_is_bare(const struct block_head *head)
{
    return head->nonce == 0 && head->base == 0 && head->firm == 0 && head->pledged == 0;
}

/* Writing */

bool block_fits(const struct block_head *head, const struct trail *trail, uint64_t seq)
{
    return !nonces_differ(trail_nonce_at(trail, seq), seq == head->from ? head->base : head->nonce);
}

void block_begin(struct block_writer *w, struct buffer *out, const struct block_head *head)
{
    REQUIRE(head->kind == BLOCK_DELTA || head->kind == BLOCK_SNAPSHOT);
    REQUIRE(!id128_is_zero(&head->replica));
    REQUIRE(head->kind == BLOCK_DELTA || head_is_bare(head));
    *w = (struct block_writer){ .out = out, .at = out->len, .head = *head, .seq_last = head->from };
    w->seq_max = head->from;
    buffer_u8(out, (uint8_t)head->kind);
    buffer_id(out, &head->replica);
    buffer_u64(out, head->nonce);
    buffer_u64(out, head->base);
    buffer_u64(out, head->firm);
    buffer_u64(out, head->pledged);
    buffer_u64(out, head->from);
    buffer_u64(out, head->from);
    buffer_u32(out, 0);
}

/* A base while its list is being sorted: in the buffer itself, where its final form takes less room. */
struct wide_base {
    struct id128 id;
    uint64_t seq;
    int128 net;
};
_Static_assert(sizeof(struct wide_base) >= sizeof(struct id128) + 10 + NUMBER_BYTES_MAX, "sorting must have room");

static int wide_base_compare(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct id128));
}

static void put_list(struct block_writer *w, const struct replicas *replicas, const struct base_list *list)
{
    struct buffer *out = w->out;
    buffer_varint(out, list->count);
    const size_t start = out->len;
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_base *item = &list->items[i];
        struct wide_base wide;
        memset(&wide, 0, sizeof wide); /* padding too: it goes through the buffer */
        wide.id = *replicas_id(replicas, item->replica);
        if (item->boot != 0) wide.id = base_step_id(&wide.id, item->boot);
        wide.seq = item->base.seq;
        wide.net = item->base.net;
        REQUIRE(!id128_equal(&wide.id, &w->head.replica));
        buffer_bytes(out, bytes_of(&wide, sizeof wide));
    }
    qsort(out->ptr + start, list->count, sizeof(struct wide_base), wide_base_compare);
    out->len = start;
    for (uint32_t i = 0; i < list->count; i++) {
        struct wide_base wide;
        memcpy(&wide, out->ptr + start + i * sizeof wide, sizeof wide);
        buffer_id(out, &wide.id);
        buffer_varint(out, wide.seq);
        buffer_signed(out, wide.net);
    }
}

static bool is_by_other(const struct block_writer *w, const struct replicas *replicas, struct stamp stamp)
{
    if (stamp.time == 0) return false;
    REQUIRE(stamp.replica != REPLICA_NONE);
    return !id128_equal(replicas_id(replicas, stamp.replica), &w->head.replica);
}

static unsigned parts_of(const struct block_writer *w, const struct replicas *replicas, const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!x) return 0;
    unsigned parts = 0;
    if (x->add_seq != entry->seq) parts |= PART_ADD_SEQ;
    if (x->self_base.seq > 0) parts |= PART_SELF_BASE;
    if (x->after) parts |= PART_AFTER;
    if (x->assigned.stamp.time > 0) parts |= PART_ASSIGNED;
    if (is_by_other(w, replicas, x->assigned.stamp)) parts |= PART_ASSIGNED_BY;
    if (x->assigned.has_value) parts |= PART_VALUE;
    if (x->legacy.set.time > 0) parts |= PART_DUE;
    if (is_by_other(w, replicas, x->legacy.set)) parts |= PART_DUE_BY;
    if (x->legacy.is_exempt) parts |= PART_FRESH;
    if (x->bases.count > 0) parts |= PART_BASES;
    if (x->legacy.observed.count > 0) parts |= PART_LATER;
    if (x->assigned.generation != GENERATION_UNRECORDED) parts |= PART_VALUE_GENERATION;
    if (x->assigned.created > 0) parts |= PART_CREATED;
    if (x->parts.count > 0) parts |= PART_CLOSED;
    if (x->ttls.current.stamp > 0) parts |= PART_TTL;
    if (x->ttls.ended.stamp > 0) parts |= PART_TTL_ENDED;
    return parts_meant(parts);
}

static void put_generation(struct buffer *out, const struct entry *entry, generation_id g)
{
    REQUIRE(g <= GENERATION_MAX);
    buffer_signed(out, (int128)g - entry->generation);
}

static void put_ttl(struct buffer *out, const struct entry *entry, const struct ttl *ttl)
{
    put_generation(out, entry, ttl->since);
    buffer_varint(out, ttl->stamp - generation_born(ttl->since));
    buffer_varint(out, ttl->at_ms + 1); /* EXPIRY_NEVER becomes 0 */
}

static void put_closed_parts(struct buffer *out, const struct entry *entry)
{
    const struct part_list *parts = &entry->extras->parts;
    buffer_varint(out, parts->count);
    for (uint32_t i = 0; i < parts->count; i++) {
        put_generation(out, entry, parts->items[i].generation);
        buffer_varint(out, entry->seq - parts->items[i].seq);
        buffer_signed(out, parts->items[i].net);
    }
}

static void put_extras(struct block_writer *w, const struct replicas *replicas, const struct entry *entry,
                       unsigned parts)
{
    struct buffer *out = w->out;
    const struct extras *x = entry->extras;
    buffer_u16(out, (uint16_t)parts);
    if (parts & PART_ADD_SEQ) buffer_varint(out, entry->seq - x->add_seq);
    if (parts & PART_SELF_BASE) {
        buffer_varint(out, entry->seq - x->self_base.seq);
        buffer_signed(out, x->self_base.net);
    }
    if (parts & PART_ASSIGNED) buffer_varint(out, x->assigned.stamp.time);
    if (parts & PART_ASSIGNED_BY) buffer_id(out, replicas_id(replicas, x->assigned.stamp.replica));
    if (parts & PART_VALUE) buffer_signed(out, x->assigned.value);
    if (parts & PART_DUE) buffer_varint(out, x->legacy.set.time);
    if (parts & PART_DUE_BY) buffer_id(out, replicas_id(replicas, x->legacy.set.replica));
    if (parts & PART_DUE) buffer_varint(out, x->legacy.at_ms + 1);
    if (parts & PART_BASES) put_list(w, replicas, &x->bases);
    if (parts & PART_LATER) put_list(w, replicas, &x->legacy.observed);
    if (parts & PART_VALUE_GENERATION) put_generation(out, entry, x->assigned.generation);
    if (parts & PART_CREATED) buffer_signed(out, (int128)x->assigned.created - generation_born(entry->generation));
    if (parts & PART_CLOSED) put_closed_parts(out, entry);
    if (parts & PART_TTL) put_ttl(out, entry, &x->ttls.current);
    if (parts & PART_TTL_ENDED) put_ttl(out, entry, &x->ttls.ended);
}

/* Each number is counted with the room that a buffer wants for the longest, which it does before it knows the length.
 */
size_t block_older_bytes(const struct entry *older)
{
    size_t bytes = 2 * NUMBER_BYTES_MAX + 1 + sizeof(generation_id);
    const struct extras *x = older->extras;
    if (!x) return bytes;
    const size_t bases = (size_t)x->bases.count + x->legacy.observed.count, numbers = 19 + 3 * (size_t)x->parts.count;
    return bytes + 2 * sizeof(struct id128) + numbers * NUMBER_BYTES_MAX + bases * sizeof(struct wide_base);
}

size_t block_put_bytes(struct bytes name, const struct entry *entry)
{
    return name.len + 2 * NUMBER_BYTES_MAX + block_older_bytes(entry);
}

static bool is_net_within(int128 net, int128 most)
{
    return net >= -most && net <= most;
}

static bool is_net(int128 net)
{
    return is_net_within(net, NET_MAX);
}

/* May be subtracted from another. */
static bool is_half(const struct entry *entry, const struct extras *x)
{
    for (uint32_t i = 0; x && i < x->parts.count; i++) {
        if (!is_net_within(x->parts.items[i].net, NET_MAX / 2)) return false;
    }
    return is_net_within(entry->net, NET_MAX / 2) && (!x || is_net_within(x->self_base.net, NET_MAX / 2));
}

/* What came before the step, and what its boot wrote, are nets. */
static bool is_step_sound(struct base step, struct base seen)
{
    if (step.seq > seen.seq || !is_net_within(step.net, NET_MAX / 2)) return false;
    return step.net == 0 || (step.seq > 1 && is_net_within(seen.net, NET_MAX / 2));
}

static void require_list_sound(const struct base_list *list)
{
    struct replica_base base = { .replica = REPLICA_NONE };
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_base *item = &list->items[i];
        REQUIRE(item->boot != 0 ? item->replica == base.replica : item->replica > base.replica);
        REQUIRE(item->base.seq > 0 && is_net(item->base.net));
        REQUIRE(item->boot == 0 || is_step_sound(item->base, base.base));
        if (item->boot == 0) base = *item;
    }
}

static void require_version_sound(const struct entry *entry)
{
    REQUIRE(is_net(entry->net));
    if (!entry->extras) return;
    REQUIRE(entry->extras->add_seq <= entry->seq);
    REQUIRE(entry->extras->self_base.seq <= entry->seq);
    REQUIRE(is_net(entry->extras->self_base.net));
    require_list_sound(&entry->extras->bases);
    require_list_sound(&entry->extras->legacy.observed);
    const struct part_list *parts = &entry->extras->parts;
    for (uint32_t i = 0; i < parts->count; i++) {
        REQUIRE(parts->items[i].seq >= (i > 0 ? parts->items[i - 1].seq : 1) && parts->items[i].seq <= entry->seq);
        REQUIRE(is_net(parts->items[i].net));
    }
}

static inline void require_place_sound(const struct block_writer *w, struct bytes name, uint64_t seq)
{
    REQUIRE(name.len > 0);
    REQUIRE(name.len <= STORED_NAME_BYTES_MAX);
    REQUIRE(w->count < UINT32_MAX);
    REQUIRE(seq > (w->head.kind == BLOCK_DELTA ? w->seq_last : w->head.from));
}

static void require_put_sound(const struct block_writer *w, struct bytes name, const struct entry *entry,
                              const struct entry *older, uint32_t count)
{
    require_place_sound(w, name, entry->seq);
    require_version_sound(entry);
    REQUIRE(count <= BLOCK_OLDER_MAX);
    for (uint32_t i = 0; i < count; i++) {
        REQUIRE(older[i].seq > 0 && older[i].seq < (i > 0 ? older[i - 1].seq : entry->seq));
        require_version_sound(&older[i]);
        REQUIRE(is_half(&older[i], older[i].extras));
    }
    REQUIRE(count == 0 || is_half(entry, entry->extras));
}

/* What two versions of an entry have each of their own, behind its seq. */
static void put_version(struct block_writer *w, const struct replicas *replicas, const struct entry *entry,
                        uint8_t flags)
{
    unsigned parts = parts_of(w, replicas, entry);
    const bool has_generation = entry->generation != GENERATION_UNRECORDED;
    buffer_u8(w->out, (uint8_t)(flags | (parts ? FLAG_EXTRAS : 0) | (has_generation ? FLAG_GENERATION : 0)));
    buffer_signed(w->out, entry->net);
    if (has_generation) buffer_u64(w->out, entry->generation);
    if (parts) put_extras(w, replicas, entry, parts);
}

static void count_put(struct block_writer *w, uint64_t seq)
{
    w->seq_last = seq;
    if (seq > w->seq_max) w->seq_max = seq;
    w->count++;
}

static bool step_is_narrow(const struct block_writer *w, uint64_t seq)
{
    return net_is_narrow((int128)seq - w->seq_last);
}

void block_put_plain(struct block_writer *w, struct bytes name, uint64_t seq, int64_t net, generation_id generation)
{
    require_place_sound(w, name, seq);
    REQUIRE(step_is_narrow(w, seq));
    uint8_t *const room = buffer_reserve(w->out, name.len + 3 * VARINT_BYTES_MAX + sizeof generation);
    if (!room) return;
    uint8_t *to = varint_put(room, zigzag((int64_t)(seq - w->seq_last)));
    uint8_t flags = 0;
    if (name_is_encoded(name)) {
        flags = name_is_scoped(name) ? FLAG_SCOPED : 0;
        name = name_in_block(name);
    }
    to = short_copy(varint_put(to, name.len), name.ptr, name.len);
    *to++ = generation != GENERATION_UNRECORDED ? flags | FLAG_GENERATION : flags;
    to = varint_put(to, zigzag(net));
    little_endian_store(to, generation, sizeof generation);
    w->out->len += (size_t)(to - room) + (generation != GENERATION_UNRECORDED ? sizeof generation : 0);
    count_put(w, seq);
}

static void put_any(struct block_writer *w, const struct replicas *replicas, struct bytes name,
                    const struct entry *entry, const struct entry *older, uint32_t count)
{
    require_put_sound(w, name, entry, older, count);
    size_t bytes = block_put_bytes(name, entry);
    for (uint32_t i = 0; i < count; i++) bytes += block_older_bytes(&older[i]);
    if (!buffer_reserve(w->out, bytes)) return;
    buffer_signed(w->out, (int128)entry->seq - w->seq_last);
    buffer_string(w->out, name_in_block(name));
    put_version(w, replicas, entry, (uint8_t)((count > 0 ? FLAG_OLDER : 0) | (name_is_scoped(name) ? FLAG_SCOPED : 0)));
    if (count > 0) buffer_u8(w->out, (uint8_t)count);
    for (uint32_t i = 0; i < count; i++) {
        buffer_varint(w->out, (i > 0 ? older[i - 1].seq : entry->seq) - older[i].seq);
        put_version(w, replicas, &older[i], 0);
    }
    count_put(w, entry->seq);
}

void block_put_older(struct block_writer *w, const struct replicas *replicas, struct bytes name,
                     const struct entry *entry, const struct entry *older, uint32_t count)
{
    if (count == 0 && entry_is_plain(entry) && step_is_narrow(w, entry->seq))
        block_put_plain(w, name, entry->seq, (int64_t)entry->net, entry->generation);
    else
        put_any(w, replicas, name, entry, older, count);
}

void block_put(struct block_writer *w, const struct replicas *replicas, struct bytes name, const struct entry *entry)
{
    block_put_older(w, replicas, name, entry, NULL, 0);
}

void block_end(struct block_writer *w, uint64_t to)
{
    REQUIRE(to >= w->seq_max);
    buffer_patch_u32(w->out, w->at + AT_TO, (uint32_t)to);
    buffer_patch_u32(w->out, w->at + AT_TO + 4, (uint32_t)(to >> 32));
    buffer_patch_u32(w->out, w->at + AT_COUNT, w->count);
}

/* Reading */

/* A list that was found sound, still as bytes. */
struct parsed_list {
    struct reader items;
    uint32_t count;
};

struct parsed {
    struct bytes name;
    struct entry entry;   /* without extras */
    unsigned parts;       /* 0: compact, and what follows is not set */
    struct extras extras; /* without lists and without the replicas of its stamps */
    struct id128 assigned_by, due_by;
    struct parsed_list bases, later, closed;
    bool has_wide_part; /* with a net beyond half the range */
    struct parsed_list older;
};

static void reader_expect(struct reader *in, bool holds)
{
    if (!holds) in->failed = true;
}

static int128 reader_net(struct reader *in)
{
    int128 net = reader_signed(in);
    reader_expect(in, is_net(net));
    return net;
}

/* An item of a list, and the last base so far, to which steps belong. */
struct list_item {
    struct id128 id, base_id;
    struct base base;
    uint64_t boot;
};

static void read_item(struct reader *in, struct list_item *item)
{
    item->id = reader_id(in);
    item->base.seq = reader_varint(in);
    item->base.net = reader_net(in);
    item->boot = id128_is_zero(&item->base_id) ? 0 : base_step_boot(&item->base_id, &item->id);
    if (item->boot == 0) item->base_id = item->id;
}

static struct parsed_list parse_list(struct reader *in, const struct id128 *owner)
{
    uint64_t count = reader_varint(in);
    reader_expect(in, count > 0 && count <= reader_left(in) / BASE_BYTES_MIN);
    struct parsed_list list = { *in, (uint32_t)count };
    struct list_item item = { .boot = 0 };
    struct base base = { 0 };
    for (uint64_t i = 0; i < count && !in->failed; i++) {
        const struct id128 before = item.id;
        read_item(in, &item);
        reader_expect(in, item.base.seq > 0 && !id128_equal(&item.id, owner));
        reader_expect(in, memcmp(before.bytes, item.id.bytes, sizeof before.bytes) < 0);
        reader_expect(in, item.boot == 0 || is_step_sound(item.base, base));
        if (item.boot == 0) base = item.base;
    }
    return list;
}

static uint64_t parse_seq_back(struct reader *in, uint64_t seq, uint64_t back_min, uint64_t seq_min)
{
    uint64_t back = reader_varint(in);
    reader_expect(in, back >= back_min && back <= seq - seq_min);
    return seq - back;
}

static uint64_t parse_stamp(struct reader *in, const struct id128 *owner, bool is_by_id, struct id128 *ret_by)
{
    uint64_t time = reader_varint(in);
    *ret_by = is_by_id ? reader_id(in) : *owner;
    reader_expect(in, time > 0);
    reader_expect(in, !is_by_id || (!id128_equal(ret_by, owner) && !id128_is_zero(ret_by)));
    return time;
}

static int64_t parse_value(struct reader *in)
{
    const int128 value = reader_signed(in);
    reader_expect(in, net_is_narrow(value));
    return (int64_t)value;
}

static bool is_recorded(uint64_t generation)
{
    return generation >= GENERATION_LEGACY_FIRST && generation <= GENERATION_MAX;
}

/* A difference from `near`, whose result must be from min to max. */
static uint64_t parse_near(struct reader *in, uint64_t near, uint64_t min, uint64_t max)
{
    const int128 step = reader_signed(in);
    reader_expect(in, step >= (int128)min - near && step <= (int128)max - near);
    return in->failed ? min : (uint64_t)(near + step);
}

static struct ttl parse_ttl(struct reader *in, const struct entry *entry)
{
    struct ttl ttl = { .since = parse_near(in, entry->generation, GENERATION_LEGACY_FIRST, GENERATION_MAX) };
    const bool overflows = __builtin_add_overflow(generation_born(ttl.since), reader_varint(in), &ttl.stamp);
    reader_expect(in, !overflows && ttl.stamp > 0);
    ttl.at_ms = reader_varint(in) - 1;
    return ttl;
}

static struct part read_closed_part(struct reader *in, const struct entry *entry)
{
    struct part part = { .generation = parse_near(in, entry->generation, 0, GENERATION_MAX) };
    part.seq = parse_seq_back(in, entry->seq, 0, 1);
    part.net = reader_net(in);
    return part;
}

static void parse_closed_parts(struct reader *in, struct parsed *p)
{
    const uint64_t count = reader_varint(in);
    reader_expect(in, count > 0 && count <= reader_left(in) / PART_BYTES_MIN);
    p->closed = (struct parsed_list){ *in, (uint32_t)count };
    for (uint64_t i = 0, seq = 0; i < count && !in->failed; i++) {
        const struct part part = read_closed_part(in, &p->entry);
        reader_expect(in, part.seq >= seq);
        seq = part.seq;
        p->has_wide_part |= !is_net_within(part.net, NET_MAX / 2);
    }
}

/* The fields of format version 4. */
static void parse_lifetime(struct reader *in, struct parsed *p)
{
    struct extras *x = &p->extras;
    const generation_id near = p->entry.generation;
    if (p->parts & PART_VALUE_GENERATION)
        x->assigned.generation = parse_near(in, near, GENERATION_LEGACY_FIRST, GENERATION_MAX);
    if (p->parts & PART_CREATED) x->assigned.created = parse_near(in, generation_born(near), 1, UINT64_MAX);
    if (p->parts & PART_CLOSED) parse_closed_parts(in, p);
    if (p->parts & PART_TTL) x->ttls.current = parse_ttl(in, &p->entry);
    if (p->parts & PART_TTL_ENDED) x->ttls.ended = parse_ttl(in, &p->entry);
}

static void parse_extras(struct reader *in, const struct id128 *owner, struct parsed *p)
{
    const uint64_t seq = p->entry.seq;
    struct extras *x = &p->extras;
    p->extras = (struct extras){ 0 };
    p->has_wide_part = false;
    p->bases = p->later = p->closed = (struct parsed_list){ .count = 0 };
    p->parts = reader_u16(in);
    reader_expect(in, p->parts != 0 && parts_meant(p->parts) == p->parts);
    x->after = p->parts & PART_AFTER;
    x->assigned.has_value = p->parts & PART_VALUE;
    x->legacy.is_exempt = p->parts & PART_FRESH;
    x->add_seq = p->parts & PART_ADD_SEQ ? parse_seq_back(in, seq, 1, 0) : seq;
    if (p->parts & PART_SELF_BASE) {
        x->self_base.seq = parse_seq_back(in, seq, 0, 1);
        x->self_base.net = reader_net(in);
    }
    if (p->parts & PART_ASSIGNED)
        x->assigned.stamp.time = parse_stamp(in, owner, p->parts & PART_ASSIGNED_BY, &p->assigned_by);
    if (p->parts & PART_VALUE) x->assigned.value = parse_value(in);
    if (p->parts & PART_DUE) {
        x->legacy.set.time = parse_stamp(in, owner, p->parts & PART_DUE_BY, &p->due_by);
        x->legacy.at_ms = reader_varint(in) - 1;
    }
    if (p->parts & PART_BASES) p->bases = parse_list(in, owner);
    if (p->parts & PART_LATER) p->later = parse_list(in, owner);
    parse_lifetime(in, p);
}

static uint64_t parse_seq(struct reader *in, const struct block_head *head, uint64_t seq_last)
{
    int128 step = reader_signed(in);
    bool in_range = step >= -(int128)UINT64_MAX && step <= UINT64_MAX;
    int128 seq = in_range ? seq_last + step : 0;
    int128 above = head->kind == BLOCK_DELTA ? seq_last : head->from;
    reader_expect(in, seq > above && seq <= head->to);
    return (uint64_t)seq;
}

static void parse_version(struct reader *in, const struct id128 *owner, uint8_t flags, struct parsed *p)
{
    p->entry.net = reader_net(in);
    if (flags & FLAG_GENERATION) {
        p->entry.generation = reader_u64(in);
        reader_expect(in, is_recorded(p->entry.generation));
    }
    p->parts = 0;
    if (!in->failed && flags & FLAG_EXTRAS) parse_extras(in, owner, p);
}

/* Reads one more version, older than the one of *seq, which becomes its own. */
static void parse_older(struct reader *in, const struct id128 *owner, uint64_t *seq, struct parsed *p)
{
    *seq = parse_seq_back(in, *seq, 1, 1);
    p->entry = (struct entry){ .seq = *seq };
    uint8_t flags = reader_u8(in);
    reader_expect(in, (flags & ~(FLAG_EXTRAS | FLAG_GENERATION)) == 0);
    parse_version(in, owner, flags, p);
}

static bool parsed_is_half(const struct parsed *p)
{
    return is_half(&p->entry, p->parts ? &p->extras : NULL) && !(p->parts && p->has_wide_part);
}

static struct parsed_list parse_versions(struct reader *in, const struct id128 *owner, uint64_t seq)
{
    uint8_t count = reader_u8(in);
    reader_expect(in, count > 0 && count <= BLOCK_OLDER_MAX);
    struct parsed_list list = { *in, count };
    struct parsed older;
    for (uint8_t i = 0; i < count && !in->failed; i++) {
        parse_older(in, owner, &seq, &older);
        reader_expect(in, parsed_is_half(&older));
    }
    return list;
}

/* Turns a name in a block into the stored name. False if it is not valid. */
static inline bool name_from_block(struct bytes *name, uint8_t flags)
{
    if (flags & FLAG_SCOPED) return name_is_scoped(*name) && name_is_well_formed(*name);
    if (name->len == 0 || name->len > NAME_BYTES_MAX) return false;
    if (name_is_encoded(*name)) *name = bytes_of(name->ptr - 1, name->len + 1); /* with its escape: see name.h */
    return true;
}

static enum err parse_entry(struct reader *in, const struct block_head *head, uint64_t seq_last, struct parsed *p)
{
    p->entry = (struct entry){ .seq = parse_seq(in, head, seq_last) };
    p->name = reader_string(in, STORED_NAME_BYTES_MAX);
    uint8_t flags = reader_u8(in);
    reader_expect(in, (flags & ~(FLAG_EXTRAS | FLAG_OLDER | FLAG_SCOPED | FLAG_GENERATION)) == 0 &&
                          name_from_block(&p->name, flags));
    parse_version(in, &head->replica, flags, p);
    p->older = (struct parsed_list){ .count = 0 };
    if (!in->failed && flags & FLAG_OLDER) {
        reader_expect(in, parsed_is_half(p));
        p->older = parse_versions(in, &head->replica, p->entry.seq);
    }
    return in->failed ? ERR_CORRUPT : ERR_OK;
}

enum err block_open(struct block_reader *r, struct bytes block)
{
    struct block_head *head = &r->head;
    struct reader in;
    reader_init(&in, block);
    uint8_t kind = reader_u8(&in);
    head->kind = (enum block_kind)kind;
    head->replica = reader_id(&in);
    head->nonce = reader_u64(&in);
    head->base = reader_u64(&in);
    head->firm = reader_u64(&in);
    head->pledged = reader_u64(&in);
    head->from = reader_u64(&in);
    head->to = reader_u64(&in);
    head->count = reader_u32(&in);
    reader_expect(&in, (kind == BLOCK_DELTA || kind == BLOCK_SNAPSHOT) && !id128_is_zero(&head->replica));
    reader_expect(&in, kind == BLOCK_DELTA || head_is_bare(head));
    reader_expect(&in, head->from <= head->to && head->count <= reader_left(&in) / ENTRY_BYTES_MIN);
    if (in.failed) return ERR_CORRUPT;
    reader_init(&r->rest, bytes_of(in.ptr, reader_left(&in))); /* a copy of `in` defeats store forwarding */
    r->seq_last = head->from;
    r->left = head->count;
    r->older_count = 0;
    return ERR_OK;
}

/* False: there is none, or it is not plain, or not sound. Nothing was read then, and parse_entry has the last word. */
static inline bool read_plain(struct block_reader *r, struct bytes *ret_name, struct entry *ret_entry)
{
    const uint8_t *at = r->rest.ptr, *const end = r->rest.end;
    uint64_t step, len, net, seq;
    if (r->left == 0 || r->rest.failed || !varint_get(&at, end, &step) || !varint_get(&at, end, &len)) return false;
    if (len >= (size_t)(end - at) || at[len] & ~(FLAG_SCOPED | FLAG_GENERATION)) return false;
    struct bytes name = bytes_of(at, len);
    if (!name_from_block(&name, at[len])) return false;
    const bool has_generation = at[len] & FLAG_GENERATION;
    at += len + 1;
    if (!varint_get(&at, end, &net) || __builtin_add_overflow(r->seq_last, unzigzag(step), &seq)) return false;
    if (seq <= (r->head.kind == BLOCK_DELTA ? r->seq_last : r->head.from) || seq > r->head.to) return false;
    generation_id generation = GENERATION_UNRECORDED;
    if (has_generation) {
        if ((size_t)(end - at) < sizeof generation) return false;
        generation = little_endian_load(at, sizeof generation);
        if (!is_recorded(generation)) return false;
        at += sizeof generation;
    }
    r->rest.ptr = at;
    r->seq_last = seq;
    r->left--;
    r->older_count = 0;
    *ret_name = name;
    *ret_entry = (struct entry){ .seq = seq, .net = unzigzag(net), .generation = generation };
    return true;
}

void block_skip_plain(struct block_reader *r)
{
    struct bytes name;
    struct entry entry;
    while (read_plain(r, &name, &entry)) continue;
}

/* Parses the next entry and moves on; ERR_STALE at the end. */
static enum err block_parse(struct block_reader *r, struct parsed *p)
{
    if (r->left == 0) return reader_end(&r->rest) == ERR_OK ? ERR_STALE : ERR_CORRUPT;
    enum err err = parse_entry(&r->rest, &r->head, r->seq_last, p);
    if (err != ERR_OK) return err;
    r->seq_last = p->entry.seq;
    r->left--;
    return ERR_OK;
}

static enum err build_list(struct parsed_list parsed, struct replicas *replicas, struct base_list *ret_list)
{
    if (parsed.count == 0) return ERR_OK;
    struct replica_base *items = mem_alloc(parsed.count * sizeof *items);
    if (!items) return ERR_NOMEM;
    struct base_list list = { items, parsed.count, .has_steps = false };
    struct list_item item = { .boot = 0 };
    for (uint32_t i = 0; i < parsed.count; i++) {
        read_item(&parsed.items, &item);
        items[i] = (struct replica_base){ .boot = item.boot, .base = item.base };
        enum err err = replicas_intern(replicas, &item.base_id, &items[i].replica);
        if (err != ERR_OK) {
            mem_free(items);
            return err;
        }
        list.has_steps |= item.boot != 0;
    }
    base_list_sort(&list);
    *ret_list = list;
    return ERR_OK;
}

static enum err build_closed_parts(const struct parsed *p, struct part_list *ret_parts)
{
    struct reader in = p->closed.items;
    struct part *items = mem_alloc(p->closed.count * sizeof *items);
    if (!items) return ERR_NOMEM;
    for (uint32_t i = 0; i < p->closed.count; i++) items[i] = read_closed_part(&in, &p->entry);
    *ret_parts = (struct part_list){ items, p->closed.count };
    return ERR_OK;
}

static enum err build_parts(const struct parsed *p, struct replicas *replicas, struct extras *x)
{
    enum err err = ERR_OK;
    if (p->parts & PART_ASSIGNED) err = replicas_intern(replicas, &p->assigned_by, &x->assigned.stamp.replica);
    if (err == ERR_OK && p->parts & PART_DUE) err = replicas_intern(replicas, &p->due_by, &x->legacy.set.replica);
    if (err == ERR_OK) err = build_list(p->bases, replicas, &x->bases);
    if (err == ERR_OK) err = build_list(p->later, replicas, &x->legacy.observed);
    if (err == ERR_OK && p->closed.count > 0) err = build_closed_parts(p, &x->parts);
    return err;
}

static enum err build_extras(const struct parsed *p, struct replicas *replicas, struct extras **ret_extras)
{
    struct extras *extras = mem_alloc(sizeof *extras);
    if (!extras) return ERR_NOMEM;
    *extras = p->extras;
    enum err err = build_parts(p, replicas, extras);
    if (err != ERR_OK) {
        extras_free(extras);
        return err;
    }
    *ret_extras = extras;
    return ERR_OK;
}

static enum err read_any(struct block_reader *r, struct replicas *replicas, struct bytes *ret_name,
                         struct entry *ret_entry)
{
    const struct reader rest = r->rest;
    const uint64_t seq_last = r->seq_last;
    struct parsed p;
    enum err err = block_parse(r, &p);
    if (err == ERR_OK && p.parts != 0) {
        err = build_extras(&p, replicas, &p.entry.extras);
        if (err != ERR_OK) { /* it can be asked for again */
            r->rest = rest;
            r->seq_last = seq_last;
            r->left++;
        }
    }
    if (err != ERR_OK) return err;
    r->older = p.older.items;
    r->older_count = p.older.count;
    *ret_name = p.name;
    *ret_entry = p.entry;
    return ERR_OK;
}

enum err block_next(struct block_reader *r, struct replicas *replicas, struct bytes *ret_name, struct entry *ret_entry)
{
    return read_plain(r, ret_name, ret_entry) ? ERR_OK : read_any(r, replicas, ret_name, ret_entry);
}

enum err block_older(const struct block_reader *r, struct replicas *replicas, struct entry ret_older[BLOCK_OLDER_MAX],
                     uint32_t *ret_count)
{
    struct reader in = r->older;
    uint64_t seq = r->seq_last;
    for (uint32_t i = 0; i < r->older_count; i++) {
        struct parsed p;
        parse_older(&in, &r->head.replica, &seq, &p);
        enum err err = p.parts != 0 ? build_extras(&p, replicas, &p.entry.extras) : ERR_OK;
        if (err != ERR_OK) {
            while (i > 0) extras_free(ret_older[--i].extras);
            return err;
        }
        ret_older[i] = p.entry;
    }
    *ret_count = r->older_count;
    return ERR_OK;
}

enum err block_check(struct bytes block)
{
    struct block_reader r;
    enum err err = block_open(&r, block);
    struct parsed p;
    while (err == ERR_OK) err = block_parse(&r, &p);
    return err == ERR_STALE ? ERR_OK : err;
}

uint32_t older_select(struct entry *versions, uint32_t count, uint64_t seq, const struct trail *trail)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct entry version = versions[i];
        if (!trail_is_loose(trail, version.seq, seq)) continue;
        seq = version.seq;
        versions[i] = versions[kept];
        versions[kept++] = version;
    }
    return kept;
}
