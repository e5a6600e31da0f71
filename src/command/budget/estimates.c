/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/estimates.h"

/* Of the request's hash. It has the words "DIGEST BUCKET COST" for each limit. */
#define ESTIMATES_FIELD "limits"

/* Of the name and the window. */
static int64_t digest_of(const struct limit_item *item)
{
    return (int64_t)(request_id_derive(request_id_of(item->key.name), (uint64_t)item->request.window_ms).low >> 16);
}

void estimates_store(struct budget_run *r)
{
    const struct limit_batch *batch = &r->call->batch;
    struct buffer *text = run_text(r);
    for (const struct limit_item *item = batch->items; item < batch->items + batch->count; item++) {
        if (item->request.cost == 0) continue;
        word_add_integer(text, digest_of(item));
        word_add_integer(text, item->bucket_ms);
        word_add_integer(text, item->request.cost);
    }
    if (!run_note(r, buffer_end(text)) || text->len == 0) return;
    struct key_room key;
    run_write_field(r, run_request_key(r, &key), bytes_of_text(ESTIMATES_FIELD), 0);
}

static void bound_refund(struct limit_item *item, struct bytes estimates)
{
    int64_t digest, bucket_ms, cost;
    while (word_take_integer(&estimates, &digest) && word_take_integer(&estimates, &bucket_ms) &&
           word_take_integer(&estimates, &cost)) {
        if (digest != digest_of(item) || bucket_ms <= 0 || cost <= 0) continue;
        item->bucket_ms = bucket_ms;
        if (item->request.cost < -cost) item->request.cost = -cost;
        return;
    }
    item->request.cost = 0;
}

void estimates_bound_refunds(struct budget_run *r)
{
    struct limit_batch *batch = &r->call->batch;
    if (batch->count == 0 || user_may(r->context->user, RIGHT_WRITE)) return;
    struct field estimates = FIELD(ESTIMATES_FIELD);
    struct buffer room = { 0 };
    struct key_room key;
    /* Below `strict`, several nodes could each give the estimate back. */
    if (r->call->level == CONSISTENCY_STRICT) (void)run_read_fields(r, run_request_key(r, &key), &estimates, 1, &room);
    for (struct limit_item *item = batch->items; item < batch->items + batch->count; item++) {
        if (item->request.cost < 0) bound_refund(item, estimates.text);
    }
    buffer_release(&room);
}
