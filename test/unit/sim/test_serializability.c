/* SPDX-License-Identifier: Apache-2.0 */
/* The checker of strict histories, on histories that are known to be right or wrong. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "sim/strict/serializability.h"

#define RESERVE .kind = OP_ADD, .amount = 100, .limit = 100
#define APPLIED .is_acknowledged = true, .effect = EFFECT_APPLIED
#define REJECTED .is_acknowledged = true, .effect = EFFECT_NONE
#define REPLAYED .is_acknowledged = true, .effect = EFFECT_REPLAYED
#define READ .kind = OP_READ, .is_acknowledged = true

/* Operations without times follow each other. */
static struct strict_history history_of(const struct strict_op *ops, size_t count)
{
    struct strict_history h = { .count = (uint32_t)count };
    for (uint32_t i = 0; i < count; i++) {
        h.ops[i] = ops[i];
        if (ops[i].sent == 0) h.ops[i].sent = 10 * (i + 1);
        if (ops[i].ended == 0) h.ops[i].ended = 10 * (i + 1) + 5;
    }
    return h;
}

static bool passes(struct strict_history h)
{
    uint32_t stuck;
    return history_is_serializable(&h, &stuck);
}

#define OPS(...) ((struct strict_op[]){ __VA_ARGS__ })
#define HISTORY(...) history_of(OPS(__VA_ARGS__), sizeof OPS(__VA_ARGS__) / sizeof(struct strict_op))

static void test_only_overlapping_operations_may_change_places(void **state)
{
    (void)state;
    assert_true(passes(HISTORY({ RESERVE, APPLIED, .ended = 21 }, { READ })));
    assert_false(passes(HISTORY({ RESERVE, APPLIED }, { READ })));
    assert_false(passes(HISTORY({ READ, .seen = { { 100, 0 } } }, { RESERVE, APPLIED })));
    assert_false(passes(HISTORY({ RESERVE, APPLIED, .ended = 21 }, { RESERVE, APPLIED })));
}

static void test_an_unknown_outcome_takes_effect_once_after_it_was_sent_or_never(void **state)
{
    (void)state;
    assert_true(passes(HISTORY({ RESERVE }, { READ })));
    assert_true(passes(HISTORY({ RESERVE }, { READ }, { READ, .seen = { { 100, 0 } } })));
    assert_false(passes(HISTORY({ RESERVE }, { READ, .seen = { { 100, 0 } } }, { READ })));
    assert_false(passes(HISTORY({ READ, .seen = { { 100, 0 } } }, { RESERVE })));
    assert_false(passes(HISTORY({ .kind = OP_ADD, .amount = 1, .limit = 9 }, { READ, .seen = { { 2, 0 } } })));
}

static void test_a_budget_is_granted_once(void **state)
{
    (void)state;
    assert_true(passes(HISTORY({ RESERVE, .id = 1 }, { RESERVE, .id = 2, APPLIED },
                               { RESERVE, .id = 1, REJECTED, .seen = { { 100, 0 } } })));
    assert_true(passes(HISTORY({ RESERVE, .id = 1 }, { RESERVE, .id = 2, REJECTED, .seen = { { 100, 0 } } },
                               { RESERVE, .id = 1, REPLAYED, .seen = { { 100, 0 } } })));
    assert_false(passes(HISTORY({ RESERVE, .id = 1 }, { RESERVE, .id = 2, APPLIED },
                                { RESERVE, .id = 1, REPLAYED, .seen = { { 100, 0 } } })));
    assert_false(passes(HISTORY({ RESERVE }, { RESERVE, APPLIED }, { READ, .seen = { { 200, 0 } } })));
}

static void test_a_rejected_resend_is_the_true_outcome(void **state)
{
    (void)state;
    struct strict_history h =
        HISTORY({ RESERVE, APPLIED }, { RESERVE, .id = 1 }, { RESERVE, .id = 1, REJECTED, .seen = { { 100, 0 } } },
                { .kind = OP_DELETE, APPLIED, .seen = { { 100, 0 } } }, { READ, .seen = { { 100, 0 } } });
    uint32_t stuck;
    assert_false(history_is_serializable(&h, &stuck));
    assert_int_equal(stuck, 4);
    h.ops[1].ended = 31; /* the first attempt could still have been on its way */
    assert_true(passes(h));
}

