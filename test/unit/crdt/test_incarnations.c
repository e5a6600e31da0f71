/* SPDX-License-Identifier: Apache-2.0 */
/* Incarnation histories, checked against a model that stores the incarnation ID of every seq. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "crdt/incarnations.h"

#include <stdio.h>

/* Formats a history as "start:id start:id". */
static const char *format_history(const struct incarnation_history *t)
{
    static char text[INCARNATIONS_MAX * 24];
    size_t at = 0;
    text[0] = '\0';
    for (uint32_t i = 0; i < t->count; i++)
        at += (size_t)snprintf(text + at, sizeof text - at, "%s%u:%u", i ? " " : "", (unsigned)t->incarnations[i].start,
                               (unsigned)t->incarnations[i].id);
    return text;
}

static void begin(struct incarnation_history *t, uint64_t start, uint64_t id)
{
    assert_ok(incarnations_extend(t, start, id));
}

static void test_an_incarnation_covers_the_seqs_up_to_the_next(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 };
    assert_int_equal(incarnations_writer_at(&t, 1), 0);
    assert_true(incarnations_end_after(&t, 0) == UINT64_MAX);
    begin(&t, 0, 7);
    begin(&t, 10, 8);
    begin(&t, 15, 9);
    assert_int_equal(incarnations_writer_at(&t, 0), 0);
    assert_int_equal(incarnations_writer_at(&t, 1), 7);
    assert_int_equal(incarnations_writer_at(&t, 10), 7);
    assert_int_equal(incarnations_writer_at(&t, 11), 8);
    assert_int_equal(incarnations_writer_at(&t, 15), 8);
    assert_int_equal(incarnations_writer_at(&t, UINT64_MAX), 9);
    assert_int_equal(incarnations_end_after(&t, 0), 10);
    assert_int_equal(incarnations_end_after(&t, 9), 10);
    assert_int_equal(incarnations_end_after(&t, 10), 15);
    assert_true(incarnations_end_after(&t, 15) == UINT64_MAX && incarnations_end_after(&t, UINT64_MAX) == UINT64_MAX);
    assert_int_equal(incarnations_find_start(&t, 10)->id, 8);
    assert_null(incarnations_find_start(&t, 11));
    incarnations_release(&t);
    assert_int_equal(t.count, 0);
}

static void test_an_incarnation_without_writes_is_replaced(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 };
    begin(&t, 0, 7);
    begin(&t, 10, 8);
    incarnations_set_finalized(&t, 11);
    begin(&t, 10, 9); /* the replacement starts out provisional */
    assert_string_equal(format_history(&t), "0:7 10:9");
    assert_true(t.finalized == 10 && t.voted == 10);
    begin(&t, 12, 10);
    begin(&t, 12, 11);
    assert_string_equal(format_history(&t), "0:7 10:9 12:11");
    incarnations_release(&t);
}

static void begin_before_another(void *context)
{
    struct incarnation_history *t = context;
    assert_ok(incarnations_extend(t, 9, 1));
}

static void test_an_incarnation_cannot_start_before_the_last(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 };
    begin(&t, 10, 8);
    assert_aborts(begin_before_another, &t);
    incarnations_release(&t);
}

static void test_the_oldest_incarnations_merge_into_a_wildcard(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 }, other = { 0 };
    uint64_t divergence;
    for (uint64_t i = 0; i < INCARNATIONS_MAX; i++) begin(&t, 10 * i, 100 + i);
    assert_int_equal(incarnations_writer_at(&t, 1), 100);
    begin(&t, 10 * INCARNATIONS_MAX, 999);
    assert_int_equal(t.count, INCARNATIONS_MAX);
    assert_int_equal(incarnations_writer_at(&t, 1), 0);
    assert_int_equal(incarnations_writer_at(&t, 20), 0);
    assert_int_equal(incarnations_writer_at(&t, 21), 102);
    assert_int_equal(incarnations_writer_at(&t, 10 * INCARNATIONS_MAX + 1), 999);
    begin(&other, 0, 5);
    assert_false(incarnations_diverge(&t, 20, &other, 20, &divergence));
    assert_int_equal(divergence, 20);
    assert_true(incarnations_diverge(&t, 700, &other, 700, &divergence));
    assert_int_equal(divergence, 20);
    incarnations_release(&other);
    incarnations_release(&t);
}

