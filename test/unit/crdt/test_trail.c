/* SPDX-License-Identifier: Apache-2.0 */
/* Trails against a model that keeps the nonce of each single seq. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "crdt/incarnations.h"

#include <stdio.h>

/* "start:nonce start:nonce" */
static const char *boots_of(const struct incarnation_history *t)
{
    static char text[INCARNATIONS_MAX * 24];
    size_t at = 0;
    text[0] = '\0';
    for (uint32_t i = 0; i < t->count; i++)
        at += (size_t)snprintf(text + at, sizeof text - at, "%s%u:%u", i ? " " : "", (unsigned)t->incarnations[i].start,
                               (unsigned)t->incarnations[i].id);
    return text;
}

static void begin(struct incarnation_history *t, uint64_t start, uint64_t nonce)
{
    assert_ok(incarnations_extend(t, start, nonce));
}

static void test_a_boot_wrote_from_its_start_to_the_next(void **state)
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

static void test_a_boot_that_wrote_nothing_gives_its_place_away(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 };
    begin(&t, 0, 7);
    begin(&t, 10, 8);
    incarnations_set_finalized(&t, 11);
    begin(&t, 10, 9); /* nothing is settled about this one */
    assert_string_equal(boots_of(&t), "0:7 10:9");
    assert_true(t.finalized == 10 && t.voted == 10);
    begin(&t, 12, 10);
    begin(&t, 12, 11);
    assert_string_equal(boots_of(&t), "0:7 10:9 12:11");
    incarnations_release(&t);
}

static void begin_before_another(void *context)
{
    struct incarnation_history *t = context;
    assert_ok(incarnations_extend(t, 9, 1));
}

static void test_boots_only_rise(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 };
    begin(&t, 10, 8);
    assert_aborts(begin_before_another, &t);
    incarnations_release(&t);
}

static void test_the_oldest_become_one_that_fits_any(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 }, other = { 0 };
    uint64_t fork;
    for (uint64_t i = 0; i < INCARNATIONS_MAX; i++) begin(&t, 10 * i, 100 + i);
    assert_int_equal(incarnations_writer_at(&t, 1), 100);
    begin(&t, 10 * INCARNATIONS_MAX, 999);
    assert_int_equal(t.count, INCARNATIONS_MAX);
    assert_int_equal(incarnations_writer_at(&t, 1), 0);
    assert_int_equal(incarnations_writer_at(&t, 20), 0);
    assert_int_equal(incarnations_writer_at(&t, 21), 102);
    assert_int_equal(incarnations_writer_at(&t, 10 * INCARNATIONS_MAX + 1), 999);
    begin(&other, 0, 5);
    assert_false(incarnations_diverge(&t, 20, &other, 20, &fork));
    assert_int_equal(fork, 20);
    assert_true(incarnations_diverge(&t, 700, &other, 700, &fork));
    assert_int_equal(fork, 20);
    incarnations_release(&other);
    incarnations_release(&t);
}

static void test_firm_and_pledged_only_rise(void **state)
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
    assert_false(incarnations_have_provisional(&t, 0, 10)); /* 10 is where the next begins: seq 10 is not its */
    assert_true(incarnations_have_provisional(&t, 0, 11));
    incarnations_set_finalized(&t, 0);
    assert_int_equal(t.finalized, 1);
    incarnations_set_finalized(&t, 50); /* who settles that has pledged it */
    assert_true(t.finalized == 50 && t.voted == 50);
    assert_false(incarnations_have_provisional(&t, 0, UINT64_MAX));
    incarnations_release(&t);
}

static void test_an_entry_is_kept_if_a_loose_boot_began_between(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 };
    begin(&t, 0, 7);
    begin(&t, 10, 8);
    begin(&t, 20, 9);
    incarnations_set_finalized(&t, 10);
    assert_false(incarnations_have_provisional(&t, 3, 10)); /* both are of the first boot */
    assert_true(incarnations_have_provisional(&t, 3, 11));
    assert_true(incarnations_have_provisional(&t, 10, 11)); /* 10 is the last seq before the boot */
    assert_false(incarnations_have_provisional(&t, 11, 20));
    assert_true(incarnations_have_provisional(&t, 11, 21));
    incarnations_set_finalized(&t, 11);
    assert_false(incarnations_have_provisional(&t, 3, 11));
    assert_true(incarnations_have_provisional(&t, 3, 21));
    incarnations_set_finalized(&t, 21);
    assert_false(incarnations_have_provisional(&t, 3, 100));
    incarnations_release(&t);
}

static void test_the_last_boot_becomes_a_trail_of_its_own(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 }, rest = { 0 };
    begin(&t, 0, 7);
    begin(&t, 10, 8);
    begin(&t, 20, 9);
    incarnations_set_finalized(&t, 1);
    assert_ok(incarnations_reassign_last(&t, &rest));
    assert_string_equal(boots_of(&t), "0:7 10:8");
    assert_string_equal(boots_of(&rest), "0:9");
    assert_false(
        incarnations_have_provisional(&rest, 0, UINT64_MAX)); /* nobody else can begin an id made of its nonce */
    incarnations_release(&rest);
    assert_ok(incarnations_reassign_last(&t, &rest));
    incarnations_release(&rest);
    assert_ok(incarnations_reassign_last(&t, &rest)); /* all of it may go */
    assert_int_equal(t.count, 0);
    incarnations_release(&rest);
    incarnations_release(&t);
}