static void test_an_id_outlasts_a_deletion_unless_a_meter_keeps_it(void **state)
{
    (void)state;
    struct strict_history h =
        HISTORY({ RESERVE, .id = 1, APPLIED }, { .kind = OP_DELETE, APPLIED, .seen = { { 100, 0 } } },
                { RESERVE, .id = 1, APPLIED });
    assert_false(passes(h));
    h.deletion_forgets_ids = true;
    assert_true(passes(h));
}

static void test_a_lock_keeps_its_owner_and_its_ttl(void **state)
{
    (void)state;
    struct strict_history h =
        HISTORY({ .kind = OP_CREATE, .amount = 3, .ttl = 1 }, { .kind = OP_CREATE, .amount = 1, .ttl = 2, APPLIED },
                { READ, .seen = { { 1, 2 } } });
    assert_true(passes(h));
    h.ops[2].seen[0] = (struct model_key){ 3, 1 };
    assert_false(passes(h));
    h.ops[2].seen[0] = (struct model_key){ 1, 1 };
    assert_false(passes(h));
}

static void test_a_transfer_is_whole(void **state)
{
    (void)state;
    struct strict_history h =
        HISTORY({ RESERVE, APPLIED }, { .kind = OP_TRANSFER, .to = 1, .amount = 30, .limit = 100 },
                { READ, .seen = { { 70, 0 }, { 30, 0 } } });
    assert_true(passes(h));
    h.ops[2].seen[1].value = 0;
    assert_false(passes(h));
}

static void test_a_swap_and_a_pop_succeed_once(void **state)
{
    (void)state;
    const struct strict_op create = { .kind = OP_CREATE, .amount = 1, APPLIED };
    const struct strict_op swap = {
        .kind = OP_SWAP, .limit = 1, .amount = 2, APPLIED, .seen = { { 1, 0 } }, .ended = 99
    };
    const struct strict_op pop = { .kind = OP_POP, APPLIED, .seen = { { 1, 0 } }, .ended = 99 };
    assert_true(passes(HISTORY(create, swap, pop, { .kind = OP_POP, APPLIED, .seen = { { 2, 0 } } })));
    assert_false(passes(HISTORY(create, swap, swap)));
    assert_false(passes(HISTORY(create, pop, pop)));
}

/* A serial execution, in which requests overlap, some replies are lost, and some requests too. */
static struct strict_history random_history(struct random *r)
{
    struct strict_history h = { .count = HISTORY_OPS_MAX };
    struct model_key keys[HISTORY_KEYS] = { 0 };
    for (uint32_t i = 0; i < h.count; i++) {
        struct strict_op *op = &h.ops[i];
        op->kind = (enum strict_op_kind)random_below(r, OP_KINDS);
        op->key = (uint32_t)random_below(r, HISTORY_KEYS);
        op->to = (op->key + 1) % HISTORY_KEYS;
        op->amount = 1 + (int32_t)random_below(r, 2);
        op->limit = (int32_t)random_below(r, 6);
        op->sent = 100 + i - random_below(r, 5);
        op->ended = 101 + i + random_below(r, 5);
        op->is_acknowledged = i % 9 != 4;
        memcpy(op->seen, keys, sizeof keys);
        if (op->is_acknowledged || random_below(r, 2) == 0)
            op->effect = model_apply(keys, op) ? EFFECT_APPLIED : EFFECT_NONE;
    }
    return h;
}

static void test_serial_executions_pass_until_a_reply_is_changed(void **state)
{
    (void)state;
    struct random r;
    random_init(&r, 1);
    for (uint32_t i = 0; i < 100; i++) {
        struct strict_history h = random_history(&r);
        assert_true(passes(h));
        h.ops[9 * random_below(&r, 7)].seen[i % HISTORY_KEYS].value = 7; /* above every limit */
        assert_false(passes(h));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_overlapping_operations_may_change_places),
        cmocka_unit_test(test_an_unknown_outcome_takes_effect_once_after_it_was_sent_or_never),
        cmocka_unit_test(test_a_budget_is_granted_once),
        cmocka_unit_test(test_a_rejected_resend_is_the_true_outcome),
        cmocka_unit_test(test_an_id_outlasts_a_deletion_unless_a_meter_keeps_it),
        cmocka_unit_test(test_a_lock_keeps_its_owner_and_its_ttl),
        cmocka_unit_test(test_a_transfer_is_whole),
        cmocka_unit_test(test_a_swap_and_a_pop_succeed_once),
        cmocka_unit_test(test_serial_executions_pass_until_a_reply_is_changed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
