/* SPDX-License-Identifier: Apache-2.0 */
/* Sorted sets on several keyspaces. cluster_check compares every score index with the stored members. */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "keyspace/algebra/algebra.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/sorted_set/sorted_set.h"

#define LARGE (KEY_ATOMIC_MEMBERS_MAX + 1000)

static const struct sorted_range everything = { RANGE_BY_RANK, .high.rank = -1 };
static struct cluster c;
static struct node *const a = &c.nodes[0], *const b = &c.nodes[1];

static int start(void **state)
{
    (void)state;
    cluster_start_all(&c, 3);
    return 0;
}

static int finish(void **state)
{
    (void)state;
    cluster_check(&c);
    assert_true(cluster_flush_frees_everything(&c));
    cluster_release(&c);
    return 0;
}

static struct key_ref key_on(const struct node *n, const char *name)
{
    (void)cluster_advance_clock(&c, n);
    return key_in_db(bytes_of_text(name), keyspace_hash_key(n->keyspace, bytes_of_text(name)), 0);
}

static enum err try_write(struct node *n, struct member_write write, uint32_t member, double score)
{
    const struct key_ref key = key_on(n, "z");
    struct member_value one = { .name = bytes_of(&member, sizeof member), .score = score };
    struct read_result set;
    c.now_us++;
    return keyspace_members_write(n->keyspace, &key, KEY_SORTED_SET, &write, &one, 1, &set);
}

static void change(struct node *n, enum change_kind kind, uint32_t member, double score)
{
    assert_ok(try_write(n, (struct member_write){ .kind = kind }, member, score));
}

static void expire(struct node *n, uint64_t ms)
{
    const struct key_ref key = key_on(n, "z");
    const struct change what = { CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ms, .any_type = true };
    struct changed changed;
    assert_ok(keyspace_change(n->keyspace, key.hash, key.name, &what, &changed));
}

struct summary {
    uint32_t count;
    double sum;
};

/* Reads the remaining pages, which must be in order. */
static struct summary summarize(struct scored_page *page)
{
    struct summary s = { 0 };
    for (double last = -__builtin_inf();;) {
        for (struct member_value m; scored_page_next(page, &m); last = m.score) {
            assert_true(m.score >= last);
            s.count++;
            s.sum += m.score;
        }
        if (!page->rest) break;
        assert_ok(scored_page_advance(page));
    }
    assert_int_equal(page->count, s.count);
    scored_page_release(page);
    return s;
}

static struct summary read_all(const struct node *n)
{
    const struct key_ref key = key_on(n, "z");
    struct scored_page page = { 0 };
    struct read_result set;
    assert_ok(keyspace_range_read(n->keyspace, &key, &everything, &page, &set));
    const struct summary s = summarize(&page);
    assert_int_equal(s.count, set.value);
    return s;
}

static void assert_holds(const struct node *n, uint32_t count, double sum)
{
    const struct summary s = read_all(n);
    assert_int_equal(s.count, count);
    assert_true(s.sum == sum);
}

static void collect_garbage(void)
{
    for (uint32_t round = 0; round < 5; round++) {
        cluster_sync(&c);
        for (struct node *n = c.nodes; n < c.nodes + c.count; n++) {
            for (uint32_t other = 0; other < c.count; other++) cluster_poll(&c, n, &c.nodes[other]);
            cluster_collect(&c, n);
        }
    }
}

static void test_increments_add_up_and_an_add_survives_a_concurrent_removal(void **state)
{
    (void)state;
    for (uint32_t member = 1; member <= 4; member++) change(a, CHANGE_SET, member, 10);
    cluster_sync(&c);
    change(b, CHANGE_SET, 1, 10);
    change(b, CHANGE_ADD, 2, 2);
    change(b, CHANGE_ADD, 4, 0.2);
    for (uint32_t member = 1; member <= 3; member++) change(a, CHANGE_DELETE, member, 0);
    change(a, CHANGE_ADD, 4, 0.3);
    collect_garbage();
    for (uint32_t i = 0; i < c.count; i++) assert_holds(&c.nodes[i], 3, 10 + 2 + 10.5);
}

static void test_a_late_extension_brings_members_back_in_order(void **state)
{
    (void)state;
    for (uint32_t member = 0; member < LARGE; member++) change(a, CHANGE_ADD, member, 1);
    expire(a, 100);
    cluster_sync(&c);
    expire(a, 1000);
    c.now_us += 200000;
    change(b, CHANGE_ADD, 7, 5);
    assert_holds(b, 1, 5);
    cluster_sync(&c);
    const struct key_ref key = key_on(b, "z");
    const struct sorted_range best = { RANGE_BY_SCORE, .low.score = 6, .high.score = 6, .defers = true };
    struct rank_span span;
    struct read_result set;
    assert_err(keyspace_range_locate(b->keyspace, &key, &best, &span, &set), ERR_PARTIAL);
    change(b, CHANGE_DELETE, 1, 0);
    change(b, CHANGE_DELETE, LARGE - 1, 0);
    while (!keyspace_sort_step(b->keyspace, &key)) cluster_check(&c);
    assert_ok(keyspace_range_locate(b->keyspace, &key, &best, &span, &set));
    assert_true(span.first == LARGE - 3 && span.count == 1);
    assert_holds(b, LARGE - 2, LARGE - 2 + 5);
}

