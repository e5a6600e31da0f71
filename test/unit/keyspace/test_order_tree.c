/* SPDX-License-Identifier: Apache-2.0 */
/* The order tree against a plain array, and the conversions of scores. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "keyspace/sorted_set/score.h"
#include "keyspace/store/order_tree.h"

#define IDS 30000u /* enough for two levels of branches */

struct model {
    struct order_tree tree;
    uint8_t names[IDS][2];
    double scores[IDS];
    bool is_present[IDS];
};

static struct bytes name_of(const void *context, uint32_t id)
{
    const struct model *m = context;
    assert_true(m->is_present[id]);
    return bytes_of(m->names[id], 2);
}

static struct order_key key_of(const struct model *m, enum order_by by, uint32_t id)
{
    return (struct order_key){ by, { m->scores[id], id }, bytes_of(m->names[id], 2), name_of, m };
}

static void toggle(struct model *m, uint32_t id, double score)
{
    if (!m->is_present[id]) m->scores[id] = score;
    const struct order_key key = key_of(m, ORDER_BY_SCORE_AND_NAME, id);
    if (m->is_present[id]) {
        order_tree_remove(&m->tree, &key);
        m->is_present[id] = false;
    } else {
        m->is_present[id] = order_tree_insert(&m->tree, &key) == ERR_OK;
    }
}

static void assert_agrees(const struct model *m, uint32_t id)
{
    const struct order_key key = key_of(m, ORDER_BY_SCORE_AND_NAME, id), by_score = key_of(m, ORDER_BY_SCORE, id);
    uint32_t count = 0, lower = 0, equal = 0, rank = 0, run;
    for (uint32_t i = 0; i < IDS; i++) {
        if (!m->is_present[i]) continue;
        count++;
        lower += m->scores[i] < m->scores[id];
        equal += m->scores[i] == m->scores[id];
        rank += m->scores[i] < m->scores[id] || (m->scores[i] == m->scores[id] && i < id);
    }
    assert_null(order_tree_check(&m->tree, &key));
    assert_int_equal(m->tree.count, count);
    assert_int_equal(order_tree_rank(&m->tree, &by_score, false), lower);
    assert_int_equal(order_tree_rank(&m->tree, &by_score, true), lower + equal);
    assert_int_equal(order_tree_rank(&m->tree, &key, false), rank);
    assert_int_equal(order_tree_find(&m->tree, &key) != NULL, m->is_present[id]);
    if (m->is_present[id]) assert_int_equal(order_tree_at(&m->tree, rank, &run)->id, id);
}

static void test_a_tree_grows_and_shrinks_while_allocations_fail(void **state)
{
    (void)state;
    static struct model m;
    struct random random;
    random_init(&random, 1);
    for (uint32_t id = 0; id < IDS; id++) memcpy(m.names[id], (uint8_t[]){ (uint8_t)(id >> 8), (uint8_t)id }, 2);
    for (uint32_t step = 0; step < 3 * IDS; step++) {
        if (step % 97 == 0) mem_fail_at(1 + random_below(&random, 3));
        toggle(&m, step < IDS ? step : (uint32_t)random_below(&random, IDS), (double)random_below(&random, 50));
        if (step % 15000 == 14999) assert_agrees(&m, (uint32_t)random_below(&random, IDS));
    }
    mem_fail_at(0);
    assert_int_equal(m.tree.height, 2);
    for (uint32_t step = 0; step < IDS; step++) {
        const uint32_t id = step * 7919 % IDS;
        if (m.is_present[id]) toggle(&m, id, 0);
        if (step % 3000 != 2900) continue;
        assert_agrees(&m, (uint32_t)random_below(&random, IDS));
        assert_true(m.tree.bytes < 24 * m.tree.count);
    }
    assert_null(m.tree.root);
    assert_int_equal(m.tree.bytes, 0);
}

static void test_every_score_reads_back(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 2);
    for (uint32_t i = 0; i < 60000; i++) {
        const uint64_t bits = random_u64(&random);
        double score;
        memcpy(&score, &bits, sizeof score);
        if (i % 2 > 0) score = (double)((int64_t)bits >> i % 64) / (double)(1 + random_below(&random, 1u << i % 31));
        if (__builtin_isnan(score)) score = i % 4 > 0 ? __builtin_inf() : -__builtin_inf();
        struct score_text room;
        const struct value value = value_of_score(score, &room);
        assert_true(score_of_value(&value) == score);
    }
}

static void test_a_decimal_reads_as_the_nearest_double(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 3);
    for (uint32_t i = 0; i < 60000; i++) {
        const int64_t whole = (int64_t)random_u64(&random) >> i % 64;
        const struct value value = value_of_decimal(decimal_make(whole, (int64_t)random_below(&random, DECIMAL_ONE)));
        struct decimal_text room;
        char text[sizeof room + 1] = { 0 };
        const struct bytes bytes = value_bytes(&value, &room);
        memcpy(text, bytes.ptr, bytes.len);
        assert_true(score_of_value(&value) == strtod(text, NULL));
    }
}

static void test_increments_become_the_decimals_that_were_written(void **state)
{
    (void)state;
    decimal d;
    assert_true(score_to_decimal(1000000.1, &d) && d == decimal_make(1000000, 100000000000));
    assert_true(score_to_decimal(-1e-12, &d) && d == -1);
    assert_true(score_to_decimal(2.0 / 3, &d) && d == 666666666667);
    assert_false(score_to_decimal(1.5e-12, &d) || score_to_decimal(1e19, &d) || score_to_decimal(__builtin_inf(), &d));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_tree_grows_and_shrinks_while_allocations_fail),
        cmocka_unit_test(test_every_score_reads_back),
        cmocka_unit_test(test_a_decimal_reads_as_the_nearest_double),
        cmocka_unit_test(test_increments_become_the_decimals_that_were_written),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
