/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/alloc.h"
#include "base/random.h"
#include "keyspace/hash/cell_set.h"
#include "keyspace/hash/fields.h"

#define NUMBERS 3000u
#define FIELDS 1000u
#define START_MS UINT64_C(1000000)

static struct key_ref key_of(const struct fixture *f, const char *name)
{
    return key_in_db(bytes_of_text(name), keyspace_hash_key(f->keyspace, bytes_of_text(name)), 0);
}

static enum err hincrby(struct fixture *f, uint32_t field, struct seen *ret_field)
{
    const struct key_ref key = key_of(f, "h");
    return keyspace_field_add(f->keyspace, &key, bytes_of(&field, sizeof field), 1, ret_field);
}

static enum err expire(struct fixture *f, uint64_t ttl_ms)
{
    const struct key_ref key = key_of(f, "h");
    const struct change change = {
        .kind = CHANGE_LIFE, .life = ttl_ms > 0 ? LIFE_LASTS : LIFE_FOREVER, .at_ms = ttl_ms, .any_type = true
    };
    struct changed changed;
    return keyspace_change(f->keyspace, key.hash, key.name, &change, &changed);
}

static void set_time(struct fixture *f, uint64_t ms)
{
    keyspace_set_clock(f->keyspace, (START_MS + ms) * 1000);
}

/* Returns the number of entries. */
static uint64_t commit_entries(struct fixture *f)
{
    const uint64_t before = f->seq;
    commit_all(f);
    return f->seq - before;
}

static struct fixture hash_with_ttl(uint32_t fields)
{
    struct fixture f;
    struct seen seen;
    assert_ok(fixture_new(4, &f));
    set_time(&f, 0);
    for (uint32_t i = 0; i < fields; i++) assert_ok(hincrby(&f, i, &seen));
    assert_ok(expire(&f, 1000));
    assert_int_equal(commit_entries(&f), fields + 1);
    return f;
}

static void test_a_cell_set_matches_a_bitmap(void **state)
{
    (void)state;
    static bool has[NUMBERS + 1];
    struct cell_set set = { 0 };
    struct random random;
    random_init(&random, 1);
    for (uint32_t step = 0; step < 150000; step++) {
        const uint32_t number = 1 + (uint32_t)random_below(&random, NUMBERS);
        const bool adds = step / 30000 % 2 == 0;
        if (adds && !has[number]) assert_ok(cell_set_add(&set, number));
        if (!adds && has[number]) cell_set_remove(&set, number);
        has[number] = adds;
        if (step % 100 != 0) continue;
        uint32_t at = 0;
        for (uint32_t i = 1; i <= NUMBERS; i++)
            if (has[i]) assert_int_equal(at = cell_set_next(&set, at), i);
        assert_int_equal(cell_set_next(&set, at), 0);
    }
    assert_int_equal(cell_set_next(&set, UINT32_MAX), 0);
    cell_set_release(&set);
}

static void test_a_sliding_ttl_rewrites_the_fields_once_per_period(void **state)
{
    (void)state;
    struct fixture f = hash_with_ttl(FIELDS);
    struct seen seen;
    uint32_t passes = 0;
    for (uint32_t ms = 1; ms <= 3500; ms++) {
        set_time(&f, ms);
        assert_ok(hincrby(&f, 0, &seen));
        assert_int_equal(seen.value, ms + 1);
        assert_ok(expire(&f, 1000));
        passes += commit_entries(&f) > 2;
    }
    assert_int_equal(passes, 3);
    set_time(&f, 4499);
    assert_int_equal(get(&f, "h").value, FIELDS);
    (void)commit_entries(&f);
    set_time(&f, 4500);
    assert_false(get(&f, "h").exists);
    assert_int_equal(commit_entries(&f), 0);
    fixture_release(&f);
}