static void test_ids_of_parts_hang_on_replica_and_boot_alone(void **state)
{
    (void)state;
    const struct id128 a = { { 1 } }, b = { { 2 } };
    struct id128 a7 = incarnations_reassigned_id(&a, 7), again = incarnations_reassigned_id(&a, 7);
    struct id128 a8 = incarnations_reassigned_id(&a, 8), b7 = incarnations_reassigned_id(&b, 7);
    assert_true(id128_equal(&a7, &again));
    assert_false(id128_equal(&a7, &a8) || id128_equal(&a7, &b7) || id128_equal(&a7, &a));
    /* For ever: other nodes, versions and machines come to the same. */
    static const uint8_t expected[16] = { 0xfb, 0x77, 0xcd, 0x9c, 0x51, 0x8c, 0x0f, 0x8a,
                                          0x51, 0xe6, 0x54, 0x87, 0x5c, 0xb5, 0xac, 0xb9 };
    assert_memory_equal(a7.bytes, expected, sizeof expected);
}

/* --- by chance --- */

#define SEQS 60u

/* Who wrote each seq, and who began after which. */
struct model {
    uint64_t nonces[SEQS + 1];
    uint64_t known;
};

/* Goes on from where the model is: some boots, some of which write nothing. */
static void write_on(struct random *random, struct model *m, struct incarnation_history *t, uint64_t to)
{
    while (m->known < to) {
        uint64_t nonce = 1 + random_u64(random) / 2;
        begin(t, m->known, nonce);
        uint64_t count = random_below(random, 9);
        for (uint64_t i = 0; i < count && m->known < to; i++) m->nonces[++m->known] = nonce;
    }
}

static void check_model(const struct incarnation_history *t, const struct model *m)
{
    for (uint64_t seq = 1; seq <= m->known; seq++) {
        assert_true(incarnations_writer_at(t, seq) == m->nonces[seq]);
        uint64_t end = incarnations_end_after(t, seq - 1);
        for (uint64_t same = seq; same <= m->known && same <= end; same++)
            assert_true(m->nonces[same] == m->nonces[seq]);
        if (end < m->known) assert_true(m->nonces[end + 1] != m->nonces[seq]);
    }
}

static void check_fork(const struct incarnation_history *a, const struct model *ma, const struct incarnation_history *b,
                       const struct model *mb)
{
    uint64_t common = ma->known < mb->known ? ma->known : mb->known, expected = 0, fork = 99;
    while (expected < common && ma->nonces[expected + 1] == mb->nonces[expected + 1]) expected++;
    assert_true(incarnations_diverge(a, ma->known, b, mb->known, &fork) == (expected < common));
    assert_int_equal(fork, expected);
    assert_true(incarnations_diverge(b, mb->known, a, ma->known, &fork) == (expected < common));
    assert_int_equal(fork, expected);
    if (expected == common) return;
    /* At least one of the two histories began anew right there: it can be told apart. */
    assert_true(incarnations_find_start(a, fork) || incarnations_find_start(b, fork));
}

/* A copy of a trail as the disk of `known` has it. */
static void copy_up_to(const struct incarnation_history *t, uint64_t known, struct incarnation_history *ret_copy)
{
    *ret_copy = (struct incarnation_history){ 0 };
    for (uint32_t i = 0; i < t->count && t->incarnations[i].start < known; i++)
        begin(ret_copy, t->incarnations[i].start, t->incarnations[i].id);
}

static void test_forks_are_found_wherever_they_are(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3000; seed++) {
        struct random random;
        struct incarnation_history a = { 0 }, b;
        struct model ma = { 0 }, mb;
        random_init(&random, seed);
        write_on(&random, &ma, &a, random_below(&random, SEQS + 1));
        check_model(&a, &ma);
        mb = ma;
        mb.known = random_below(&random, ma.known + 1); /* an old disk, or a copy of a running process's */
        copy_up_to(&a, mb.known, &b);
        check_fork(&a, &ma, &b, &mb);
        write_on(&random, &mb, &b, mb.known + random_below(&random, SEQS + 1 - mb.known));
        check_model(&b, &mb);
        check_fork(&a, &ma, &b, &mb);
        /* The same with holders that lag behind. */
        for (int i = 0; i < 5; i++) {
            struct model pa = ma, pb = mb;
            pa.known = random_below(&random, ma.known + 1);
            pb.known = random_below(&random, mb.known + 1);
            check_fork(&a, &pa, &b, &pb);
        }
        incarnations_release(&a);
        incarnations_release(&b);
    }
}

static enum err story_of_a_trail(void *context)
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
    assert_true(each_allocation_fails(story_of_a_trail, NULL) > 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_boot_wrote_from_its_start_to_the_next),
        cmocka_unit_test(test_a_boot_that_wrote_nothing_gives_its_place_away),
        cmocka_unit_test(test_boots_only_rise),
        cmocka_unit_test(test_the_oldest_become_one_that_fits_any),
        cmocka_unit_test(test_firm_and_pledged_only_rise),
        cmocka_unit_test(test_an_entry_is_kept_if_a_loose_boot_began_between),
        cmocka_unit_test(test_the_last_boot_becomes_a_trail_of_its_own),
        cmocka_unit_test(test_ids_of_parts_hang_on_replica_and_boot_alone),
        cmocka_unit_test(test_forks_are_found_wherever_they_are),
        cmocka_unit_test(test_any_allocation_may_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
