/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/lost_usage.h"

#include "base/clock_margins.h"
#include "keyspace/keyspace.h"
#include "keyspace/receipts/receipts.h"
#include "keyspace/store/stripe.h"

static struct time_range range_of(const struct writer_record *record)
{
    return (struct time_range){ lesser(record->contact_ms, record->since_ms), greater(record->since_ms, 1) };
}

struct time_range keyspace_lost_range(const struct keyspace *k)
{
    struct receipts *r = keyspace_receipts(k);
    struct time_range range = { 0 };
    spinlock_take(&r->lock);
    for (uint32_t i = 0; i < r->writers.count; i++) {
        const struct writer_record *record = &r->writers.items[i];
        if (record->state == WRITER_LOST && record->concerns_meters) range = time_range_union(range, range_of(record));
    }
    spinlock_give(&r->lock);
    return range;
}

bool keyspace_may_lack_events(struct keyspace *k, uint64_t from_ms)
{
    struct receipts *r = keyspace_receipts(k);
    bool may_lack = false;
    spinlock_take(&r->lock);
    for (uint32_t i = 0; i < r->writers.count; i++) {
        struct writer_record record = r->writers.items[i];
        if (record.state != WRITER_LOST || from_ms > record.since_ms + CLOCK_CLIENT_AHEAD_MS_MAX) continue;
        may_lack = record.concerns_meters = true;
        writers_merge(&r->writers, record);
    }
    spinlock_give(&r->lock);
    return may_lack;
}

struct time_range keyspace_accept_lost(struct keyspace *k)
{
    struct receipts *r = keyspace_receipts(k);
    struct time_range range = { 0 };
    spinlock_take(&r->lock);
    for (uint32_t i = 0; i < r->writers.count; i++) {
        struct writer_record record = r->writers.items[i];
        if (record.state != WRITER_LOST) continue;
        range = time_range_union(range, range_of(&record));
        record.state = WRITER_SETTLED;
        writers_merge(&r->writers, record);
    }
    spinlock_give(&r->lock);
    return range;
}

bool keyspace_has_had_meters(const struct keyspace *k)
{
    return atomic_load(&k->has_had_meters);
}