static void test_finalized_and_voted_only_rise(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 };
    begin(&t, 0, 7);
    begin(&t, 10, 8);
    assert_true(incarnations_have_provisional(&t, 0, 1));
    incarnations_set_voted(&t, 11);
    assert_true(t.finalized == 0 && t.voted == 11);
    incarnations_set_voted(&t, 5);
    assert_int_equal(t.voted, 11);
    incarnations_set_finalized(&t, 1);
    assert_true(t.finalized == 1 && t.voted == 11);
    assert_false(incarnations_have_provisional(&t, 0, 10)); /* the next one's first seq is 11 */
    assert_true(incarnations_have_provisional(&t, 0, 11));
    incarnations_set_finalized(&t, 0);
    assert_int_equal(t.finalized, 1);
    incarnations_set_finalized(&t, 50); /* finalizing implies a vote */
    assert_true(t.finalized == 50 && t.voted == 50);
    assert_false(incarnations_have_provisional(&t, 0, UINT64_MAX));
    incarnations_release(&t);
}

static void test_a_range_is_provisional_if_a_provisional_incarnation_starts_in_it(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 };
    begin(&t, 0, 7);
    begin(&t, 10, 8);
    begin(&t, 20, 9);
    incarnations_set_finalized(&t, 10);
    assert_false(incarnations_have_provisional(&t, 3, 10)); /* both are in the first incarnation */
    assert_true(incarnations_have_provisional(&t, 3, 11));
    assert_true(incarnations_have_provisional(&t, 10, 11)); /* 10 is the last seq before the second */
    assert_false(incarnations_have_provisional(&t, 11, 20));
    assert_true(incarnations_have_provisional(&t, 11, 21));
    incarnations_set_finalized(&t, 11);
    assert_false(incarnations_have_provisional(&t, 3, 11));
    assert_true(incarnations_have_provisional(&t, 3, 21));
    incarnations_set_finalized(&t, 21);
    assert_false(incarnations_have_provisional(&t, 3, 100));
    incarnations_release(&t);
}

static void test_the_last_incarnation_moves_to_a_new_history(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 }, rest = { 0 };
    begin(&t, 0, 7);
    begin(&t, 10, 8);
    begin(&t, 20, 9);
    incarnations_set_finalized(&t, 1);
    assert_ok(incarnations_reassign_last(&t, &rest));
    assert_string_equal(format_history(&t), "0:7 10:8");
    assert_string_equal(format_history(&rest), "0:9");
    assert_false(incarnations_have_provisional(&rest, 0, UINT64_MAX)); /* the new replica ID cannot diverge */
    incarnations_release(&rest);
    assert_ok(incarnations_reassign_last(&t, &rest));
    incarnations_release(&rest);
    assert_ok(incarnations_reassign_last(&t, &rest)); /* even the first can be reassigned */
    assert_int_equal(t.count, 0);
    incarnations_release(&rest);
    incarnations_release(&t);
}

static void test_reassigned_id_depends_only_on_replica_and_incarnation(void **state)
{
    (void)state;
    const struct id128 a = { { 1 } }, b = { { 2 } };
    struct id128 a7 = incarnations_reassigned_id(&a, 7), again = incarnations_reassigned_id(&a, 7);
    struct id128 a8 = incarnations_reassigned_id(&a, 8), b7 = incarnations_reassigned_id(&b, 7);
    assert_true(id128_equal(&a7, &again));
    assert_false(id128_equal(&a7, &a8) || id128_equal(&a7, &b7) || id128_equal(&a7, &a));
    /* The derivation must never change: all nodes, releases and architectures have to agree on it. */
    static const uint8_t expected[16] = { 0xfb, 0x77, 0xcd, 0x9c, 0x51, 0x8c, 0x0f, 0x8a,
                                          0x51, 0xe6, 0x54, 0x87, 0x5c, 0xb5, 0xac, 0xb9 };
    assert_memory_equal(a7.bytes, expected, sizeof expected);
}

/* --- Random histories --- */

#define SEQS 60u

/* The incarnation that wrote each seq, up to `known`. */
struct model {
    uint64_t writers[SEQS + 1];
    uint64_t known;
};

/* Extends the model and the history to seq `to` with random incarnations, some of which write nothing. */
static void extend_randomly(struct random *random, struct model *m, struct incarnation_history *t, uint64_t to)
{
    while (m->known < to) {
        uint64_t id = 1 + random_u64(random) / 2;
        begin(t, m->known, id);
        uint64_t count = random_below(random, 9);
        for (uint64_t i = 0; i < count && m->known < to; i++) m->writers[++m->known] = id;
    }
}