static void test_a_large_read_ignores_later_moves_and_skips_reused_cells(void **state)
{
    (void)state;
    for (uint32_t member = 0; member < LARGE; member++) change(a, CHANGE_SET, member, member);
    const struct key_ref key = key_on(a, "z");
    struct scored_page page = { 0 };
    struct read_result set;
    assert_ok(keyspace_range_read(a->keyspace, &key, &everything, &page, &set));
    change(a, CHANGE_ADD, 0, LARGE);
    change(a, CHANGE_SET, LARGE - 2, -1);
    change(a, CHANGE_DELETE, LARGE - 1, 0);
    collect_garbage();
    change(a, CHANGE_SET, LARGE, 0.5);
    const struct summary s = summarize(&page);
    assert_true(s.count == LARGE - 1 && s.sum == 0.5 * (LARGE - 1) * (LARGE - 2));
}

static void test_a_large_removal_spares_a_member_that_has_moved(void **state)
{
    (void)state;
    for (uint32_t member = 0; member < LARGE; member++) change(a, CHANGE_SET, member, member);
    const struct key_ref key = key_on(a, "z");
    struct scored_page page = { 0 };
    struct key_job *job;
    uint64_t commit;
    assert_ok(keyspace_range_remove(a->keyspace, &key, &everything, RANGE_POP, &page, &commit, &job));
    assert_ok(key_job_step(job));
    change(a, CHANGE_SET, LARGE - 1, 0.5);
    assert_ok(key_job_finish(job, &commit));
    assert_int_equal(summarize(&page).count, LARGE - 1);
    assert_holds(a, 1, 0.5);
}

static void test_a_range_waits_for_the_commit_of_an_increment(void **state)
{
    (void)state;
    change(a, CHANGE_ADD, 1, 1);
    change(a, CHANGE_ADD, 2, 2);
    cluster_sync(&c);
    const struct key_ref key = key_on(a, "z");
    struct rank_span span;
    struct read_result before, after;
    assert_ok(keyspace_range_locate(a->keyspace, &key, &everything, &span, &before));
    change(a, CHANGE_ADD, 1, 5);
    assert_ok(keyspace_range_locate(a->keyspace, &key, &everything, &span, &after));
    assert_true(after.commit > before.commit);
}

/* Collects as if the third node were excused. Returns the number of counters that `n` examined. */
static uint32_t collect_in_outage(struct node *n, uint64_t contact_ms)
{
    const uint64_t stable[] = { 0, a->seq, b->seq, c.nodes[2].seq };
    struct gc_pass t = { { stable, 4, n->seq, .delivered_ms = UINT64_MAX, .contact_ms = contact_ms },
                         .round = ++n->rounds,
                         .cells_max = UINT32_MAX,
                         .may_drop = true };
    cluster_sync_pair(&c, a, b);
    assert_ok(keyspace_collect(n->keyspace, &t));
    return UINT32_MAX - t.cells_max;
}

static uint32_t stored_members(const struct node *n)
{
    const struct key_ref key = key_on(n, "z");
    const struct open_key o = key_lock(n->keyspace, &key);
    const uint32_t count = cell_set_count(&key_collection(&o)->members);
    key_unlock(&o);
    return count;
}

static void test_an_outage_keeps_only_the_absent_node_s_members_and_stops_scanning_them(void **state)
{
    (void)state;
    for (uint32_t member = 0; member < 30; member++) change(&c.nodes[2], CHANGE_SET, member, 1);
    cluster_sync(&c);
    const uint64_t contact_ms = c.now_us / 1000 + 2000;
    c.now_us += 5000000;
    for (uint32_t member = 30; member < 90; member++) change(member % 2 > 0 ? a : b, CHANGE_SET, member, 1);
    (void)collect_in_outage(a, contact_ms);
    for (uint32_t member = 0; member < 90; member++) change(a, CHANGE_DELETE, member, 0);
    for (uint32_t round = 0; round < 20; round++) (void)collect_in_outage(round % 2 > 0 ? a : b, contact_ms);
    assert_int_equal(stored_members(a), 30);
    assert_int_equal(collect_in_outage(a, contact_ms), 0);
    assert_true(keyspace_has_garbage(a->keyspace));
    assert_true(collect_in_outage(a, 0) >= 30);
}

