/* SPDX-License-Identifier: Apache-2.0 */
/* Decimals, text and observed removal in the store, across nodes. */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "keyspace/gc/retire.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/store/encoding.h"
#include "test/unit/allocations.h"

#include <stdlib.h>

static int start(void **state)
{
    struct cluster *c = *state = calloc(1, sizeof *c);
    cluster_start_all(c, 3);
    return 0;
}

static int finish(void **state)
{
    cluster_check(*state);
    assert_true(cluster_flush_frees_everything(*state));
    cluster_release(*state);
    free(*state);
    assert_int_equal(allocations_live(), 0);
    return 0;
}

/* Locks the key of the one member that these tests use. */
static struct key_member open_member(struct cluster *c, uint32_t node, struct open_key *ret_key)
{
    struct keyspace *k = c->nodes[node].keyspace;
    const struct bytes name = bytes_of_text("key");
    const struct key_ref key = key_in_db(name, keyspace_hash_key(k, name), 0);
    c->now_us += 1000;
    (void)cluster_advance_clock(c, &c->nodes[node]);
    *ret_key = key_lock(k, &key);
    return key_member_find(ret_key, KEY_SORTED_SET, bytes_of_text("member"));
}

static enum err add(struct cluster *c, uint32_t node, decimal amount, bool is_decimal)
{
    struct open_key o;
    struct read_result reading;
    struct key_member m = open_member(c, node, &o);
    const enum err err = is_decimal ? key_member_add_decimal(&o, &m, amount, &reading)
                                    : key_member_add(&o, &m, decimal_whole(amount), &reading);
    key_unlock(&o);
    return err;
}

/* NULL removes the member. */
static void set(struct cluster *c, uint32_t node, const char *text)
{
    struct open_key o;
    struct key_member m = open_member(c, node, &o);
    const struct assign_request request = { .kind = ASSIGN_KEEPING_TTL,
                                            .value = value_of_bytes(bytes_of_text(text ? text : "")) };
    assert_ok(text ? key_member_assign(&o, &m, &request) : key_member_delete(&o, &m));
    key_unlock(&o);
}

static bool reads(struct cluster *c, uint32_t node, struct bytes expected)
{
    struct open_key o;
    struct read_result reading;
    struct decimal_text room;
    const struct key_member m = open_member(c, node, &o);
    key_member_read(&o, &m, &reading);
    const struct value value = key_member_value(&o, &m, &reading);
    const bool is_equal = bytes_equal(reading.exists ? value_bytes(&value, &room) : bytes_of_text("absent"), expected);
    key_unlock(&o);
    return is_equal;
}

static void assert_converges_on(struct cluster *c, const char *expected)
{
    cluster_sync(c);
    for (uint32_t i = 0; i < c->count; i++) assert_true(reads(c, i, bytes_of_text(expected)));
}

static void test_a_removal_clears_observed_increments_in_either_unit(void **state)
{
    struct cluster *c = *state;
    assert_ok(add(c, 0, decimal_make(3, 0), false));
    cluster_sync(c);
    set(c, 1, NULL);
    assert_ok(add(c, 0, decimal_make(4, 0), false));
    assert_ok(add(c, 0, DECIMAL_ONE / 4, true));
    assert_converges_on(c, "4.25");
    set(c, 2, NULL);
    assert_ok(add(c, 0, -2 * DECIMAL_ONE, true));
    assert_converges_on(c, "-2");
}

static void test_decimals_add_up_exactly_in_any_order(void **state)
{
    struct cluster *c = *state;
    struct random random;
    struct decimal_text room;
    decimal sum = 0;
    random_init(&random, 1);
    for (uint32_t step = 0; step < 300; step++) {
        const uint32_t node = (uint32_t)random_below(&random, 3);
        decimal amount = (decimal)(int64_t)random_u64(&random) * 1000 >> random_below(&random, 70);
        if (random_below(&random, 2) == 0) amount -= decimal_fraction(amount);
        assert_ok(add(c, node, amount, true));
        sum += amount;
        if (random_below(&random, 8) == 0) cluster_sync_pair(c, &c->nodes[node], &c->nodes[(node + 1) % 3]);
    }
    cluster_sync(c);
    for (uint32_t i = 0; i < c->count; i++) assert_true(reads(c, i, decimal_format(sum, &room)));
}

/* The sum moves back and forth across the limit of in-place addition, with commits in flight. */
static void test_decimals_are_added_in_place_between_commits(void **state)
{
    struct cluster *c = *state;
    struct node *n = &c->nodes[0];
    struct random random;
    struct decimal_text room;
    decimal sum = 0;
    random_init(&random, 2);
    for (uint32_t step = 0; step < 600; step++) {
        const decimal target = (decimal)(int64_t)random_u64(&random) >> (2 + random_below(&random, 8));
        const decimal amount = step % 7 == 6 ? decimal_make(decimal_whole(target), 0) - sum : target - sum;
        const bool is_peer = random_below(&random, 16) == 0;
        assert_ok(add(c, is_peer, amount, true));
        sum += amount;
        if (is_peer) {
            cluster_commit(c, &c->nodes[1]);
            cluster_receive(n, &c->nodes[1], UINT32_MAX);
        }
        if (n->flying < FLIGHTS_MAX && random_below(&random, 3) > 0) cluster_take(c, n, 0);
        while (n->flying > 0 && random_below(&random, 3) > 0) cluster_publish(n);
        assert_true(reads(c, 0, decimal_format(sum, &room)));
        cluster_check(c);
    }
    cluster_publish_all(n);
    cluster_sync(c);
    assert_true(reads(c, 2, decimal_format(sum, &room)));
}

