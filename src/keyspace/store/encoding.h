/* SPDX-License-Identifier: Apache-2.0 */
/* encoding: the encodings of a counter (cell.h), and the conversions between them, which readers cannot observe.
 * Private to the store; call under the stripe's lock. */
#ifndef QUIPU_KEYSPACE_STORE_ENCODING_H
#define QUIPU_KEYSPACE_STORE_ENCODING_H

#include "keyspace/store/counter.h"

/* Serialized, with `net` and `net_stored` in the unit of a decimal. That is also the unit of the own open part, and an
 * increment only adds to both, as with is_steady. No entry has baselines. */
static inline bool cell_is_decimal(const struct cell *c)
{
    return c->kind & CELL_NOT_INTEGER && c->net > NET_UNKNOWN + VALUE_TEXT;
}

/* As of its last evaluation. */
static inline enum value_form cell_form(const struct cell *c)
{
    if (cell_is_expanded(c)) return (enum value_form)c->expanded->form;
    if (!(c->kind & CELL_NOT_INTEGER)) return VALUE_INTEGER;
    if (!cell_is_decimal(c)) return (enum value_form)(c->net - NET_UNKNOWN);
    return c->net % DECIMAL_ONE != 0 ? VALUE_DECIMAL : VALUE_INTEGER;
}

/* The whole part of the value, if that is an integer or cell_get_decimal has it. */
static inline int128 cell_whole(const struct cell *c)
{
    if (cell_is_expanded(c)) return c->expanded->value;
    return c->kind & CELL_NOT_INTEGER ? c->net / DECIMAL_ONE : c->net;
}

/* With is_steady_decimal. */
static inline decimal expanded_decimal(const struct expanded *copy)
{
    return decimal_make((int64_t)copy->value, copy->fraction);
}

/* Whether the cell has its value as a decimal, as of its last evaluation. */
static inline bool cell_get_decimal(const struct cell *c, decimal *ret_decimal)
{
    if (cell_is_expanded(c) ? !c->expanded->is_steady_decimal : !cell_is_decimal(c)) return false;
    *ret_decimal = cell_is_expanded(c) ? expanded_decimal(c->expanded) : c->net;
    return true;
}

static inline struct serialized cell_serialized(const struct stripe *s, const struct cell *c)
{
    uint8_t *bytes = c->serialized > 0 ? arena_at(&s->arena, c->serialized) : (uint8_t *)((uintptr_t)c + sizeof *c);
    return (struct serialized){ bytes, c->serialized_len, c->is_timed, cell_base_generation(c) };
}

/* As of its last evaluation. */
static inline struct counter_times cell_times(const struct stripe *s, const struct cell *c)
{
    if (cell_is_expanded(c))
        return (struct counter_times){ c->expanded->since_ms, c->expanded->until_ms, c->expanded->expires_ms };
    if (cell_is_serialized(c) && c->is_timed) return serialized_times(cell_serialized(s, c));
    return (struct counter_times){ .until_ms = EXPIRY_NEVER };
}

static inline bool times_are_current(struct counter_times times, struct reader_view by)
{
    return view_ms(by) >= times.since_ms && view_ms(by) < times.until_ms;
}

/* Numbers that can be added and subtracted in a cell's `net`, far from NET_UNKNOWN. */
static inline bool value_is_small(int128 value)
{
    return value > -(INT64_C(1) << 60) && value < INT64_C(1) << 60;
}

static inline uint32_t stripe_own(const struct stripe *s)
{
    return atomic_load_explicit(&s->keyspace->own, memory_order_relaxed);
}

/* An inline field keeps its entry's position in a spare byte beside its name. Only the longest inline name has none. */
static inline bool position_fits_cell(uint32_t position, enum name_kind kind, size_t member_len)
{
    return position == 0 || (position <= UINT8_MAX && kind == NAME_FIELD && member_len != MEMBER_INLINE_MAX);
}

static inline bool position_fits_name(uint32_t position, struct bytes name)
{
    if (position == 0) return true;
    const struct name_parts parts = name_decode(name);
    return position_fits_cell(position, parts.kind, parts.field.len);
}

/* Of an inline cell. */
static inline uint32_t cell_position(const struct cell *c)
{
    const uint8_t len = (uint8_t)(c->name_len - (NAME_IN_COLLECTION + 16 * NAME_FIELD));
    if (len > MEMBER_IS_LONG) return 0; /* not a field */
    return len < MEMBER_INLINE_MAX ? c->name[MEMBER_INLINE_MAX - 1] : len == MEMBER_IS_LONG ? c->name_long.position : 0;
}

/* The position must fit. */
static inline void cell_set_position(struct cell *c, uint32_t position)
{
    if (position == cell_position(c)) return;
    *(cell_has_long_name(c) ? &c->name_long.position : &c->name[MEMBER_INLINE_MAX - 1]) = (uint8_t)position;
}

/* The entry of an inline cell, with that seq and net. */
static inline struct entry inline_entry(const struct cell *c, uint64_t seq, int64_t net)
{
    return (struct entry){ .seq = seq, .net = net, .generation = c->generation, .position = cell_position(c) };
}

/* Adds the increments that are only in `net` to the decoded own entry. */
void cell_apply_increments(const struct stripe *s, const struct cell *c, struct entry *own);
/* The durable entries of a cell that is not expanded. */
struct counter_view cell_view_durable(const struct stripe *s, const struct cell *c, struct counter_room *room);

/* The commit that will make all pending changes durable; 0 without any. */
uint64_t stripe_commit_of(const struct stripe *s, const struct cell *c);
/* A new cell is about to hold one plain entry of that generation and position, which needs no evaluation. */
void stripe_created_plain(struct stripe *s, uint32_t number, generation_id generation, uint32_t position,
                          struct reader_view by);
/* Expands a cell of any encoding. ERR_NOMEM changes nothing. */
MUST_USE enum err stripe_force_expand(struct stripe *s, struct cell *c);
/* Expands the cell so that reset.h can change its own entry, with stripe_pending_seq. Follow it with stripe_mark_dirty,
 * or with stripe_end_pending if nothing changed. */
MUST_USE enum err stripe_begin_rewrite(struct stripe *s, uint32_t number, struct cell *c);
/* As stripe_end_own, but without stripe_changed. */
void stripe_store_own(struct keyspace *k, struct stripe *s, uint32_t number, const struct own_change *change);
/* Frees the padding of a serialized counter if there is much. `place` is that of any entry. */
void cell_trim(struct stripe *s, uint32_t number, struct cell *c, const struct entry_place *place);
/* Takes a cell that GC need not examine off the queue, if it was the last to be added. */
void gc_queue_withdraw(struct stripe *s, uint32_t number);
/* Frees a cell with nothing pending, after table_erase. It does not leave the groups of its collection. */
void stripe_free_cell(const struct keyspace *k, struct stripe *s, uint32_t number);
/* Makes the cell an expanded one with this working copy. */
void stripe_set_expanded(struct stripe *s, struct cell *c, struct expanded *copy);

#endif