static void test_an_outage_keeps_the_removals_that_the_absent_node_may_have(void **state)
{
    (void)state;
    for (uint32_t member = 0; member < 10; member++) change(b, CHANGE_SET, member, 1);
    cluster_sync(&c);
    for (uint32_t member = 0; member < 10; member++) change(a, CHANGE_DELETE, member, 0);
    cluster_sync(&c);
    const uint64_t contact_ms = c.now_us / 1000 + 2000;
    c.now_us += 5000000;
    for (uint32_t member = 10; member < 30; member++) change(b, CHANGE_SET, member, 1);
    (void)collect_in_outage(a, contact_ms);
    for (uint32_t member = 10; member < 30; member++) change(a, CHANGE_DELETE, member, 0);
    for (uint32_t round = 0; round < 10; round++) {
        (void)collect_in_outage(b, contact_ms);
        (void)collect_in_outage(a, contact_ms);
    }
    assert_int_equal(stored_members(a), 10);
    assert_int_equal(collect_in_outage(a, contact_ms), 0);
}

static enum err random_write(struct node *n, struct random *random, uint32_t members)
{
    static const double scores[] = { 1, 1, 2, -3, 0.25, 1e-30, 1e19 };
    const struct key_ref key = key_on(n, "z");
    const uint32_t what = (uint32_t)random_below(random, 100), member = (uint32_t)random_below(random, members);
    struct member_write write = { .kind = what < 60 ? CHANGE_ADD : what < 85 ? CHANGE_SET : CHANGE_DELETE };
    if (what % 10 == 0) write.conditions = IF_ABSENT;
    if (what % 16 == 0) write.ttl_ms = 300 + random_below(random, 900);
    if (what < 98) return try_write(n, write, member, scores[random_below(random, what < 40 ? 4 : 7)]);
    struct scored_page page = { 0 };
    uint64_t commit;
    const struct sorted_range range = { RANGE_BY_RANK, .low.rank = member, .high.rank = member + 5 };
    const struct weighted_key twice[] = { { key, 1 }, { key, 0.5 } };
    const struct combination sum = { .kind = COMBINE_UNION, .type = KEY_SORTED_SET, .sources = twice, .count = 2 };
    struct combine_outcome outcome;
    const enum err err = member % 8 > 0
                             ? keyspace_range_remove(n->keyspace, &key, &range, RANGE_POP, &page, &commit, NULL)
                             : keyspace_combine_store(n->keyspace, &sum, &key, &page, &outcome, NULL);
    scored_page_release(&page);
    return err;
}

static void random_run(uint64_t seed)
{
    struct random random;
    random_init(&random, seed);
    for (uint32_t step = 1; step <= 600; step++) {
        struct node *n = &c.nodes[random_below(&random, c.count)];
        if (step % 5 == 0) mem_fail_at(1 + random_below(&random, 6));
        const enum err err = random_write(n, &random, seed % 2 > 0 ? 6 : 300);
        mem_fail_at(0);
        assert_true(err == ERR_OK || (err == ERR_NOMEM && step % 5 == 0));
        if (step % 10 > 0) continue;
        c.now_us += random_below(&random, seed % 2 > 0 ? 400000 : 40000);
        if (step % 20 == 0) cluster_sync_pair(&c, n, &c.nodes[(n->index + 1) % c.count]);
        if (step % 200 == 0) collect_garbage();
        (void)read_all(n);
        cluster_check(&c);
    }
    const struct summary expected = read_all(a);
    struct node restarted;
    cluster_restart(&c, b, &restarted);
    assert_holds(b, expected.count, expected.sum);
    assert_holds(&restarted, expected.count, expected.sum);
    assert_null(keyspace_check(restarted.keyspace));
    keyspace_free(restarted.keyspace);
    replicas_free(restarted.replicas);
}

static void test_the_order_follows_random_writes_merges_and_expiry(void **state)
{
    for (uint64_t seed = 0; seed < 12; seed++) {
        (void)start(state);
        random_run(seed);
        (void)finish(state);
    }
}

#define ON_A_CLUSTER(test) cmocka_unit_test_setup_teardown(test, start, finish)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_CLUSTER(test_increments_add_up_and_an_add_survives_a_concurrent_removal),
        ON_A_CLUSTER(test_a_late_extension_brings_members_back_in_order),
        ON_A_CLUSTER(test_a_large_read_ignores_later_moves_and_skips_reused_cells),
        ON_A_CLUSTER(test_a_large_removal_spares_a_member_that_has_moved),
        ON_A_CLUSTER(test_a_range_waits_for_the_commit_of_an_increment),
        ON_A_CLUSTER(test_an_outage_keeps_only_the_absent_node_s_members_and_stops_scanning_them),
        ON_A_CLUSTER(test_an_outage_keeps_the_removals_that_the_absent_node_may_have),
        cmocka_unit_test(test_the_order_follows_random_writes_merges_and_expiry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
