/* SPDX-License-Identifier: Apache-2.0 */
/* sample: a bounded sample of the keys that this node's clients have used in the last minute. Any thread.
 *
 * Each event draws a 32-bit ticket, and is kept if that is at most the limit. Time is divided into slots of a fixed
 * size in bytes. A slot starts by keeping every event; whenever it is full, it halves its limit and drops the events
 * above it. So light traffic is counted exactly, and heavy traffic costs one comparison per event.
 *
 * A connection's tickets step by the golden ratio, which spreads them more evenly than random numbers would.
 *
 *  (1) A slot holds exactly the events of its period whose ticket is at most UINT32_MAX >> shift. Each represents
 *      2^shift events.
 *  (2) Requests and rejections are sampled separately, so that heavy traffic does not hide rare rejections. */
#ifndef QUIPU_COMMAND_SAMPLE_H
#define QUIPU_COMMAND_SAMPLE_H

#include "base/bytes.h"

#include <stdatomic.h>

#define SAMPLE_SLOT_MS 5000u
#define SAMPLE_SLOTS 12u
#define SAMPLE_SLOT_BYTES (32u << 10)
#define SAMPLE_TICKET_STEP 0x9e3779b9u

enum sample_kind { SAMPLE_REQUESTS, SAMPLE_REJECTIONS, SAMPLE_KINDS };

struct sample_slots;
struct sample {
    atomic_uint limits[SAMPLE_KINDS]; /* of the current slot */
    atomic_uint_fast64_t period;      /* the time of the current slot, in units of SAMPLE_SLOT_MS */
    struct sample_slots *slots;
};

MUST_USE enum err sample_init(struct sample *s);
void sample_release(struct sample *s);

void sample_advance(struct sample *s, uint64_t period);
/* Call before adding or reading, with a monotonic time. */
static inline void sample_set_time(struct sample *s, uint64_t now_ms)
{
    if (now_ms >= (atomic_load_explicit(&s->period, memory_order_relaxed) + 1) * SAMPLE_SLOT_MS)
        sample_advance(s, now_ms / SAMPLE_SLOT_MS);
}

/* No ticket above this is kept. s may be NULL. */
static inline uint32_t sample_limit(const struct sample *s, enum sample_kind kind)
{
    return s ? atomic_load_explicit(&s->limits[kind], memory_order_relaxed) : 0;
}

struct sample_event {
    uint32_t ticket, db;
    struct bytes key; /* a valid name */
};
void sample_add(struct sample *s, enum sample_kind kind, const struct sample_event *event);

/* Appends the events of a slot to `out`, for sample_next. Returns how many events each of them represents. */
uint64_t sample_copy_slot(struct sample *s, enum sample_kind kind, uint32_t slot, struct buffer *out);
/* False at the end. */
bool sample_next(struct reader *events, struct sample_event *ret_event);

#endif
