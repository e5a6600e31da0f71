/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hyperloglog/chunk.h"

#define ITEM_BYTES 2u
#define DISTANCE_MAX (UINT16_MAX >> HLL_RANK_BITS)
#define NARROW_RANK_MAX 15u
#define NARROW_BYTES_MIN (1 + CHUNK_LEAF_REGISTERS / 2)

enum chunk_form { CHUNK_SPARSE, CHUNK_DENSE, CHUNK_NARROW, CHUNK_EMPTY };

bool chunk_span_parse(uint8_t id, struct chunk_span *ret_span)
{
    const uint32_t level = id >> 6;
    if (level >= CHUNK_LEVELS) return false;
    const struct chunk_span span = chunk_span_of((enum chunk_level)level, id * CHUNK_LEAF_REGISTERS % HLL_REGISTERS);
    if (chunk_span_id(span) != id) return false;
    *ret_span = span;
    return true;
}

/* Anything malformed is empty. */
static inline enum chunk_form form_of(struct bytes chunk, struct chunk_span span)
{
    if (chunk.len == 0 || chunk.len > CHUNK_BYTES_MAX) return CHUNK_EMPTY;
    if (chunk.ptr[0] == CHUNK_SPARSE) return CHUNK_SPARSE;
    if (span.level != CHUNK_LEAF) return CHUNK_EMPTY;
    if (chunk.ptr[0] == CHUNK_DENSE && chunk.len == CHUNK_BYTES_MAX) return CHUNK_DENSE;
    return chunk.ptr[0] == CHUNK_NARROW && chunk.len >= NARROW_BYTES_MIN ? CHUNK_NARROW : CHUNK_EMPTY;
}

static uint32_t narrow_rank(const uint8_t *chunk, uint32_t at)
{
    return (uint32_t)chunk[1 + at / 2] >> at % 2 * 4 & NARROW_RANK_MAX;
}

static void narrow_raise(uint8_t *chunk, uint32_t at, uint32_t rank)
{
    const uint32_t old = narrow_rank(chunk, at);
    if (rank > old) chunk[1 + at / 2] += (uint8_t)((rank - old) << at % 2 * 4);
}

/* A position between the sparse items of a chunk. */
struct cursor {
    const uint8_t *items;
    size_t at, len;
    uint32_t index; /* of the item before it */
};

static struct cursor cursor_of(struct bytes chunk, struct chunk_span span)
{
    const enum chunk_form form = form_of(chunk, span);
    if (form != CHUNK_SPARSE && form != CHUNK_NARROW)
        return (struct cursor){ .items = (const uint8_t *)"", .index = span.first };
    const size_t from = form == CHUNK_NARROW ? NARROW_BYTES_MIN : 1;
    return (struct cursor){ chunk.ptr + from, 0, (chunk.len - from) / ITEM_BYTES * ITEM_BYTES, span.first };
}

static uint32_t cursor_item(const struct cursor *c)
{
    return (uint32_t)little_endian_load(c->items + c->at, ITEM_BYTES);
}

/* Of the next item. */
static uint32_t cursor_index(const struct cursor *c)
{
    return c->index + (cursor_item(c) >> HLL_RANK_BITS);
}

static uint32_t cursor_rank(const struct cursor *c)
{
    return cursor_item(c) & HLL_RANK_MAX;
}

static void cursor_step(struct cursor *c)
{
    c->index = cursor_index(c);
    c->at += ITEM_BYTES;
}

/* Skips the items below a register. False if that was all. */
static inline bool cursor_seek(struct cursor *c, uint32_t index)
{
    for (; c->len - c->at >= sizeof(uint64_t); c->at += sizeof(uint64_t)) { /* four at a time */
        const uint64_t each = UINT64_C(0x0001000100010001);
        const uint64_t distances = little_endian_load(c->items + c->at, 8) >> HLL_RANK_BITS & DISTANCE_MAX * each;
        const uint32_t last = c->index + (uint32_t)(distances * each >> 48);
        if (last >= index) break;
        c->index = last;
    }
    while (c->at < c->len && cursor_index(c) < index) cursor_step(c);
    return c->at < c->len;
}

/* Reading */

static inline void merge_items(struct cursor c, struct chunk_span span, uint8_t *ranks)
{
    size_t index = 0;
#pragma GCC unroll 4
    for (; c.at < c.len; c.at += ITEM_BYTES) {
        const uint32_t item = cursor_item(&c);
        index += item >> HLL_RANK_BITS;
        if (index >= span.count) return;
        hll_raise(&ranks[index], item & HLL_RANK_MAX);
    }
}

/* `ranks` are those of the span. */
static void merge_into(struct bytes chunk, struct chunk_span span, uint8_t *ranks)
{
    if (form_of(chunk, span) == CHUNK_DENSE) hll_merge_packed(ranks, span.count, chunk.ptr + 1);
    if (form_of(chunk, span) == CHUNK_NARROW) hll_merge_narrow(ranks, span.count, chunk.ptr + 1);
    merge_items(cursor_of(chunk, span), span, ranks);
}

void chunk_read(struct bytes chunk, struct chunk_span span, struct hll *h)
{
    merge_into(chunk, span, h->ranks + span.first);
}

void chunk_filter(struct bytes chunk, struct chunk_span span, struct register_list *list)
{
    struct cursor c = cursor_of(chunk, span);
    const enum chunk_form form = form_of(chunk, span);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        const struct hll_register r = list->items[i];
        uint32_t rank = form == CHUNK_DENSE ? hll_packed_rank(chunk.ptr + 1, r.index - span.first) : 0;
        if (form == CHUNK_NARROW) rank = narrow_rank(chunk.ptr, r.index - span.first);
        if (cursor_seek(&c, r.index) && cursor_index(&c) == r.index && cursor_rank(&c) > rank) rank = cursor_rank(&c);
        if (r.rank > rank) list->items[kept++] = r;
    }
    list->count = kept;
}

