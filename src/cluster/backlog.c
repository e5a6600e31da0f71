/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/backlog.h"

#include "base/alloc.h"
#include "base/force.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/replica.h"

#define CAP_MIN 64u
#define SPARE_TIMES_MAX 8u /* it shrinks only when less than an eighth full, or the next burst would grow it again */
#define PREFETCH_POSITIONS 32u
#define SUPERSEDE_BACK_MAX (1u << 16) /* older positions have been sent, and have left the CPU cache */

void backlog_init(struct backlog *r, uint32_t cap_max, uint64_t floor)
{
    REQUIRE(cap_max >= CAP_MIN && (cap_max & (cap_max - 1)) == 0);
    *r = (struct backlog){ .cap_max = cap_max, .floor = floor, .top = floor };
}

void backlog_release(struct backlog *r)
{
    mem_free(r->positions);
    r->positions = NULL;
    r->count = r->cap = 0;
}

void backlog_limit(struct backlog *r, uint32_t positions)
{
    r->cap_max = CAP_MIN;
    while (r->cap_max <= positions / 2) r->cap_max *= 2;
}

void backlog_clear(struct backlog *r, uint64_t floor)
{
    backlog_release(r);
    backlog_init(r, r->cap_max, floor);
}

static struct backlog_position *position_at(const struct backlog *r, uint32_t index)
{
    return &r->positions[(r->first + index) & (r->cap - 1)];
}

static void drop_oldest(struct backlog *r, uint32_t count)
{
    r->floor = position_at(r, count - 1)->seq;
    r->first = (r->first + count) & (r->cap - 1);
    r->count -= count;
}

static enum err resize(struct backlog *r, uint32_t cap)
{
    struct backlog_position *positions = mem_alloc(cap * sizeof *positions);
    if (!positions) return ERR_NOMEM;
    for (uint32_t i = 0; i < r->count; i++) positions[i] = *position_at(r, i);
    mem_free(r->positions);
    r->positions = positions;
    r->first = 0;
    r->cap = cap;
    return ERR_OK;
}

void backlog_add(struct backlog *r, uint64_t seq, cell_ref cell)
{
    REQUIRE(seq > r->top);
    while (r->count > 0 && FORCE(BACKLOG_DROPPED)) drop_oldest(r, 1);
    if (r->count == r->cap && (r->cap >= r->cap_max || resize(r, r->cap ? r->cap * 2 : CAP_MIN) != ERR_OK)) {
        if (r->cap == 0) {
            r->floor = r->top = seq;
            return;
        }
        drop_oldest(r, 1);
    }
    r->count++;
    *position_at(r, r->count - 1) = (struct backlog_position){ seq, cell };
    __builtin_prefetch(position_at(r, r->count + PREFETCH_POSITIONS), 1); /* the ring is larger than the cache */
    r->top = seq;
}

void backlog_raise(struct backlog *r, uint64_t top)
{
    if (top > r->top) r->top = top;
}

void backlog_supersede(struct backlog *r, uint64_t seq)
{
    const uint64_t back = r->top - seq;
    if (seq == 0 || seq > r->top || back >= r->count || back >= SUPERSEDE_BACK_MAX) return;
    struct backlog_position *position = position_at(r, r->count - 1 - (uint32_t)back);
    if (position->seq == seq) position->cell = CELL_REF_NONE;
}

/* The index of the first position with a seq above `from`. */
static uint32_t first_above(const struct backlog *r, uint64_t from)
{
    uint32_t low = 0, high = r->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (position_at(r, middle)->seq > from)
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

void backlog_trim(struct backlog *r, uint64_t seq, uint32_t kept)
{
    if (r->count <= kept) return;
    const uint32_t unwanted = first_above(r, seq), excess = r->count - kept;
    if (unwanted > 0) drop_oldest(r, unwanted < excess ? unwanted : excess);
    uint32_t cap = r->cap;
    if (cap / SPARE_TIMES_MAX <= r->count) return;
    while (cap > CAP_MIN && cap / 4 >= r->count) cap /= 2;
    if (resize(r, cap) != ERR_OK) mem_tolerate_failure(); /* the larger ring still works */
}

uint32_t backlog_count_live(const struct backlog *r, uint64_t from, uint64_t to)
{
    uint32_t live = 0;
    for (uint32_t i = first_above(r, from); i < r->count && position_at(r, i)->seq <= to; i++)
        live += position_at(r, i)->cell != CELL_REF_NONE;
    return live;
}

/* Overlaps the cache misses of the next positions. */
static void positions_prefetch(const struct backlog *r, const struct keyspace *k, uint32_t first)
{
    const uint32_t end = r->count - first < PREFETCH_POSITIONS ? r->count : first + PREFETCH_POSITIONS;
    cell_ref cells[PREFETCH_POSITIONS];
    uint32_t count = 0;
    for (uint32_t i = first; i < end; i++) {
        if (position_at(r, i)->cell != CELL_REF_NONE) cells[count++] = position_at(r, i)->cell;
    }
    keyspace_prefetch_cells(k, cells, count);
}

enum err backlog_write_delta(const struct backlog *r, const struct backlog_request *request, struct buffer *out,
                             uint64_t *ret_to)
{
    REQUIRE(request->from >= r->floor && request->from < r->top);
    const struct incarnation_history *history = replicas_history(request->replicas, request->replica);
    struct block_header header = { .kind = BLOCK_DELTA,
                                   .replica = *replicas_id(request->replicas, request->replica),
                                   .incarnation_id = incarnations_writer_at(history, request->from + 1),
                                   .prev_incarnation_id = incarnations_writer_at(history, request->from),
                                   .finalized = history->finalized,
                                   .voted = history->voted,
                                   .from = request->from };
    struct block_writer writer;
    size_t start = out->len;
    block_begin(&writer, out, &header);
    uint64_t incarnation_end = incarnations_end_after(history, request->from);
    uint64_t to = incarnation_end < r->top ? incarnation_end : r->top;
    const uint32_t first = first_above(r, request->from);
    for (uint32_t i = first; i < r->count; i++) {
        const struct backlog_position *position = position_at(r, i);
        if ((i - first) % PREFETCH_POSITIONS == 0) positions_prefetch(r, request->keyspace, i);
        if (position->seq > to) break;
        if (position->cell == CELL_REF_NONE) continue;
        keyspace_put_entry(request->keyspace, position->cell, request->replica, position->seq, &writer);
        if (out->len - start >= request->bytes_goal && i + 1 < r->count) {
            to = position->seq;
            break;
        }
    }
    block_end(&writer, to);
    enum err err = buffer_end(out);
    if (err == ERR_OK) *ret_to = to;
    return err;
}
