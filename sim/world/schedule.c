/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/schedule.h"

#include "base/err.h"

#include <stdlib.h>

static void list_append(struct schedule *q, struct schedule_list *list, uint32_t slot)
{
    q->slots[slot - 1].next = 0;
    if (list->last > 0)
        q->slots[list->last - 1].next = slot;
    else
        list->first = slot;
    list->last = slot;
}

static uint32_t list_take(const struct schedule *q, struct schedule_list *list)
{
    const uint32_t slot = list->first;
    list->first = q->slots[slot - 1].next;
    if (list->first == 0) list->last = 0;
    return slot;
}

/* The free list is LIFO, for cache locality. */
static void slot_free(struct schedule *q, uint32_t slot)
{
    q->slots[slot - 1].next = q->free;
    q->free = slot;
}

static void grow(struct schedule *q)
{
    const uint32_t cap = q->cap ? q->cap * 2 : 256;
    q->slots = realloc(q->slots, cap * sizeof *q->slots);
    REQUIRE(q->slots);
    while (q->cap < cap) slot_free(q, ++q->cap);
}

static struct schedule_list *list_for(struct schedule *q, uint64_t at_ms)
{
    const bool is_near = at_ms / SCHEDULE_SPAN_MS == q->now_ms / SCHEDULE_SPAN_MS;
    return is_near ? &q->lists[at_ms % SCHEDULE_SPAN_MS] : &q->later;
}

struct sim_task *schedule_add(struct schedule *q, uint64_t at_ms)
{
    REQUIRE(at_ms >= q->now_ms);
    if (q->free == 0) grow(q);
    const uint32_t slot = q->free;
    q->free = q->slots[slot - 1].next;
    q->slots[slot - 1].at_ms = at_ms;
    list_append(q, list_for(q, at_ms), slot);
    return &q->slots[slot - 1].sim_task;
}

/* Moves the new span's tasks out of the overflow list. This keeps FIFO order: they were added before any others. */
static void span_begin(struct schedule *q)
{
    struct schedule_list waiting = q->later;
    q->later = (struct schedule_list){ 0 };
    while (waiting.first > 0) {
        const uint32_t slot = list_take(q, &waiting);
        list_append(q, list_for(q, q->slots[slot - 1].at_ms), slot);
    }
}

bool schedule_take(struct schedule *q, uint64_t until_ms, struct sim_task *ret_task)
{
    while (q->lists[q->now_ms % SCHEDULE_SPAN_MS].first == 0) {
        if (q->now_ms >= until_ms) return false;
        if (++q->now_ms % SCHEDULE_SPAN_MS == 0) span_begin(q);
    }
    const uint32_t slot = list_take(q, &q->lists[q->now_ms % SCHEDULE_SPAN_MS]);
    *ret_task = q->slots[slot - 1].sim_task;
    slot_free(q, slot);
    return true;
}

void schedule_release(struct schedule *q)
{
    free(q->slots);
    *q = (struct schedule){ 0 };
}
