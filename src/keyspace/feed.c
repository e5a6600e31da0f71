/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/feed.h"

#include "base/alloc.h"

_Static_assert((FEED_RECORDS & (FEED_RECORDS - 1)) == 0, "a record's index is the low bits of its number");

void feed_release(struct feed *f)
{
    mem_free(atomic_load(&f->records));
    atomic_store(&f->records, NULL);
}

enum err feed_start(struct feed *f)
{
    if (feed_is_on(f)) return ERR_OK;
    struct feed_record *records = mem_alloc(FEED_RECORDS * sizeof *records), *none = NULL;
    if (!records) return ERR_NOMEM;
    /* another thread won the race */
    if (!atomic_compare_exchange_strong(&f->records, &none, records)) mem_free(records);
    return ERR_OK;
}

void feed_note(struct feed *f, const struct feed_record *record)
{
    struct feed_record *records = atomic_load_explicit(&f->records, memory_order_acquire);
    spinlock_take(&f->lock);
    const uint64_t number = atomic_load_explicit(&f->last, memory_order_relaxed) + f->held_count + 1;
    struct feed_record *slot = &records[number & (FEED_RECORDS - 1)];
    *slot = *record;
    if (f->is_held) {
        f->held_count++;
    } else {
        slot->events &= ~(uint32_t)FEED_TENTATIVE; /* a reader found the key expired just as the proposal ended */
        atomic_store(&f->last, number);
    }
    spinlock_give(&f->lock);
}

void feed_hold(struct feed *f)
{
    spinlock_take(&f->lock);
    REQUIRE(!f->is_held);
    f->is_held = true;
    spinlock_give(&f->lock);
}

void feed_resume(struct feed *f, bool is_confirmed)
{
    const uint32_t dropped = FEED_TENTATIVE | (is_confirmed ? 0u : FEED_NEW | FEED_DEL | FEED_EXPIRED);
    spinlock_take(&f->lock);
    REQUIRE(f->is_held);
    struct feed_record *records = atomic_load(&f->records);
    const uint64_t last = atomic_load(&f->last) + f->held_count;
    for (uint64_t i = 0; i < f->held_count && i < FEED_RECORDS; i++) {
        struct feed_record *record = &records[(last - i) & (FEED_RECORDS - 1)];
        if (record->events & FEED_TENTATIVE) record->events &= ~dropped;
    }
    atomic_store(&f->last, last);
    f->held_count = 0;
    f->is_held = false;
    spinlock_give(&f->lock);
}

enum err feed_read(struct feed *f, uint64_t after, uint32_t max, struct feed_record *ret_records, uint32_t *ret_count)
{
    const struct feed_record *records = atomic_load_explicit(&f->records, memory_order_acquire);
    spinlock_take(&f->lock);
    const uint64_t last = atomic_load_explicit(&f->last, memory_order_relaxed);
    const bool is_available = after <= last && last + f->held_count - after <= FEED_RECORDS;
    const uint32_t count = is_available && last - after < max ? (uint32_t)(last - after) : max;
    for (uint32_t i = 0; is_available && i < count; i++) ret_records[i] = records[(after + 1 + i) & (FEED_RECORDS - 1)];
    spinlock_give(&f->lock);
    if (!is_available) return ERR_STALE;
    *ret_count = count;
    return ERR_OK;
}
