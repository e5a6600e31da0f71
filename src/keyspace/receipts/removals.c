/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/removals.h"

#include "base/little_endian.h"
#include "keyspace/receipts/receipts.h"

uint64_t receipts_settled_ms(const struct receipts *r)
{
    return greater(r->horizon_ms, r->removals.dormant_ms);
}

uint64_t removal_writer(const struct id128 *replica)
{
    return little_endian_load(replica->bytes, sizeof(uint64_t)) ^
           little_endian_load(replica->bytes + sizeof(uint64_t), sizeof(uint64_t));
}

/* The horizon can be a little above a floor that another member chose, and the member's duplicates are later still. */
static bool is_behind_horizon(const struct receipts *r, struct removal removal)
{
    return removal.floor_ms + 2 * (uint64_t)r->window_ms <= r->horizon_ms;
}

static void drop_oldest(struct removals *removals)
{
    removals->count--;
    memmove(removals->items, removals->items + 1, removals->count * sizeof *removals->items);
}

static bool precedes(struct removal a, struct removal b)
{
    return a.floor_ms != b.floor_ms ? a.floor_ms < b.floor_ms : a.writer < b.writer;
}

/* Returns whether the date has changed. */
static bool lower_date(uint64_t *date_ms, uint64_t other_ms)
{
    if (other_ms == 0 || (*date_ms > 0 && *date_ms <= other_ms)) return false;
    *date_ms = other_ms;
    return true;
}

static bool merge_drops(struct removal *own, const struct removal *other)
{
    bool has_changed = false;
    for (enum log_kind kind = 0; kind < LOG_KINDS; kind++)
        has_changed |= lower_date(&own->dropped_ms[kind], other->dropped_ms[kind]);
    return has_changed;
}

bool removals_add(struct receipts *r, struct removal removal)
{
    struct removals *removals = &r->removals;
    if (removal.floor_ms >= RECEIPT_TIME_MAX || is_behind_horizon(r, removal)) return false;
    uint32_t at = 0;
    while (at < removals->count && precedes(removals->items[at], removal)) at++;
    if (at < removals->count && !precedes(removal, removals->items[at]))
        return merge_drops(&removals->items[at], &removal);
    if (removals->count == REMOVALS_MAX) {
        if (at == 0) return false;
        drop_oldest(removals);
        at--;
    }
    memmove(removals->items + at + 1, removals->items + at, (removals->count - at) * sizeof removal);
    removals->items[at] = removal;
    removals->count++;
    return true;
}

bool removals_raise_dormant(struct receipts *r, uint64_t dormant_ms)
{
    if (dormant_ms <= r->removals.dormant_ms || dormant_ms >= RECEIPT_TIME_MAX) return false;
    r->removals.dormant_ms = dormant_ms;
    return true;
}

void removals_note_drop(struct removals *removals, enum log_kind kind, struct time_range dates)
{
    for (uint32_t i = 0; i < removals->count && removals->items[i].floor_ms < dates.to_ms; i++) {
        struct removal *removal = &removals->items[i];
        (void)lower_date(&removal->dropped_ms[kind], greater(dates.from_ms, removal->floor_ms + 1));
    }
}

const struct removal *removals_find(const struct removals *removals, uint64_t name_hash)
{
    for (uint32_t i = removals->count; i-- > 0;) {
        if (removals->items[i].name_hash == name_hash) return &removals->items[i];
    }
    return NULL;
}

void removals_prune(struct receipts *r)
{
    while (r->removals.count > 0 && is_behind_horizon(r, r->removals.items[0])) drop_oldest(&r->removals);
}

uint64_t removals_limit_horizon(const struct receipts *r, uint64_t horizon_ms)
{
    const uint64_t kept_ms = r->removals.kept_ms + 2 * (uint64_t)r->window_ms;
    for (uint32_t i = 0; i < r->removals.count; i++) {
        const uint64_t floor_ms = r->removals.items[i].floor_ms;
        if (floor_ms + kept_ms > horizon_ms) return lesser(floor_ms, horizon_ms);
    }
    return horizon_ms;
}

bool removals_cover_writer(const struct removals *removals, const struct id128 *writer, uint64_t date_ms)
{
    for (uint32_t i = 0; i < removals->count && removals->items[i].floor_ms < date_ms; i++) {
        if (removals->items[i].writer == removal_writer(writer)) return true;
    }
    return false;
}

static uint32_t count_below(const struct removals *removals, uint64_t date_ms)
{
    uint32_t low = 0, high = removals->count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (removals->items[middle].floor_ms < date_ms)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

uint64_t removals_floor_before(const struct removals *removals, uint64_t date_ms)
{
    REQUIRE(removals_cover(removals, date_ms));
    return removals->items[count_below(removals, date_ms) - 1].floor_ms;
}

uint64_t removals_floor_after(const struct removals *removals, uint64_t date_ms)
{
    const uint32_t at = count_below(removals, date_ms + 1);
    return at < removals->count ? removals->items[at].floor_ms : UINT64_MAX;
}