static void check_model(const struct incarnation_history *t, const struct model *m)
{
    for (uint64_t seq = 1; seq <= m->known; seq++) {
        assert_true(incarnations_writer_at(t, seq) == m->writers[seq]);
        uint64_t end = incarnations_end_after(t, seq - 1);
        for (uint64_t same = seq; same <= m->known && same <= end; same++)
            assert_true(m->writers[same] == m->writers[seq]);
        if (end < m->known) assert_true(m->writers[end + 1] != m->writers[seq]);
    }
}

static void check_divergence(const struct incarnation_history *a, const struct model *ma,
                             const struct incarnation_history *b, const struct model *mb)
{
    uint64_t common = ma->known < mb->known ? ma->known : mb->known, expected = 0, divergence = 99;
    while (expected < common && ma->writers[expected + 1] == mb->writers[expected + 1]) expected++;
    assert_true(incarnations_diverge(a, ma->known, b, mb->known, &divergence) == (expected < common));
    assert_int_equal(divergence, expected);
    assert_true(incarnations_diverge(b, mb->known, a, ma->known, &divergence) == (expected < common));
    assert_int_equal(divergence, expected);
    if (expected == common) return;
    /* In at least one of the histories an incarnation starts exactly there, so it can be reassigned. */
    assert_true(incarnations_find_start(a, divergence) || incarnations_find_start(b, divergence));
}

/* Copies the history as a disk that ends at seq `known` would have it. */
static void copy_up_to(const struct incarnation_history *t, uint64_t known, struct incarnation_history *ret_copy)
{
    *ret_copy = (struct incarnation_history){ 0 };
    for (uint32_t i = 0; i < t->count && t->incarnations[i].start < known; i++)
        begin(ret_copy, t->incarnations[i].start, t->incarnations[i].id);
}

static void test_divergence_is_found_at_any_seq(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3000; seed++) {
        struct random random;
        struct incarnation_history a = { 0 }, b;
        struct model ma = { 0 }, mb;
        random_init(&random, seed);
        extend_randomly(&random, &ma, &a, random_below(&random, SEQS + 1));
        check_model(&a, &ma);
        mb = ma;
        mb.known = random_below(&random, ma.known + 1); /* an old disk, or a copy of a live one */
        copy_up_to(&a, mb.known, &b);
        check_divergence(&a, &ma, &b, &mb);
        extend_randomly(&random, &mb, &b, mb.known + random_below(&random, SEQS + 1 - mb.known));
        check_model(&b, &mb);
        check_divergence(&a, &ma, &b, &mb);
        /* The same on nodes that lag behind. */
        for (int i = 0; i < 5; i++) {
            struct model pa = ma, pb = mb;
            pa.known = random_below(&random, ma.known + 1);
            pb.known = random_below(&random, mb.known + 1);
            check_divergence(&a, &pa, &b, &pb);
        }
        incarnations_release(&a);
        incarnations_release(&b);
    }
}

static enum err extend_and_reassign(void *context)
{
    (void)context;
    struct incarnation_history t = { 0 }, rest = { 0 };
    enum err err = ERR_OK;
    for (uint64_t i = 0; err == ERR_OK && i < 10; i++) {
        err = incarnations_extend(&t, i, i + 1);
        if (err != ERR_OK) assert_int_equal(t.count, i);
    }
    if (err == ERR_OK) {
        err = incarnations_reassign_last(&t, &rest);
        assert_int_equal(t.count, err == ERR_OK ? 9 : 10);
    }
    incarnations_release(&rest);
    incarnations_release(&t);
    return err;
}

static void test_any_allocation_may_fail(void **state)
{
    (void)state;
    assert_true(each_allocation_fails(extend_and_reassign, NULL) > 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_incarnation_covers_the_seqs_up_to_the_next),
        cmocka_unit_test(test_an_incarnation_without_writes_is_replaced),
        cmocka_unit_test(test_an_incarnation_cannot_start_before_the_last),
        cmocka_unit_test(test_the_oldest_incarnations_merge_into_a_wildcard),
        cmocka_unit_test(test_finalized_and_voted_only_rise),
        cmocka_unit_test(test_a_range_is_provisional_if_a_provisional_incarnation_starts_in_it),
        cmocka_unit_test(test_the_last_incarnation_moves_to_a_new_history),
        cmocka_unit_test(test_reassigned_id_depends_only_on_replica_and_incarnation),
        cmocka_unit_test(test_divergence_is_found_at_any_seq),
        cmocka_unit_test(test_any_allocation_may_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