/* Writing */

struct sparse_writer {
    uint8_t *chunk;
    size_t len;     /* above CHUNK_BYTES_MAX once something did not fit */
    uint32_t index; /* of the last item */
};

static void put_bytes(struct sparse_writer *w, const uint8_t *bytes, size_t len)
{
    if (w->len + len <= CHUNK_BYTES_MAX) memcpy(w->chunk + w->len, bytes, len);
    w->len += len;
}

static void put_item(struct sparse_writer *w, uint32_t distance, uint32_t rank)
{
    if (w->len + ITEM_BYTES <= CHUNK_BYTES_MAX)
        little_endian_store(w->chunk + w->len, distance << HLL_RANK_BITS | rank, ITEM_BYTES);
    w->len += ITEM_BYTES;
    w->index += distance;
}

static void put_register(struct sparse_writer *w, uint32_t index, uint32_t rank)
{
    while (index - w->index > DISTANCE_MAX) put_item(w, DISTANCE_MAX, 0);
    put_item(w, index - w->index, rank);
}

/* Copies the items below a register. Only the first can have a new distance. */
static void copy_below(struct sparse_writer *w, struct cursor *c, uint32_t index)
{
    if (c->at == c->len || cursor_index(c) >= index) return;
    put_register(w, cursor_index(c), cursor_rank(c));
    cursor_step(c);
    const size_t from = c->at;
    (void)cursor_seek(c, index);
    put_bytes(w, c->items + from, c->at - from);
    w->index = c->index;
}

static size_t write_sparse(struct bytes chunk, struct chunk_span span, struct register_list list, uint8_t *ret_chunk)
{
    const size_t len_max = span.level == CHUNK_LEAF ? NARROW_BYTES_MIN : CHUNK_BYTES_MAX;
    if (chunk.len + (size_t)list.count * ITEM_BYTES > len_max) return 0;
    struct sparse_writer w = { ret_chunk, 1, span.first };
    struct cursor c = cursor_of(chunk, span);
    ret_chunk[0] = CHUNK_SPARSE;
    for (uint32_t i = 0; i < list.count; i++) {
        struct hll_register r = list.items[i];
        copy_below(&w, &c, r.index);
        for (; c.at < c.len && cursor_index(&c) == r.index; cursor_step(&c)) hll_raise(&r.rank, cursor_rank(&c));
        put_register(&w, r.index, r.rank);
    }
    if (c.at < c.len) {
        put_register(&w, cursor_index(&c), cursor_rank(&c));
        put_bytes(&w, c.items + c.at + ITEM_BYTES, c.len - c.at - ITEM_BYTES);
    }
    return w.len <= CHUNK_BYTES_MAX ? w.len : 0;
}

/* Returns the register's 4 bits. They are 0 for a rank that is too high, which becomes a sparse item. */
static inline uint32_t narrow_or_put(struct sparse_writer *w, uint32_t at, uint32_t rank)
{
    if (rank <= NARROW_RANK_MAX) return rank;
    put_register(w, at, rank);
    return 0;
}

/* Re-encodes a leaf, as narrow if that fits. */
static size_t rewrite_leaf(struct bytes chunk, struct chunk_span span, struct register_list list, uint8_t *ret_chunk)
{
    uint8_t ranks[CHUNK_LEAF_REGISTERS] = { 0 };
    merge_into(chunk, span, ranks);
    for (uint32_t i = 0; i < list.count; i++) hll_raise(&ranks[list.items[i].index - span.first], list.items[i].rank);
    struct sparse_writer w = { ret_chunk, NARROW_BYTES_MIN, 0 };
    for (uint32_t at = 0; at < CHUNK_LEAF_REGISTERS; at += 2) {
        const uint32_t low = narrow_or_put(&w, at, ranks[at]), high = narrow_or_put(&w, at + 1, ranks[at + 1]);
        ret_chunk[1 + at / 2] = (uint8_t)(low | high << 4);
    }
    ret_chunk[0] = w.len < CHUNK_BYTES_MAX ? CHUNK_NARROW : CHUNK_DENSE;
    if (ret_chunk[0] == CHUNK_NARROW) return w.len;
    hll_pack(ranks, CHUNK_LEAF_REGISTERS, ret_chunk + 1);
    return CHUNK_BYTES_MAX;
}

/* For a dense or narrow chunk. Returns 0 if a rank is too high for it. */
static size_t patch_leaf(struct bytes chunk, struct chunk_span span, struct register_list list, uint8_t *ret_chunk)
{
    memcpy(ret_chunk, chunk.ptr, chunk.len);
    for (uint32_t i = 0; i < list.count; i++) {
        const struct hll_register r = list.items[i];
        if (ret_chunk[0] == CHUNK_DENSE)
            hll_raise_packed(ret_chunk + 1, r.index - span.first, r.rank);
        else if (r.rank <= NARROW_RANK_MAX)
            narrow_raise(ret_chunk, r.index - span.first, r.rank);
        else
            return 0;
    }
    return chunk.len;
}

size_t chunk_write(struct bytes chunk, struct chunk_span span, struct register_list list,
                   uint8_t ret_chunk[CHUNK_BYTES_MAX])
{
    const enum chunk_form form = form_of(chunk, span);
    const size_t len = form == CHUNK_DENSE || form == CHUNK_NARROW ? patch_leaf(chunk, span, list, ret_chunk)
                                                                   : write_sparse(chunk, span, list, ret_chunk);
    return len > 0 || span.level != CHUNK_LEAF ? len : rewrite_leaf(chunk, span, list, ret_chunk);
}
