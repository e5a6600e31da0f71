/* SPDX-License-Identifier: Apache-2.0 */
/* Shares in few bytes, against an array of them. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "crdt/replicas.h"
#include "keyspace/store/keyspace_packed.h"

#include <string.h>

static struct extras *extras_of(uint64_t add_seq, struct base self_base, struct assignment assigned)
{
    static struct extras rooms[8];
    static uint32_t next;
    struct extras *x = &rooms[next++ % 8];
    *x = (struct extras){ .add_seq = add_seq, .after = add_seq > self_base.seq && self_base.seq > 0 };
    x->self_base = self_base;
    x->assigned = assigned;
    return x;
}

static void assert_entry(const struct packed *p, uint32_t replica, const struct entry *expected)
{
    struct extras room;
    struct entry entry;
    assert_int_equal(packed_find(p, replica, &room, &entry), true);
    assert_int_equal(entry.seq, expected->seq);
    assert_true(entry.net == expected->net);
    assert_int_equal(extras_equal(entry.extras, expected->extras), true);
}

static void test_what_is_packed_is_found_again(void **state)
{
    (void)state;
    const struct assignment none = { 0 }, value = { { 1797700000000000, 4 }, true, INT64_MIN };
    const struct share shares[] = {
        { 1, { .seq = 1, .net = 1 } },
        { 300, { .seq = UINT64_MAX, .net = INT64_MIN, .extras = extras_of(UINT64_MAX, (struct base){ 7, 0 }, none) } },
        { 2, { .seq = 0, .net = 5 } }, /* nothing of it is durable */
        { REPLICAS_MAX, { .seq = 9, .net = INT64_MAX, .extras = extras_of(8, (struct base){ 9, -3 }, value) } },
    };
    struct packed_draft draft;
    struct packed *p = packed_of(&draft);
    assert_ok(packed_make(shares, 4, &draft));
    struct unpacked all;
    packed_read(p, true, &all);
    assert_int_equal(all.count, 3);
    assert_entry(p, 1, &shares[0].entry);
    assert_entry(p, 300, &shares[1].entry);
    assert_entry(p, REPLICAS_MAX, &shares[3].entry);
    assert_true(packed_value(p) == (int128)1 + INT64_MIN + ((int128)INT64_MAX + 3) + INT64_MIN);
}

static void test_three_nodes_that_have_counted_for_long_take_half_a_line(void **state)
{
    (void)state;
    const struct share shares[] = { { 1, { .seq = 30000000000, .net = 100000000 } },
                                    { 2, { .seq = 30000000000, .net = 100000000 } },
                                    { 3, { .seq = 30000000000, .net = 100000000 } } };
    struct packed_draft draft;
    struct packed *p = packed_of(&draft);
    assert_ok(packed_make(shares, 3, &draft));
    assert_int_equal(packed_bytes(p), 31);
}

static void test_what_needs_a_full_counter_is_refused(void **state)
{
    (void)state;
    const struct assignment none = { 0 }, value = { { 1, 1 }, true, 1 }, removed = { { 1, 1 }, false, 0 };
    struct replica_base seen = { .replica = 2, .base = { 1, 1 } };
    struct entry wide = { .seq = 1, .net = (int128)INT64_MAX + 1 }, deleted = { .seq = 4 },
                 mortal = { .seq = 4, .net = 1 }, resetter = { .seq = 4, .net = 1 };
    deleted.extras = extras_of(2, (struct base){ 3, 0 }, removed);
    mortal.extras = extras_of(4, (struct base){ 0 }, none);
    mortal.extras->due = (struct deadline){ { 1, 1 }, 99 };
    resetter.extras = extras_of(4, (struct base){ 0 }, none);
    resetter.extras->bases = (struct base_list){ .items = &seen, .count = 1 };
    const struct entry *refused[] = { &wide, &deleted, &mortal, &resetter };
    struct packed_draft draft;
    for (uint32_t i = 0; i < 4; i++) {
        const struct share share = { 1, *refused[i] };
        assert_int_equal(packed_takes(refused[i]), false);
        assert_err(packed_make(&share, 1, &draft), ERR_TOO_LONG);
    }
    const struct share two[] = { { 1, { .seq = 1, .extras = extras_of(0, (struct base){ 0 }, value) } },
                                 { 2, { .seq = 1, .extras = extras_of(0, (struct base){ 0 }, value) } } };
    assert_ok(packed_make(two, 1, &draft));
    assert_err(packed_make(two, 2, &draft), ERR_TOO_LONG); /* which of them holds is not known here */
}

