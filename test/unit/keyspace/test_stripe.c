/* SPDX-License-Identifier: Apache-2.0 */
/* A stripe with many counters: compaction of its arena, its expiry index, and lookups. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/alloc.h"
#include "base/random.h"
#include "keyspace/change.h"
#include "keyspace/store/counter.h"

#include <stdio.h>

#define CELLS (3 * ARENA_GROUP_CELLS + 77)

/* Inline, in a shared page, or in a page of its own. */
static const char *name_of(uint32_t number)
{
    static char text[NAME_BYTES_MAX + 1];
    assert_true(snprintf(text, sizeof text, "%0*u", number % 500 ? (int)(number % 40) : NAME_BYTES_MAX, number) > 0);
    return text;
}

static size_t arena_pages(const struct arena *a)
{
    size_t count = 0;
    for (uint32_t page = 1; page < a->pages_cap; page++) count += a->pages[page].bytes != NULL;
    return count;
}

static void test_compaction_keeps_pending_increments_and_survives_failed_allocations(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    for (uint32_t round = 0; round < 4; round++) {
        struct commit in_flight;
        const int64_t net = INT64_C(1) << 7 * round; /* a byte longer each time */
        for (uint32_t i = 0; i < CELLS; i++) add(&f, name_of(i), i);
        assert_ok(commit_take(&f, &in_flight));
        for (uint32_t i = 0; i < CELLS; i++) {
            add(&f, name_of(i), 1);
            mem_fail_at(round % 2 == 0 && i % 20 > 0 ? 1 + i % 3 : 0);
            while (try_merge(&f, 2, name_of(i), round * CELLS + i + 1, net, NULL) == ERR_NOMEM) continue;
            mem_fail_at(0);
        }
        commit_publish(&f, &in_flight);
        commit_all(&f);
        for (uint32_t i = 0; i < CELLS; i++) assert_int_equal(get(&f, name_of(i)).value, net + (round + 1) * (i + 1));
        assert_null(keyspace_check(f.keyspace));
    }
    const struct stripe *s = f.keyspace->stripes;
    assert_int_equal(s->cells.wide, 3);
    for (uint32_t round = 0; round < 4; round++) { /* nearly all entries outgrow the cells' tails */
        for (uint32_t i = 0; i < CELLS; i++) {
            if (i % 10) merge(&f, 3, name_of(i), round * CELLS + i + 1, INT64_C(1) << 7 * (5 + round));
        }
    }
    assert_int_equal(s->cells.wide, 0);
    assert_null(keyspace_check(f.keyspace));
    assert_in_range(arena_pages(&s->arena) * ARENA_PAGE_BYTES, s->heap_bytes, s->heap_bytes * 13 / 10);
    fixture_release(&f);
}

static void test_counters_expire_on_time_without_being_read(void **state)
{
    (void)state;
    static uint64_t expires_ms[CELLS];
    struct fixture f;
    struct random random;
    random_init(&random, 1);
    assert_ok(fixture_new(1, &f));
    for (uint64_t now_ms = 1; now_ms < 400; now_ms++) {
        keyspace_set_clock(f.keyspace, now_ms * 1000);
        for (uint32_t n = 0; n < 40 && now_ms < 250; n++) { /* sets, extends and shortens TTLs */
            const uint32_t i = (uint32_t)random_below(&random, CELLS);
            const struct bytes name = bytes_of_text(name_of(i));
            expires_ms[i] = now_ms + 1 + random_below(&random, 100);
            const struct change set = { .kind = CHANGE_SET, .ttl = TTL_CHANGE_AT, .at_ms = expires_ms[i] };
            struct changed changed;
            assert_ok(keyspace_change(f.keyspace, hash_of(&f, name), name, &set, &changed));
        }
        if (now_ms % 3 == 0) commit_all(&f);
        while (keyspace_expire(f.keyspace, 3)) continue;
        uint32_t live = 0;
        for (uint32_t i = 0; i < CELLS; i++) live += expires_ms[i] > now_ms;
        assert_int_equal(f.keyspace->stripes->existing, live);
    }
    fixture_release(&f);
}

static void test_a_wrong_guess_of_a_cell_does_no_harm(void **state)
{
    (void)state;
    struct fixture f;
    const struct bytes name = bytes_of_text("b");
    cell_ref right;
    assert_ok(fixture_new(1, &f));
    const uint64_t hash = hash_of(&f, name);
    keyspace_prefetch(f.keyspace, &hash, 1, &right);
    assert_int_equal(right, CELL_REF_NONE);
    merge(&f, 2, "a", 1, 5);
    merge(&f, 2, "b", 2, 5);
    keyspace_prefetch(f.keyspace, &hash, 1, &right);
    const cell_ref guesses[] = { CELL_REF_NONE, right - 1, right, right + 1, UINT64_MAX };
    for (uint32_t i = 0; i < sizeof guesses / sizeof *guesses; i++) {
        struct entry entry = { .seq = 3 + i, .net = 10 + i };
        cell_ref cell = guesses[i];
        assert_ok(keyspace_merge_with_images(f.keyspace, 2, hash, name, &entry, NULL, 0, &cell));
        assert_int_equal(cell, right);
        assert_int_equal(get(&f, "b").value, 10 + i);
        assert_int_equal(get(&f, "a").value, 5);
    }
    fixture_release(&f);
}

static void add_number(struct fixture *f, uint32_t number, int64_t expected)
{
    char name[16];
    snprintf(name, sizeof name, "%u", number);
    assert_int_equal(add(f, name, 1).value, expected);
}

static void test_a_large_table_grows_over_many_new_counters(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    const struct stripe *s = f.keyspace->stripes;
    const uint32_t cap = 1u << 16;
    uint32_t count = 0;
    while (atomic_load(&s->table.cap) <= cap) add_number(&f, count++, 1);
    const uint32_t began = count;
    while (s->table.is_growing) add_number(&f, count++, 1);
    assert_in_range(count - began, cap / 32, cap / 20);
    for (uint32_t number = 0; number < count; number++) add_number(&f, number, 2);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_compaction_keeps_pending_increments_and_survives_failed_allocations),
        cmocka_unit_test(test_counters_expire_on_time_without_being_read),
        cmocka_unit_test(test_a_wrong_guess_of_a_cell_does_no_harm),
        cmocka_unit_test(test_a_large_table_grows_over_many_new_counters),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
