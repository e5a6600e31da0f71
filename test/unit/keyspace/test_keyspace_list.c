/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of counters, read in parts while others write, and what a value is made of. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/keyspace_change.h"
#include "keyspace/keyspace_explain.h"
#include "keyspace/keyspace_list.h"

#include <stdio.h>

#define COUNTERS 500

static void change(struct fixture *f, const char *name, struct change what)
{
    const struct bytes bytes = bytes_of_text(name);
    struct changed changed;
    assert_ok(keyspace_change(f->keyspace, hash_of(f, bytes), bytes, &what, &changed));
    assert_true(changed.done);
}

static void add_many(struct fixture *f, const char *format, int from, int end)
{
    for (int i = from; i < end; i++) {
        char name[40];
        snprintf(name, sizeof name, format, i);
        add(f, name, i);
    }
}

/* Reads a list in parts of so many cells; `found` counts the names "<number>". */
static uint32_t list_all(struct fixture *f, const char *prefix, uint32_t cells, uint32_t found[COUNTERS])
{
    struct walk walk = { 0 };
    struct listed one;
    uint32_t count = 0;
    for (enum listing listing = LISTING_PAUSED; listing != LISTING_ENDED;) {
        uint32_t left = cells;
        while ((listing = keyspace_list(f->keyspace, &walk, bytes_of_text(prefix), &left, &one)) == LISTING_FOUND) {
            int64_t number;
            count++;
            if (found && bytes_to_int64(bytes_of(one.name, one.name_len), &number) == ERR_OK) found[number]++;
        }
        /* New ones come between the parts, until there are some hundreds. */
        add_many(f, "late and with a long name: %d", (int)(count % 300), (int)(count % 300) + 3);
    }
    return count;
}

static void test_each_counter_is_listed_once_however_small_the_parts(void **state)
{
    (void)state;
    static const uint32_t parts[] = { 1, 2, 7, 33, 100000 };
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        struct fixture f;
        uint32_t found[COUNTERS] = { 0 };
        assert_ok(fixture_new(8, &f));
        add_many(&f, "%d", 0, COUNTERS);
        list_all(&f, "", parts[i], found);
        for (int number = 0; number < COUNTERS; number++) assert_int_equal(found[number], 1);
        fixture_release(&f);
    }
}

static void test_list_has_what_exists_and_begins_with_the_prefix(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    add_many(&f, "%d", 0, 200);
    assert_int_equal(list_all(&f, "19", 50, NULL), 11);
    change(&f, "19", (struct change){ .kind = CHANGE_DELETE });
    change(&f, "191", (struct change){ .kind = CHANGE_DELETE });
    assert_int_equal(list_all(&f, "19", 50, NULL), 9);
    assert_int_equal(list_all(&f, "1999", 50, NULL), 0);
    fixture_release(&f);
}

static void test_list_goes_on_from_a_counter_or_from_anywhere(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    add_many(&f, "%d", 0, 3);
    struct walk walk = { 0 };
    struct listed first, again;
    uint32_t cells = 10;
    assert_int_equal(keyspace_list(f.keyspace, &walk, bytes_of_text("1"), &cells, &first), LISTING_FOUND);
    assert_int_equal(cells, 8);
    assert_int_equal(first.seen.value, 1);
    assert_true(first.seen.commit > 0);
    walk = first.at;
    assert_int_equal(keyspace_list(f.keyspace, &walk, bytes_of_text(""), &cells, &again), LISTING_FOUND);
    assert_int_equal(again.name_len, 1);
    assert_int_equal(again.name[0], '1');
    static const struct walk nowhere[] = { { 0, UINT32_MAX }, { UINT32_MAX, 0 }, { 1, 5 } };
    for (size_t i = 0; i < sizeof nowhere / sizeof nowhere[0]; i++) {
        walk = nowhere[i];
        assert_int_equal(keyspace_list(f.keyspace, &walk, bytes_of_text(""), &cells, &again), LISTING_ENDED);
    }
    fixture_release(&f);
}

static void test_parts_and_assignment_sum_up_to_the_value(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    struct explanation e;
    const struct bytes name = bytes_of_text("a");
    assert_ok(keyspace_explain(f.keyspace, hash_of(&f, name), name, &e));
    assert_false(e.seen.exists);
    assert_int_equal(e.count, 0);
    add(&f, "a", 5);
    commit_all(&f);
    assert_ok(keyspace_explain(f.keyspace, hash_of(&f, name), name, &e));
    assert_int_equal(e.count, 1);
    assert_int_equal(e.parts[0].seq, 1);
    assert_true(e.parts[0].net == 5 && e.parts[0].base == 0 && e.parts[0].counts == 5);
    explanation_release(&e);
    join(&f, 2, "a", 4, 30);
    change(&f, "a", (struct change){ .kind = CHANGE_SET, .amount = 100 });
    add(&f, "a", 1);
    join(&f, 2, "a", 6, 32);
    assert_ok(keyspace_explain(f.keyspace, hash_of(&f, name), name, &e));
    assert_true(e.is_assigned);
    int128 sum = e.assigned;
    for (uint32_t i = 0; i < e.count; i++) {
        sum += e.parts[i].counts;
        assert_true(e.parts[i].net - e.parts[i].base == e.parts[i].counts);
    }
    assert_int_equal(e.count, 2);
    assert_int_equal(e.seen.value, 103);
    assert_true(sum == 103);
    explanation_release(&e);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_counter_is_listed_once_however_small_the_parts),
        cmocka_unit_test(test_list_has_what_exists_and_begins_with_the_prefix),
        cmocka_unit_test(test_list_goes_on_from_a_counter_or_from_anywhere),
        cmocka_unit_test(test_parts_and_assignment_sum_up_to_the_value),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
