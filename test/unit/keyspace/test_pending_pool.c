/* SPDX-License-Identifier: Apache-2.0 */
/* The pool of pending-write records: none is handed out twice or lost, and adjacent ones are handed out in order. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/alloc.h"
#include "base/random.h"
#include "keyspace/store/pending_pool.h"

#define CHUNKS 5u
#define RECORDS (CHUNKS * (POOL_CHUNK_SLOTS - 1))

struct holder {
    struct pending_pool pool;
    struct pending_pool_stock stock;
    uint32_t numbers[RECORDS], count;
};

/* Overwrites the whole record, as real callers do. */
static uint32_t take(struct holder *h)
{
    assert_int_equal(pending_pool_reserve(&h->pool, &h->stock), ERR_OK);
    const uint32_t number = pending_pool_take(&h->pool, &h->stock);
    for (uint32_t i = 0; i < h->count; i++) assert_int_not_equal(h->numbers[i], number);
    assert_int_not_equal(number, 0);
    *pending_pool_at(&h->pool, number) = (struct pending_record){ .net_stored = -(int64_t)number, .cell = number };
    return h->numbers[h->count++] = number;
}

static void give_any(struct holder *h, struct random *random)
{
    uint32_t *number = &h->numbers[random_below(random, h->count)];
    assert_int_equal(pending_pool_at(&h->pool, *number)->net_stored, -(int64_t)*number);
    assert_int_equal(pending_pool_at(&h->pool, *number)->cell, *number);
    pending_pool_give(&h->pool, &h->stock, *number);
    *number = h->numbers[--h->count];
}

static void test_pool_grows_only_when_every_record_is_in_use(void **state)
{
    (void)state;
    struct holder h = { 0 };
    struct random random;
    uint32_t peak = 0;
    random_init(&random, 1);
    for (uint32_t round = 0; round < 2000; round++) {
        const uint32_t wanted = (uint32_t)random_below(&random, RECORDS + 1);
        while (h.count < wanted) (void)take(&h);
        while (h.count > wanted) give_any(&h, &random);
        if (wanted > peak) peak = wanted;
        assert_int_equal(h.pool.chunk_count, (peak + POOL_CHUNK_SLOTS - 2) / (POOL_CHUNK_SLOTS - 1));
    }
    pending_pool_release(&h.pool, &h.stock);
}

static void test_records_freed_in_any_order_are_reused_in_address_order(void **state)
{
    (void)state;
    struct holder h = { 0 };
    struct random random;
    random_init(&random, 2);
    while (h.count < RECORDS) (void)take(&h);
    while (h.count > 0) give_any(&h, &random);
    for (uint32_t chunk = 0; chunk < CHUNKS; chunk++) {
        const uint32_t first = take(&h);
        for (uint32_t i = 1; i < POOL_CHUNK_SLOTS - 1; i++) assert_int_equal(take(&h), first + i);
    }
    pending_pool_release(&h.pool, &h.stock);
}

static void test_growth_that_fails_changes_nothing(void **state)
{
    (void)state;
    for (uint64_t nth = 1; nth <= 2; nth++) { /* the list of chunks, the chunk */
        struct holder h = { 0 };
        while (h.count < POOL_CHUNK_SLOTS - 1) (void)take(&h);
        const size_t bytes = pending_pool_bytes(&h.pool);
        mem_fail_at(nth);
        assert_int_equal(pending_pool_reserve(&h.pool, &h.stock), ERR_NOMEM);
        mem_fail_at(0);
        assert_int_equal(pending_pool_bytes(&h.pool), bytes);
        while (h.count < RECORDS) (void)take(&h);
        assert_int_equal(h.pool.chunk_count, CHUNKS);
        pending_pool_release(&h.pool, &h.stock);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pool_grows_only_when_every_record_is_in_use),
        cmocka_unit_test(test_records_freed_in_any_order_are_reused_in_address_order),
        cmocka_unit_test(test_growth_that_fails_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
