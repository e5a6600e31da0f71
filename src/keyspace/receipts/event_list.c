/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/event_list.h"

#include "base/alloc.h"
#include "keyspace/receipts/counters.h"

struct event_links *event_list_links(const struct receipts *r, uint32_t ref)
{
    REQUIRE(receipt_is_listed(r, ref));
    struct receipt *x = receipt_at(r, ref);
    return receipt_is_trailer(x) ? &x->neighbours : &receipt_chunk_of(r, ref)->untimed->items[ref % CHUNK_RECEIPTS];
}

static struct event_list *list_of(const struct receipts *r, uint32_t ref)
{
    return &meter_receipts_of(r, receipt_at(r, ref)->counter)->events;
}

static void append(struct receipts *r, uint32_t ref)
{
    struct event_list *list = list_of(r, ref);
    *event_list_links(r, ref) = (struct event_links){ .older = list->newest };
    *(list->newest > 0 ? &event_list_links(r, list->newest)->newer : &list->oldest) = ref;
    list->newest = ref;
    list->count++;
}

void event_list_add_trailer(struct receipts *r, uint32_t ref)
{
    append(r, ref);
    r->trailers++;
}

static bool chunk_reserve_links(struct receipts *r, struct receipt_chunk *chunk)
{
    if (chunk->untimed) return true;
    chunk->untimed = mem_alloc(sizeof *chunk->untimed);
    if (!chunk->untimed) return false;
    memset(chunk->untimed, 0, offsetof(struct untimed_links, items));
    r->untimed_bytes += sizeof *chunk->untimed;
    return true;
}

void event_list_add_untimed(struct receipts *r, uint32_t ref)
{
    struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    const struct receipt *x = receipt_at(r, ref);
    const uint32_t index = ref % CHUNK_RECEIPTS;
    const bool is_step = chunk->log->kind == LOG_STEPS || (chunk->records && chunk->records[index].spent > 0);
    if (x->is_correction || is_step || counter_at(r, x->counter)->scope == x->counter) return;
    if (!meter_receipts_reserve(r, x->counter) || !chunk_reserve_links(r, chunk)) {
        mem_tolerate_failure();
        return;
    }
    chunk->untimed->is_listed[index / 8] |= (uint8_t)(1u << index % 8);
    chunk->untimed->count++;
    append(r, ref);
}

void event_list_remove(struct receipts *r, uint32_t ref)
{
    if (!receipt_is_listed(r, ref)) return;
    struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    struct event_list *list = list_of(r, ref);
    const struct event_links links = *event_list_links(r, ref);
    *(links.older > 0 ? &event_list_links(r, links.older)->newer : &list->oldest) = links.newer;
    *(links.newer > 0 ? &event_list_links(r, links.newer)->older : &list->newest) = links.older;
    list->count--;
    if (receipt_is_trailer(receipt_at(r, ref))) {
        r->trailers--;
        return;
    }
    chunk->untimed->is_listed[ref % CHUNK_RECEIPTS / 8] &= (uint8_t) ~(1u << ref % 8);
    if (--chunk->untimed->count > 0) return;
    r->untimed_bytes -= sizeof *chunk->untimed;
    mem_free(chunk->untimed);
    chunk->untimed = NULL;
}
