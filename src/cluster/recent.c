/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/recent.h"

#include "base/alloc.h"
#include "base/force.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/replica.h"

#define CAP_MIN 64u
#define SPARE_TIMES_MAX 8u /* it shrinks only when less than an eighth full, or the next burst would grow it again */
#define PLACES_AHEAD 32u
#define SUPERSEDE_BACK_MAX (1u << 16) /* places further back have been sent, and are no longer in the cache */

void recent_init(struct recent *r, uint32_t cap_max, uint64_t floor)
{
    REQUIRE(cap_max >= CAP_MIN && (cap_max & (cap_max - 1)) == 0);
    *r = (struct recent){ .cap_max = cap_max, .floor = floor, .top = floor };
}

void recent_release(struct recent *r)
{
    mem_free(r->places);
    r->places = NULL;
    r->count = r->cap = 0;
}

void recent_limit(struct recent *r, uint32_t places)
{
    r->cap_max = CAP_MIN;
    while (r->cap_max <= places / 2) r->cap_max *= 2;
}

void recent_forget(struct recent *r, uint64_t floor)
{
    recent_release(r);
    recent_init(r, r->cap_max, floor);
}

static struct recent_place *place_at(const struct recent *r, uint32_t index)
{
    return &r->places[(r->first + index) & (r->cap - 1)];
}

static void forget_oldest(struct recent *r, uint32_t count)
{
    r->floor = place_at(r, count - 1)->seq;
    r->first = (r->first + count) & (r->cap - 1);
    r->count -= count;
}

static enum err resize(struct recent *r, uint32_t cap)
{
    struct recent_place *places = mem_alloc(cap * sizeof *places);
    if (!places) return ERR_NOMEM;
    for (uint32_t i = 0; i < r->count; i++) places[i] = *place_at(r, i);
    mem_free(r->places);
    r->places = places;
    r->first = 0;
    r->cap = cap;
    return ERR_OK;
}

void recent_add(struct recent *r, uint64_t seq, cell_ref cell)
{
    REQUIRE(seq > r->top);
    while (r->count > 0 && FORCE(RECENT_FORGET)) forget_oldest(r, 1);
    if (r->count == r->cap && (r->cap >= r->cap_max || resize(r, r->cap ? r->cap * 2 : CAP_MIN) != ERR_OK)) {
        if (r->cap == 0) {
            r->floor = r->top = seq;
            return;
        }
        forget_oldest(r, 1);
    }
    r->count++;
    *place_at(r, r->count - 1) = (struct recent_place){ seq, cell };
    __builtin_prefetch(place_at(r, r->count + PLACES_AHEAD), 1); /* the ring is larger than the cache */
    r->top = seq;
}

void recent_raise(struct recent *r, uint64_t top)
{
    if (top > r->top) r->top = top;
}

void recent_supersede(struct recent *r, uint64_t seq)
{
    const uint64_t back = r->top - seq;
    if (seq == 0 || seq > r->top || back >= r->count || back >= SUPERSEDE_BACK_MAX) return;
    struct recent_place *place = place_at(r, r->count - 1 - (uint32_t)back);
    if (place->seq == seq) place->cell = CELL_REF_NONE;
}

/* Index of the first place with a seq above from. */
static uint32_t first_above(const struct recent *r, uint64_t from)
{
    uint32_t low = 0, high = r->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (place_at(r, middle)->seq > from)
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

void recent_trim(struct recent *r, uint64_t seq, uint32_t kept)
{
    if (r->count <= kept) return;
    const uint32_t unwanted = first_above(r, seq), older = r->count - kept;
    if (unwanted > 0) forget_oldest(r, unwanted < older ? unwanted : older);
    uint32_t cap = r->cap;
    if (cap / SPARE_TIMES_MAX <= r->count) return;
    while (cap > CAP_MIN && cap / 4 >= r->count) cap /= 2;
    if (resize(r, cap) != ERR_OK) mem_tolerate_failure(); /* they are as good where they are */
}

uint32_t recent_count_live(const struct recent *r, uint64_t from, uint64_t to)
{
    uint32_t live = 0;
    for (uint32_t i = first_above(r, from); i < r->count && place_at(r, i)->seq <= to; i++)
        live += place_at(r, i)->cell != CELL_REF_NONE;
    return live;
}

/* Side by side, since each waits for memory. */
static void places_prefetch(const struct recent *r, const struct keyspace *k, uint32_t first)
{
    const uint32_t end = r->count - first < PLACES_AHEAD ? r->count : first + PLACES_AHEAD;
    cell_ref cells[PLACES_AHEAD];
    uint32_t count = 0;
    for (uint32_t i = first; i < end; i++) {
        if (place_at(r, i)->cell != CELL_REF_NONE) cells[count++] = place_at(r, i)->cell;
    }
    keyspace_prefetch_cells(k, cells, count);
}

enum err recent_write_delta(const struct recent *r, const struct recent_request *request, struct buffer *out,
                            uint64_t *ret_to)
{
    REQUIRE(request->from >= r->floor && request->from < r->top);
    const struct incarnation_history *history = replicas_history(request->replicas, request->replica);
    struct block_header head = { .kind = BLOCK_DELTA,
                                 .replica = *replicas_id(request->replicas, request->replica),
                                 .incarnation_id = incarnations_writer_at(history, request->from + 1),
                                 .prev_incarnation_id = incarnations_writer_at(history, request->from),
                                 .finalized = history->finalized,
                                 .voted = history->voted,
                                 .from = request->from };
    struct block_writer writer;
    size_t start = out->len;
    block_begin(&writer, out, &head);
    uint64_t boot_end = incarnations_end_after(history, request->from);
    uint64_t to = boot_end < r->top ? boot_end : r->top;
    const uint32_t first = first_above(r, request->from);
    for (uint32_t i = first; i < r->count; i++) {
        const struct recent_place *place = place_at(r, i);
        if ((i - first) % PLACES_AHEAD == 0) places_prefetch(r, request->keyspace, i);
        if (place->seq > to) break;
        if (place->cell == CELL_REF_NONE) continue;
        keyspace_put_entry(request->keyspace, place->cell, request->replica, place->seq, &writer);
        if (out->len - start >= request->bytes_goal && i + 1 < r->count) {
            to = place->seq;
            break;
        }
    }
    block_end(&writer, to);
    enum err err = buffer_end(out);
    if (err == ERR_OK) *ret_to = to;
    return err;
}