static bool has_cached_decimal(struct cluster *c, uint32_t node)
{
    struct open_key o;
    const struct key_member m = open_member(c, node, &o);
    const bool is_cached = cell_get_decimal(stripe_cell(o.s, m.cell), &(decimal){ 0 });
    key_unlock(&o);
    return is_cached;
}

static void test_a_decimal_stays_cached_through_a_peers_increment_but_not_its_reset(void **state)
{
    struct cluster *c = *state;
    assert_ok(add(c, 0, DECIMAL_ONE / 4, true));
    cluster_sync(c);
    assert_ok(add(c, 1, DECIMAL_ONE / 2, true));
    assert_converges_on(c, "0.75");
    assert_true(has_cached_decimal(c, 0));
    assert_ok(add(c, 0, DECIMAL_ONE / 8, true));
    assert_converges_on(c, "0.875");
    set(c, 1, "2");
    assert_converges_on(c, "2");
    assert_false(has_cached_decimal(c, 0));
    assert_ok(add(c, 0, DECIMAL_ONE / 4, true));
    assert_converges_on(c, "2.25");
}

static void test_an_integer_increment_needs_a_whole_value(void **state)
{
    struct cluster *c = *state;
    assert_ok(add(c, 0, DECIMAL_ONE / 2, true));
    assert_int_equal(add(c, 0, DECIMAL_ONE, false), ERR_NOT_INTEGER);
    assert_ok(add(c, 1, DECIMAL_ONE / 2, true));
    cluster_sync(c);
    assert_ok(add(c, 0, DECIMAL_ONE, false));
    assert_converges_on(c, "2");
    assert_int_equal(add(c, 2, decimal_make(INT64_MAX - 1, 1), true), ERR_RANGE);
}

static void test_text_hides_a_concurrent_increment_unless_it_is_a_number(void **state)
{
    struct cluster *c = *state;
    set(c, 0, "locked");
    assert_ok(add(c, 1, DECIMAL_ONE, false));
    assert_converges_on(c, "locked");
    assert_int_equal(add(c, 1, DECIMAL_ONE, true), ERR_NOT_NUMBER);
    set(c, 0, "1.50");
    assert_true(reads(c, 0, bytes_of_text("1.50")));
    cluster_sync_pair(c, &c->nodes[0], &c->nodes[1]);
    assert_ok(add(c, 1, DECIMAL_ONE, true));
    assert_converges_on(c, "2.5");
}

static void test_the_last_text_wins_at_any_length(void **state)
{
    struct cluster *c = *state;
    char *text = calloc(1, TEXT_BYTES_MAX + 1);
    const size_t lengths[] = { 0, 100, SERIALIZED_TEXT_BYTES_MAX, SERIALIZED_TEXT_BYTES_MAX + 1, TEXT_BYTES_MAX };
    for (uint32_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        memset(text, 'a' + (int)i, lengths[i]);
        set(c, i % 3, "earlier");
        set(c, (i + 1) % 3, text);
        assert_converges_on(c, text);
        cluster_check(c);
    }
    free(text);
}

static void test_an_assignment_survives_a_later_concurrent_removal(void **state)
{
    struct cluster *c = *state;
    set(c, 0, "1e300");
    cluster_sync(c);
    set(c, 1, "7.5");
    set(c, 2, NULL);
    assert_true(reads(c, 2, bytes_of_text("absent")));
    assert_converges_on(c, "7.5");
    set(c, 0, NULL);
    assert_converges_on(c, "absent");
}

/* `finish` asserts that nothing has leaked. */
static void test_retirement_frees_the_text_that_it_drops(void **state)
{
    static const uint64_t stable[] = { 0, UINT64_MAX, UINT64_MAX, UINT64_MAX }, ownerless_since_ms[] = { 0, 0, 1, 0 };
    struct cluster *c = *state;
    set(c, 0, "text");
    cluster_sync(c);
    set(c, 1, NULL);
    cluster_sync(c);
    struct retirement_scan scan = { .rules = { { .replicated = stable, .count = 4 },
                                               .ownerless_since_ms = ownerless_since_ms } };
    while (!scan.is_done) assert_ok(keyspace_scan_retirable(c->nodes[0].keyspace, &scan));
    assert_true(keyspace_is_dirty(c->nodes[0].keyspace));
    assert_converges_on(c, "absent");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_removal_clears_observed_increments_in_either_unit, start, finish),
        cmocka_unit_test_setup_teardown(test_decimals_add_up_exactly_in_any_order, start, finish),
        cmocka_unit_test_setup_teardown(test_decimals_are_added_in_place_between_commits, start, finish),
        cmocka_unit_test_setup_teardown(test_a_decimal_stays_cached_through_a_peers_increment_but_not_its_reset, start,
                                        finish),
        cmocka_unit_test_setup_teardown(test_an_integer_increment_needs_a_whole_value, start, finish),
        cmocka_unit_test_setup_teardown(test_text_hides_a_concurrent_increment_unless_it_is_a_number, start, finish),
        cmocka_unit_test_setup_teardown(test_the_last_text_wins_at_any_length, start, finish),
        cmocka_unit_test_setup_teardown(test_an_assignment_survives_a_later_concurrent_removal, start, finish),
        cmocka_unit_test_setup_teardown(test_retirement_frees_the_text_that_it_drops, start, finish),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
