/* SPDX-License-Identifier: Apache-2.0 */
/* event_list: the log items from which a meter gets its ids, in the order of their arrival. These functions need the
 * store's lock.
 *
 *  (1) An event with a time is listed by its trailer (trailers.h). An *untimed* event has none, and is listed by its
 *      receipt. Budget steps and witnesses are not listed.
 *  (2) A peer's receipt looks untimed until the next item of its log has arrived. Its increment arrives after both.
 *  (3) A receipt has no room for links, so its chunk allocates them. No id is refused because of their memory. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_EVENT_LIST_H
#define QUIPU_KEYSPACE_RECEIPTS_EVENT_LIST_H

#include "base/clock_margins.h"
#include "keyspace/meter/bucket.h"
#include "keyspace/receipts/layout.h"

/* For how long an untimed event is recognized. */
#define UNTIMED_ID_MS (DAY_MS + CLOCK_ERROR_MS_MAX)

static inline bool receipt_is_untimed(const struct receipts *r, uint32_t ref)
{
    const struct untimed_links *links = receipt_chunk_of(r, ref)->untimed;
    return links && links->is_listed[ref % CHUNK_RECEIPTS / 8] >> ref % 8 & 1;
}

static inline bool receipt_is_listed(const struct receipts *r, uint32_t ref)
{
    return receipt_is_trailer(receipt_at(r, ref)) || receipt_is_untimed(r, ref);
}

/* For how long after its date a sealed receipt makes a request a duplicate, whatever the request's time. */
static inline uint64_t receipt_lifetime_ms(const struct receipts *r, uint32_t ref)
{
    return !r->forgets_untimed && receipt_is_untimed(r, ref) ? UNTIMED_ID_MS : r->window_ms;
}

/* Of a listed item. */
struct event_links *event_list_links(const struct receipts *r, uint32_t ref);

/* The trailer's meter has its meter_receipts. */
void event_list_add_trailer(struct receipts *r, uint32_t ref);
/* For an item of a log. Does nothing unless it is the receipt of a client's event, and there is memory for it. */
void event_list_add_untimed(struct receipts *r, uint32_t ref);
/* Does nothing unless the item is listed. */
void event_list_remove(struct receipts *r, uint32_t ref);

#endif
