/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/gc/outage.h"

#include "base/alloc.h"
#include "keyspace/store/counter.h"

/* The excused member may add chunks to that generation, which only this DEL can clear (hyperloglog/sketch.h). */
static bool is_chunk_from_before(const struct cell *c, uint64_t contact_ms)
{
    if (!cell_is_member(c)) return false;
    const struct key_type_row *row = &key_types[key_type_of_member(cell_name_kind(c))];
    return row->member_generation && generation_born(row->member_generation(cell_stored_bytes(c))) / 1000 < contact_ms;
}

bool shard_is_pinned(const struct keyspace *k, const struct shard *s, uint32_t number, uint64_t contact_ms)
{
    if (is_chunk_from_before(shard_cell(s, number), contact_ms)) return true;
    const struct pins *pins = &shard_untidy(k, s)->pins;
    return number / 8 < pins->bytes && (pins->bits[number / 8] >> number % 8 & 1) != 0;
}

static enum err pin(struct pins *pins, uint32_t number, uint32_t cells_used)
{
    if (number / 8 >= pins->bytes) {
        const uint32_t bytes = cells_used / 8 + 1;
        uint8_t *bits = mem_resize(pins->bits, bytes);
        if (!bits) return ERR_NOMEM;
        memset(bits + pins->bytes, 0, bytes - pins->bytes);
        pins->bits = bits;
        pins->bytes = bytes;
    }
    pins->bits[number / 8] |= (uint8_t)(1u << number % 8);
    return ERR_OK;
}

static bool has_pending_reset(const struct keyspace *k, const struct shard *s, uint32_t number)
{
    struct counter_room room;
    const struct counter_view view = shard_view(s, number, &room);
    const struct share *own = view_find(view, atomic_load_explicit(&k->own, memory_order_relaxed));
    return own && gc_has_pending_reset(k->replicas, view, (uint32_t)(own - view.shares));
}

/* No counter is parked now, so every pending reset is in the queue. Decodes at most one counter. */
static enum err pin_slice(const struct keyspace *k, const struct shard *s, struct pins *pins)
{
    bool is_queued = false;
    for (uint32_t i = 0; i < SLICE_ITEMS && pins->next <= s->cells.used && !is_queued; i++, pins->next++) {
        is_queued = cell_is_queued(shard_cell(s, pins->next));
        if (is_queued && has_pending_reset(k, s, pins->next) && pin(pins, pins->next, s->cells.used) != ERR_OK)
            return ERR_NOMEM;
    }
    if (pins->next > s->cells.used) pins->next = 0;
    return ERR_OK;
}

static void unpark_slice(struct shard *s, struct untidy_cells *u)
{
    for (uint32_t i = 0; i < SLICE_ITEMS && u->unparked < s->cells.used; i++) {
        const struct cell *c = shard_cell(s, ++u->unparked);
        if (!cell_is_free(c) && !cell_exists(c)) gc_queue_add(s, u->unparked);
    }
    if (u->unparked >= s->cells.used) u->parked_ms = u->unparked = 0;
}

enum err shard_follow_outage(struct keyspace *k, struct shard *s, struct tidying *t)
{
    struct untidy_cells *u = shard_untidy(k, s);
    struct pins *pins = &u->pins;
    if (t->excusal == 0) {
        mem_free(pins->bits);
        *pins = (struct pins){ 0 };
    } else if (t->excusal != pins->excusal) {
        pins->excusal = t->excusal;
        pins->next = 1;
    }
    const bool unparks =
        u->parked_ms > 0 && (u->parked_ms != t->spread.contact_ms || u->unparked > 0 || pins->next > 0);
    t->more = unparks || pins->next > 0;
    if (!t->more) return ERR_OK;
    t->cells_max--; /* a slice takes about as long as one counter */
    if (!unparks) return pin_slice(k, s, pins);
    unpark_slice(s, u);
    return ERR_OK;
}
