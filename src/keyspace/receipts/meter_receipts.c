/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/meter_receipts.h"

/* The first item of a witness was added right after the second. */
static bool will_be_listed(const struct receipts *r, uint32_t ref)
{
    const struct receipt *x = receipt_at(r, ref);
    if (x->has_event) return true;
    if (x->is_correction || x->log_kind == LOG_STEPS || receipt_record(r, ref)) return false;
    const struct receipt_data before =
        x->next_pending > 0 ? receipt_read(r, x->next_pending) : (struct receipt_data){ 0 };
    return !witness_is_second_item(&before);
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
        if (c->scope == scope && will_be_listed(r, ref)) visit(context, ref);
    }
}

struct event_list *event_list_find_unvisited(const struct receipts *r, uint32_t chain, uint32_t pass)
{
    for (uint32_t counter = r->by_name.buckets[chain]; counter > 0;) {
        const struct receipt_counter *c = handle_item(&r->counters, counter);
        struct meter_receipts *m = c->is_meter ? meter_receipts_of(r, counter) : NULL;
        if (m && m->events.count > 0 && m->events.pass != pass) return &m->events;
        counter = c->link.next;
    }
    return NULL;
}

bool witness_read(const struct receipts *r, uint32_t ref, struct witness *ret_witness)
{
    const struct receipt_log *log = receipt_chunk_of(r, ref)->log;
    const uint32_t next = log ? log_find(r, log, receipt_position(r, ref) + 1) : 0;
    if (next == 0) return false;
    const struct witness_items items = { .first = receipt_read(r, ref), .second = receipt_read(r, next) };
    struct bucket leaf;
    if (!witness_is_second_item(&items.second) || !meter_bucket_of_name(receipt_name(r, ref), &leaf)) return false;
    *ret_witness = witness_decode(&items, floor_round_down(RESOLUTION_DAY, bucket_start_ms(leaf)));
    return true;
}

/* A commit seals a counter's pending receipts from the newest to the oldest, so the second item is added first. */
enum err witness_add_pending(struct receipts *r, struct counter_name name, const struct witness *witness,
                             uint32_t ret_refs[2])
{
    const struct request_id incarnation = { .low = r->own_incarnation_id };
    const uint64_t random = request_id_derive(incarnation, ++r->witnesses_written).low;
    const struct witness_items items = witness_encode(witness, random);
    enum err err = receipts_add_pending(r, name, &items.second, &ret_refs[1]);
    if (err != ERR_OK) return err;
    err = receipts_add_pending(r, name, &items.first, &ret_refs[0]);
    if (err != ERR_OK) receipts_cancel_pending(r, ret_refs[1]);
    return err;
}
