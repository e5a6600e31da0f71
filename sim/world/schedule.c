/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/schedule.h"

#include "base/err.h"

#include <stdlib.h>

static void row_add(struct schedule *q, struct schedule_row *row, uint32_t place)
{
    q->places[place - 1].next = 0;
    if (row->last > 0)
        q->places[row->last - 1].next = place;
    else
        row->first = place;
    row->last = place;
}

static uint32_t row_take(const struct schedule *q, struct schedule_row *row)
{
    const uint32_t place = row->first;
    row->first = q->places[place - 1].next;
    if (row->first == 0) row->last = 0;
    return place;
}

/* The last one that was given back is taken first: it is in the cache. */
static void place_give(struct schedule *q, uint32_t place)
{
    q->places[place - 1].next = q->free;
    q->free = place;
}

static void grow(struct schedule *q)
{
    const uint32_t cap = q->cap ? q->cap * 2 : 256;
    q->places = realloc(q->places, cap * sizeof *q->places);
    REQUIRE(q->places);
    while (q->cap < cap) place_give(q, ++q->cap);
}

static struct schedule_row *row_of(struct schedule *q, uint64_t at_ms)
{
    const bool is_near = at_ms / SCHEDULE_SPAN_MS == q->now_ms / SCHEDULE_SPAN_MS;
    return is_near ? &q->rows[at_ms % SCHEDULE_SPAN_MS] : &q->later;
}

struct happening *schedule_add(struct schedule *q, uint64_t at_ms)
{
    REQUIRE(at_ms >= q->now_ms);
    if (q->free == 0) grow(q);
    const uint32_t place = q->free;
    q->free = q->places[place - 1].next;
    q->places[place - 1].at_ms = at_ms;
    row_add(q, row_of(q, at_ms), place);
    return &q->places[place - 1].happening;
}

/* What waited for this span was asked for before all that will be. */
static void span_begin(struct schedule *q)
{
    struct schedule_row waiting = q->later;
    q->later = (struct schedule_row){ 0 };
    while (waiting.first > 0) {
        const uint32_t place = row_take(q, &waiting);
        row_add(q, row_of(q, q->places[place - 1].at_ms), place);
    }
}

bool schedule_take(struct schedule *q, uint64_t until_ms, struct happening *ret_happening)
{
    while (q->rows[q->now_ms % SCHEDULE_SPAN_MS].first == 0) {
        if (q->now_ms >= until_ms) return false;
        if (++q->now_ms % SCHEDULE_SPAN_MS == 0) span_begin(q);
    }
    const uint32_t place = row_take(q, &q->rows[q->now_ms % SCHEDULE_SPAN_MS]);
    *ret_happening = q->places[place - 1].happening;
    place_give(q, place);
    return true;
}

void schedule_release(struct schedule *q)
{
    free(q->places);
    *q = (struct schedule){ 0 };
}
