/* SPDX-License-Identifier: Apache-2.0 */
/* dormant: applies rule (2) of removals.h to receipts. These functions need the store's lock. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_DORMANT_H
#define QUIPU_KEYSPACE_RECEIPTS_DORMANT_H

#include "keyspace/receipts/event_list.h"
#include "keyspace/receipts/receipts.h"

/* Whether the receipt has lapsed for a request that this writer takes at this time. */
static inline bool receipt_has_lapsed_for(const struct receipts *r, uint32_t ref, const struct id128 *writer,
                                          uint64_t time_ms)
{
    if (r->removals.dormant_ms == 0 || !receipt_chunk_of(r, ref)->log) return false;
    const uint64_t date_ms = receipt_read(r, ref).time_ms;
    return date_ms <= r->removals.dormant_ms && date_ms + receipt_lifetime_ms(r, ref) <= time_ms &&
           !removals_cover_writer(&r->removals, writer, date_ms);
}

static inline bool receipt_has_lapsed(const struct receipts *r, uint32_t ref, uint64_t now_ms)
{
    return receipt_has_lapsed_for(r, ref, &r->own_writer, now_ms);
}

/* Whether one of two sealed receipts with the same id had lapsed when the other was written. */
static inline bool receipts_are_separate_uses(const struct receipts *r, uint32_t a, uint32_t b)
{
    return receipt_has_lapsed_for(r, a, &receipt_chunk_of(r, b)->log->writer, receipt_read(r, b).time_ms) ||
           receipt_has_lapsed_for(r, b, &receipt_chunk_of(r, a)->log->writer, receipt_read(r, a).time_ms);
}

/* A remembered event is recognized in its own minute for longer than the window. `minute` may be NO_MINUTE. */
static inline bool receipt_has_minute(const struct receipts *r, uint32_t ref, uint32_t minute)
{
    return minute != NO_MINUTE && receipt_minute(r, ref) == minute;
}

#endif