static void test_a_hash_expires_like_one_key(void **state)
{
    (void)state;
    struct fixture f = hash_with_ttl(1);
    struct random random;
    struct seen seen;
    int64_t values[8] = { 1 }, length = 1;
    uint64_t now_ms = 0, end_ms = 1000; /* 0: no TTL */
    random_init(&random, 2);
    for (uint32_t step = 0; step < 50000; step++) {
        set_time(&f, now_ms += random_below(&random, 3));
        if (end_ms > 0 && end_ms <= now_ms) {
            memset(values, 0, sizeof values);
            length = 0;
            end_ms = 0;
        }
        const uint32_t field = (uint32_t)random_below(&random, 16);
        const uint64_t ttl_ms = random_below(&random, 12);
        if (field < 8) {
            assert_ok(hincrby(&f, field, &seen));
            length += values[field] == 0;
            assert_int_equal(seen.value, ++values[field]);
        } else if (field < 13) {
            assert_ok(expire(&f, ttl_ms));
            end_ms = length > 0 && ttl_ms > 0 ? now_ms + ttl_ms : 0;
        } else if (field == 13) {
            assert_false(keyspace_end_due(f.keyspace, UINT32_MAX));
            (void)commit_entries(&f);
        } else {
            seen = get(&f, "h");
            assert_int_equal(seen.value, length);
            assert_int_equal(seen.expires_ms, end_ms > 0 ? START_MS + end_ms : 0);
        }
    }
    fixture_release(&f);
}

static void test_fields_that_lapse_while_writes_are_refused_return(void **state)
{
    (void)state;
    struct fixture f = hash_with_ttl(3);
    struct seen seen;
    assert_ok(expire(&f, 5000));
    (void)commit_entries(&f);
    keyspace_refuse_writes(f.keyspace, ERR_FULL);
    set_time(&f, 2000);
    assert_false(keyspace_end_due(f.keyspace, UINT32_MAX));
    assert_err(hincrby(&f, 0, &seen), ERR_FULL);
    assert_int_equal(commit_entries(&f), 0);
    keyspace_refuse_writes(f.keyspace, ERR_OK);
    assert_ok(hincrby(&f, 0, &seen));
    assert_int_equal(seen.value, 2);
    assert_int_equal(get(&f, "h").value, 3);
    fixture_release(&f);
}

static void test_replies_wait_for_the_commit_of_what_they_show(void **state)
{
    (void)state;
    struct fixture f = hash_with_ttl(1);
    const struct key_ref key = key_of(&f, "h");
    struct member_page page = { 0 };
    struct seen seen;
    assert_ok(hincrby(&f, 0, &seen));
    assert_int_equal(seen.commit, f.commit + 1);
    assert_ok(keyspace_fields_scan(f.keyspace, &key, 1, &page, &seen));
    assert_int_equal(seen.commit, f.commit + 1);
    (void)commit_entries(&f);
    assert_ok(keyspace_copy(f.keyspace, &(struct key_copy){ key, key_of(&f, "g"), .moves = true }, &seen.commit));
    assert_int_equal(seen.commit, f.commit + 1);
    assert_int_equal(get(&f, "h").commit, f.commit + 1);
    assert_int_equal(get(&f, "g").commit, f.commit + 1);
    buffer_release(&page.bytes);
    fixture_release(&f);
}

static void test_a_failed_allocation_loses_no_field(void **state)
{
    (void)state;
    for (uint64_t nth = 1; nth < 150; nth++) {
        struct fixture f = hash_with_ttl(5);
        const struct key_copy copy = { key_of(&f, "h"), key_of(&f, "a-name-too-long-for-a-cell"), .moves = true };
        struct seen seen;
        assert_ok(expire(&f, 5000));
        set_time(&f, 2000);
        mem_fail_at(nth);
        const enum err err = keyspace_copy(f.keyspace, &copy, &seen.commit);
        mem_fail_at(0);
        assert_true(err == ERR_OK || err == ERR_NOMEM);
        assert_true(get(&f, "a-name-too-long-for-a-cell").value == 5 || (err == ERR_NOMEM && get(&f, "h").value == 5));
        assert_null(keyspace_check(f.keyspace));
        fixture_release(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_cell_set_matches_a_bitmap),
        cmocka_unit_test(test_a_sliding_ttl_rewrites_the_fields_once_per_period),
        cmocka_unit_test(test_a_hash_expires_like_one_key),
        cmocka_unit_test(test_fields_that_lapse_while_writes_are_refused_return),
        cmocka_unit_test(test_replies_wait_for_the_commit_of_what_they_show),
        cmocka_unit_test(test_a_failed_allocation_loses_no_field),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
