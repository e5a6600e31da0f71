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

void backlog_init(struct backlog *b, uint32_t cap_max, uint64_t floor)
{
    REQUIRE(cap_max >= CAP_MIN && (cap_max & (cap_max - 1)) == 0);
    *b = (struct backlog){ .cap_max = cap_max, .floor = floor, .top = floor };
}

void backlog_release(struct backlog *b)
{
    mem_free(b->positions);
    b->positions = NULL;
    b->count = b->cap = 0;
}

void backlog_limit(struct backlog *b, uint32_t positions)
{
    b->cap_max = CAP_MIN;
    while (b->cap_max <= positions / 2) b->cap_max *= 2;
}

void backlog_clear(struct backlog *b, uint64_t floor)
{
    backlog_release(b);
    backlog_init(b, b->cap_max, floor);
}

static struct backlog_position *position_at(const struct backlog *b, uint32_t index)
{
    return &b->positions[(b->first + index) & (b->cap - 1)];
}

static void drop_oldest(struct backlog *b, uint32_t count)
{
    b->floor = position_at(b, count - 1)->seq;
    b->first = (b->first + count) & (b->cap - 1);
    b->count -= count;
}

static enum err resize(struct backlog *b, uint32_t cap)
{
    struct backlog_position *positions = mem_alloc(cap * sizeof *positions);
    if (!positions) return ERR_NOMEM;
    for (uint32_t i = 0; i < b->count; i++) positions[i] = *position_at(b, i);
    mem_free(b->positions);
    b->positions = positions;
    b->first = 0;
    b->cap = cap;
    return ERR_OK;
}

void backlog_add(struct backlog *b, uint64_t seq, cell_ref cell)
{
    REQUIRE(seq > b->top);
    while (b->count > 0 && FORCE(BACKLOG_DROPPED)) drop_oldest(b, 1);
    if (b->count == b->cap && (b->cap >= b->cap_max || resize(b, b->cap ? b->cap * 2 : CAP_MIN) != ERR_OK)) {
        if (b->cap < b->cap_max) mem_tolerate_failure(); /* rule (2) */
        if (b->cap == 0) {
            b->floor = b->top = seq;
            return;
        }
        drop_oldest(b, 1);
    }
    b->count++;
    *position_at(b, b->count - 1) = (struct backlog_position){ seq, cell };
    __builtin_prefetch(position_at(b, b->count + PREFETCH_POSITIONS), 1); /* the ring is larger than the cache */
    b->top = seq;
}

void backlog_raise(struct backlog *b, uint64_t top)
{
    if (top > b->top) b->top = top;
}

void backlog_supersede(struct backlog *b, uint64_t seq)
{
    const uint64_t back = b->top - seq;
    if (seq == 0 || seq > b->top || back >= b->count || back >= SUPERSEDE_BACK_MAX) return;
    struct backlog_position *position = position_at(b, b->count - 1 - (uint32_t)back);
    if (position->seq == seq) position->cell = CELL_REF_NONE;
}

/* The index of the first position with a seq above `from`. */
static uint32_t first_above(const struct backlog *b, uint64_t from)
{
    uint32_t low = 0, high = b->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (position_at(b, middle)->seq > from)
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

void backlog_trim(struct backlog *b, uint64_t seq, uint32_t kept)
{
    if (b->count <= kept) return;
    const uint32_t unwanted = first_above(b, seq), excess = b->count - kept;
    if (unwanted > 0) drop_oldest(b, unwanted < excess ? unwanted : excess);
    uint32_t cap = b->cap;
    if (cap / SPARE_TIMES_MAX <= b->count) return;
    while (cap > CAP_MIN && cap / 4 >= b->count) cap /= 2;
    if (resize(b, cap) != ERR_OK) mem_tolerate_failure(); /* the larger ring still works */
}

uint32_t backlog_count_live(const struct backlog *b, uint64_t from, uint64_t to)
{
    uint32_t live = 0;
    for (uint32_t i = first_above(b, from); i < b->count && position_at(b, i)->seq <= to; i++)
        live += position_at(b, i)->cell != CELL_REF_NONE;
    return live;
}

/* Overlaps the cache misses of the next positions. */
static void positions_prefetch(const struct backlog *b, const struct keyspace *k, uint32_t first)
{
    const uint32_t end = b->count - first < PREFETCH_POSITIONS ? b->count : first + PREFETCH_POSITIONS;
    cell_ref cells[PREFETCH_POSITIONS];
    uint32_t count = 0;
    for (uint32_t i = first; i < end; i++) {
        if (position_at(b, i)->cell != CELL_REF_NONE) cells[count++] = position_at(b, i)->cell;
    }
    keyspace_prefetch_cells(k, cells, count);
}

struct block_header delta_header(const struct replicas *replicas, uint32_t replica, uint64_t from)
{
    const struct incarnation_history *history = replicas_history(replicas, replica);
    return (struct block_header){ .kind = BLOCK_DELTA,
                                  .replica = *replicas_id(replicas, replica),
                                  .incarnation_id = incarnations_writer_at(history, from + 1),
                                  .prev_incarnation_id = incarnations_writer_at(history, from),
                                  .finalized = history->finalized,
                                  .voted = history->voted,
                                  .from = from };
}

enum err backlog_write_delta(const struct backlog *b, const struct backlog_request *request, struct buffer *out,
                             uint64_t *ret_to)
{
    REQUIRE(request->from >= b->floor && request->from < b->top);
    const struct incarnation_history *history = replicas_history(request->replicas, request->replica);
    struct block_header header = delta_header(request->replicas, request->replica, request->from);
    struct block_writer writer;
    size_t start = out->len;
    block_begin(&writer, out, &header);
    uint64_t incarnation_end = incarnations_end_after(history, request->from);
    uint64_t to = incarnation_end < b->top ? incarnation_end : b->top;
    const uint32_t first = first_above(b, request->from);
    for (uint32_t i = first; i < b->count; i++) {
        const struct backlog_position *position = position_at(b, i);
        if ((i - first) % PREFETCH_POSITIONS == 0) positions_prefetch(b, request->keyspace, i);
        if (position->seq > to) break;
        if (position->cell == CELL_REF_NONE) continue;
        keyspace_put_entry(request->keyspace, position->cell, request->replica, position->seq, &writer);
        if (out->len - start >= request->bytes_goal && i + 1 < b->count) {
            to = position->seq;
            break;
        }
    }
    block_end(&writer, to);
    enum err err = buffer_end(out);
    if (err == ERR_OK) *ret_to = to;
    return err;
}