static void test_more_shares_than_fit_are_refused_and_change_nothing(void **state)
{
    (void)state;
    const struct entry small = { .seq = 1, .net = 1 }, large = { .seq = UINT64_MAX, .net = INT64_MIN };
    struct packed_draft draft;
    struct packed *p = packed_of(&draft);
    assert_ok(packed_make(&(struct share){ 1, small }, 1, &draft));
    for (uint32_t i = 2; i <= PACKED_SHARES_MAX; i++) assert_ok(packed_put(&draft, i, &small));
    assert_int_equal(packed_put(&draft, PACKED_SHARES_MAX + 1, &small), ERR_TOO_LONG);
    enum err err = ERR_OK;
    uint32_t put = 0;
    while (err == ERR_OK && put < PACKED_SHARES_MAX) err = packed_put(&draft, ++put, &large);
    assert_int_equal(err, ERR_TOO_LONG);
    assert_int_equal(packed_widen(&draft, put, UINT64_MAX, INT64_MIN), ERR_TOO_LONG);
    assert_entry(p, put - 1, &large);
    assert_entry(p, put, &small);
    assert_entry(p, PACKED_SHARES_MAX, &small);
}

/* Numbers of all lengths. */
static uint64_t number(struct random *r)
{
    return random_u64(r) >> random_below(r, 64);
}

static void test_commits_never_need_room_after_it_was_made(void **state)
{
    (void)state;
    struct random r;
    random_init(&r, 7);
    for (int run = 0; run < 2000; run++) {
        struct entry expected[5] = { { 0 } };
        struct extras extras[5];
        struct packed_draft draft;
        struct packed *p = packed_of(&draft);
        uint64_t gone = random_below(&r, 2) * (1 + (number(&r) >> 1));
        for (uint32_t i = 1; i < 5; i++) {
            expected[i] = (struct entry){ .seq = i > 1 ? 1 + (number(&r) >> 2) : 0, .net = (int64_t)number(&r) };
            if (i == 1) expected[i].net = 0;
            if (i > 1 && random_below(&r, 2)) continue;
            if (gone == 0) continue;
            extras[i] = (struct extras){ .add_seq = expected[i].seq, .after = i > 1, .self_base = { .seq = gone } };
            expected[i].extras = &extras[i];
        }
        assert_ok(packed_make(NULL, 0, &draft));
        for (uint32_t i = 1; i < 5; i++) assert_ok(packed_put(&draft, i, &expected[i]));
        /* Two commits are under way, and another's entry comes in between. */
        const uint64_t seqs[2] = { gone + 1 + (number(&r) >> 2), gone + 1 + (number(&r) >> 1) };
        const int64_t nets[2] = { (int64_t)number(&r), (int64_t)(0 - number(&r)) };
        assert_ok(packed_widen(&draft, 1, seqs[0], nets[0]));
        assert_entry(p, 1, &expected[1]);
        assert_ok(packed_widen(&draft, 1, seqs[1], nets[1]));
        expected[3].net = (int64_t)number(&r);
        assert_ok(packed_put(&draft, 3, &expected[3]));
        const size_t bytes = packed_bytes(p);
        for (int i = 0; i < 2; i++) {
            packed_count(p, 1, seqs[i], nets[i]);
            expected[1].seq = seqs[i];
            expected[1].net = nets[i];
            if (expected[1].extras) extras[1].add_seq = seqs[i];
            if (expected[1].extras) extras[1].after = true;
            int128 sum = 0;
            for (uint32_t j = 1; j < 5; j++) {
                assert_entry(p, j, &expected[j]);
                sum += entry_sum(&expected[j]);
            }
            assert_true(packed_value(p) == sum);
        }
        assert_int_equal(packed_bytes(p), bytes);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_is_packed_is_found_again),
        cmocka_unit_test(test_three_nodes_that_have_counted_for_long_take_half_a_line),
        cmocka_unit_test(test_what_needs_a_full_counter_is_refused),
        cmocka_unit_test(test_more_shares_than_fit_are_refused_and_change_nothing),
        cmocka_unit_test(test_commits_never_need_room_after_it_was_made),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
