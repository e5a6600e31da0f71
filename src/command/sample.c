/* SPDX-License-Identifier: Apache-2.0 */
#include "command/sample.h"

#include "base/alloc.h"
#include "base/lock.h"
#include "node/counters.h"

#define EVENT_HEADER_BYTES 7u /* ticket u32, database u8, length u16 */
#define SHIFT_MAX 31u

struct slot {
    uint32_t len, shift;
    uint8_t events[SAMPLE_SLOT_BYTES];
};

struct sample_slots {
    struct spinlock lock;
    struct slot of[SAMPLE_KINDS][SAMPLE_SLOTS];
};

enum err sample_init(struct sample *s)
{
    *s = (struct sample){ .limits = { UINT32_MAX, UINT32_MAX }, .slots = mem_alloc_zero(1, sizeof *s->slots) };
    return s->slots ? ERR_OK : ERR_NOMEM;
}

void sample_release(struct sample *s)
{
    mem_free(s->slots);
    s->slots = NULL;
}

void sample_advance(struct sample *s, uint64_t period)
{
    spinlock_take(&s->slots->lock);
    const uint64_t last = atomic_load(&s->period);
    for (uint64_t p = last + 1; p <= period && p <= last + SAMPLE_SLOTS; p++) {
        for (uint32_t kind = 0; kind < SAMPLE_KINDS; kind++) {
            struct slot *slot = &s->slots->of[kind][p % SAMPLE_SLOTS];
            slot->len = slot->shift = 0;
            atomic_store(&s->limits[kind], UINT32_MAX);
        }
    }
    if (period > last) atomic_store(&s->period, period);
    spinlock_give(&s->slots->lock);
}

static uint32_t slot_limit(const struct slot *slot)
{
    return UINT32_MAX >> slot->shift;
}

static void slot_halve(struct slot *slot)
{
    uint32_t kept = 0;
    slot->shift++;
    for (uint32_t at = 0, bytes; at < slot->len; at += bytes) {
        bytes = EVENT_HEADER_BYTES + (uint32_t)little_endian_load(slot->events + at + 5, 2);
        if (little_endian_load(slot->events + at, 4) > slot_limit(slot)) continue;
        memmove(slot->events + kept, slot->events + at, bytes);
        kept += bytes;
    }
    slot->len = kept;
}

void sample_add(struct sample *s, enum sample_kind kind, const struct sample_event *event)
{
    REQUIRE(event->key.len > 0 && event->key.len <= NAME_BYTES_MAX);
    const uint32_t bytes = EVENT_HEADER_BYTES + (uint32_t)event->key.len;
    spinlock_take(&s->slots->lock);
    struct slot *slot = &s->slots->of[kind][atomic_load(&s->period) % SAMPLE_SLOTS];
    while (event->ticket <= slot_limit(slot) && slot->len + bytes > SAMPLE_SLOT_BYTES && slot->shift < SHIFT_MAX) {
        slot_halve(slot);
        atomic_store(&s->limits[kind], slot_limit(slot));
    }
    if (event->ticket <= slot_limit(slot) && slot->len + bytes <= SAMPLE_SLOT_BYTES) {
        uint8_t *at = slot->events + slot->len;
        little_endian_store(at, event->ticket, 4);
        little_endian_store(at + 4, event->db, 1);
        little_endian_store(at + 5, event->key.len, 2);
        memcpy(at + EVENT_HEADER_BYTES, event->key.ptr, event->key.len);
        slot->len += bytes;
    }
    spinlock_give(&s->slots->lock);
}

uint64_t sample_copy_slot(struct sample *s, enum sample_kind kind, uint32_t slot, struct buffer *out)
{
    REQUIRE(slot < SAMPLE_SLOTS);
    const struct slot *from = &s->slots->of[kind][slot];
    if (!buffer_reserve(out, SAMPLE_SLOT_BYTES)) return 0; /* allocate outside the lock */
    spinlock_take(&s->slots->lock);
    buffer_bytes(out, bytes_of(from->events, from->len));
    const uint64_t weight = UINT64_C(1) << from->shift;
    spinlock_give(&s->slots->lock);
    return weight;
}

bool sample_next(struct reader *events, struct sample_event *ret_event)
{
    if (reader_left(events) == 0) return false;
    ret_event->ticket = reader_u32(events);
    ret_event->db = reader_u8(events);
    ret_event->key = reader_bytes(events, reader_u16(events));
    REQUIRE(!events->failed);
    return true;
}
