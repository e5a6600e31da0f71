/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/trailers.h"

void trailer_link(struct receipts *r, struct trailer_list *list, uint32_t ref)
{
    receipt_at(r, ref)->neighbours.older = list->newest;
    receipt_at(r, ref)->neighbours.newer = 0;
    *(list->newest > 0 ? &receipt_at(r, list->newest)->neighbours.newer : &list->oldest) = ref;
    list->newest = ref;
    list->count++;
    r->trailers++;
}

void trailer_unlink(struct receipts *r, struct trailer_list *list, uint32_t ref)
{
    const uint32_t older = receipt_at(r, ref)->neighbours.older, newer = receipt_at(r, ref)->neighbours.newer;
    *(older > 0 ? &receipt_at(r, older)->neighbours.newer : &list->oldest) = newer;
    *(newer > 0 ? &receipt_at(r, newer)->neighbours.older : &list->newest) = older;
    list->count--;
    r->trailers--;
}

void pending_events_visit(const struct receipts *r, uint32_t scope, void (*visit)(void *context, uint32_t ref),
                          void *context)
{
    const uint32_t *handles = (const void *)r->pending_slots.chunks.ptr;
    uint32_t left = scope > 0 ? atomic_load_explicit(&r->pending, memory_order_relaxed) : 0;
    for (uint32_t slot = 0; left > 0; slot++) {
        REQUIRE(slot / CHUNK_RECEIPTS < log_chunk_count(&r->pending_slots));
        const uint32_t ref = handles[slot / CHUNK_RECEIPTS] * CHUNK_RECEIPTS + slot % CHUNK_RECEIPTS;
        const struct receipt *x = receipt_at(r, ref);
        if (x->counter == 0) continue;
        left--;
        const struct receipt_counter *c = handle_item(&r->counters, x->counter);
        if (x->event_ms > 0 && c->scope == scope) visit(context, ref);
    }
}

struct trailer_list *trailers_find_unvisited(const struct receipts *r, uint32_t chain, uint32_t pass)
{
    for (uint32_t counter = r->by_name.buckets[chain]; counter > 0;) {
        const struct receipt_counter *c = handle_item(&r->counters, counter);
        struct meter_receipts *m = c->is_meter ? meter_receipts_of(r, counter) : NULL;
        if (m && m->trailers.count > 0 && m->trailers.pass != pass) return &m->trailers;
        counter = c->link.next;
    }
    return NULL;
}
