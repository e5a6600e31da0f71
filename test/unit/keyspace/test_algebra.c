/* SPDX-License-Identifier: Apache-2.0 */
/* Unions, intersections and differences, also of sources that change between two steps. */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "keyspace/algebra/algebra.h"
#include "keyspace/algebra/member_table.h"

#define LARGE (KEY_ATOMIC_MEMBERS_MAX + 1000)

static struct cluster c;
static struct node *const a = &c.nodes[0], *const b = &c.nodes[1];

static int start(void **state)
{
    (void)state;
    c = (struct cluster){ 0 };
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
    c.now_us++;
    (void)cluster_advance_clock(&c, n);
    return key_in_db(bytes_of_text(name), keyspace_hash_key(n->keyspace, bytes_of_text(name)), 0);
}

/* A member's name is a number, which is also its score. Returns the commit of the write. */
static uint64_t write_member(struct node *n, const char *name, enum key_type type, enum change_kind kind, uint32_t id)
{
    const struct key_ref key = key_on(n, name);
    struct member_value one = { .name = bytes_of(&id, sizeof id), .score = id };
    struct read_result set;
    assert_ok(keyspace_members_write(n->keyspace, &key, type, &(struct member_write){ .kind = kind }, &one, 1, &set));
    return set.commit;
}

static void add_range(struct node *n, const char *name, enum key_type type, uint32_t from, uint32_t to)
{
    for (uint32_t id = from; id < to; id++) (void)write_member(n, name, type, CHANGE_SET, id);
}

static void change_key(struct node *n, const char *name, struct change what)
{
    const struct key_ref key = key_on(n, name);
    struct changed changed;
    what.any_type = true;
    assert_ok(keyspace_change(n->keyspace, key.hash, key.name, &what, &changed));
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

/* Begins to combine "x" and "y", which may be of either type. */
static struct combiner *begin(struct node *n, struct combination what, bool is_ordered, uint64_t *ret_commit)
{
    const struct weighted_key sources[] = { { key_on(n, "x"), 1 }, { key_on(n, "y"), 1 } };
    struct combine_outcome outcome;
    struct combiner *combiner;
    what.type = KEY_SORTED_SET;
    what.sources = sources;
    what.count = 2;
    assert_ok(keyspace_combine(n->keyspace, &what, is_ordered, &outcome, &combiner));
    if (ret_commit) *ret_commit = outcome.commit;
    return combiner;
}

static uint32_t complete(struct combiner *combiner)
{
    enum err err = ERR_PARTIAL;
    while (err == ERR_PARTIAL) err = combiner_step(combiner, &(uint64_t){ 0 });
    assert_ok(err);
    return combiner_count(combiner);
}

static struct combiner *begin_count(struct node *n, uint64_t limit)
{
    const struct combination what = { .kind = COMBINE_INTERSECTION, .members_max = limit, .only_counts = true };
    return begin(n, what, false, NULL);
}

static void assert_count(struct combiner *combiner, uint32_t expected)
{
    assert_int_equal(complete(combiner), expected);
    combiner_free(combiner);
}

static void test_the_table_holds_each_name_once(void **state)
{
    (void)state;
    struct member_table table = { .k = a->keyspace };
    double *existing;
    assert_false(member_table_has(&table, bytes_of_text("")));
    for (uint32_t id = 0; id < LARGE; id++) {
        const uint32_t earlier = id * 2 / 3;
        assert_false(member_table_has(&table, bytes_of(&id, sizeof id)));
        assert_ok(member_table_add(&table, bytes_of(&id, sizeof id), id, &existing));
        assert_null(existing);
        assert_ok(member_table_add(&table, bytes_of(&earlier, sizeof earlier), -1, &existing));
        assert_true(existing && *existing == earlier);
    }
    assert_ok(member_table_add(&table, bytes_of_text(""), 0, &existing));
    assert_true(member_table_has(&table, bytes_of_text("")));
    assert_int_equal(member_table_count(&table), LARGE + 1);
    for (uint32_t id = 0; id < LARGE; id++) {
        assert_true(member_table_has(&table, bytes_of(&id, sizeof id)));
        assert_true(bytes_equal(member_table_at(&table, id).name, bytes_of(&id, sizeof id)));
    }
    member_table_release(&table);
}

/* "x" is a set and "y" a sorted set, with these members below `size`. */
static void assert_results(struct node *n, const bool *in_x, const bool *in_y, uint32_t size)
{
    for (enum combination_kind kind = COMBINE_UNION; kind <= COMBINE_DIFFERENCE; kind++) {
        static bool is_missing[3 * LARGE];
        uint32_t count = 0;
        for (uint32_t id = 0; id < size; id++) {
            const bool in_both = in_x[id] && in_y[id], in_any = in_x[id] || in_y[id];
            is_missing[id] = kind == COMBINE_UNION ? in_any : in_x[id] && in_both == (kind == COMBINE_INTERSECTION);
            count += is_missing[id];
        }
        struct combiner *ordered = begin(n, (struct combination){ .kind = kind }, true, NULL);
        assert_int_equal(complete(ordered), count);
        for (uint32_t i = 0; i < count; i++) {
            const struct member_value m = combiner_member(ordered, i);
            uint32_t id;
            memcpy(&id, m.name.ptr, sizeof id);
            assert_true(id < size && is_missing[id] && m.score == in_x[id] + (in_y[id] ? id : 0));
            is_missing[id] = false;
        }
        combiner_free(ordered);
        assert_count(begin(n, (struct combination){ .kind = kind }, false, NULL), count);
        if (kind != COMBINE_INTERSECTION) continue;
        assert_count(begin_count(n, 0), count);
        assert_count(begin_count(n, count + 1), count);
        if (count > 1) assert_count(begin_count(n, count - 1), count - 1);
    }
}

static void test_results_follow_adds_and_removals_on_three_nodes(void **state)
{
    (void)state;
    static bool in_x[3 * LARGE], in_y[3 * LARGE];
    struct random random;
    random_init(&random, 1);
    for (uint32_t size = 1, turn = 0; size <= 3 * LARGE; size = size * 7 / 2 + 2, turn++) {
        for (struct node *n = c.nodes; n < c.nodes + c.count; n++) {
            for (uint32_t i = 0; i < size; i++) {
                const uint32_t id = (uint32_t)random_below(&random, size);
                const bool is_x = i % 2 == 0, adds = random_below(&random, is_x == turn % 2 ? 3 : 9) > 0;
                (is_x ? in_x : in_y)[id] = adds;
                (void)write_member(n, is_x ? "x" : "y", is_x ? KEY_SET : KEY_SORTED_SET,
                                   adds ? CHANGE_SET : CHANGE_DELETE, id);
            }
            assert_results(n, in_x, in_y, size); /* with pending writes */
            cluster_sync(&c);
        }
        assert_results(a, in_x, in_y, size);
    }
}

static void test_expired_members_do_not_count_until_they_return(void **state)
{
    (void)state;
    add_range(a, "x", KEY_SET, 0, 100);
    add_range(a, "y", KEY_SET, 0, 200);
    change_key(a, "x", (struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 100 });
    cluster_sync(&c);
    change_key(a, "x", (struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 1000 });
    c.now_us += 200000;
    add_range(b, "x", KEY_SET, 95, 105);
    cluster_commit(&c, b);
    assert_count(begin_count(b, 0), 10);
    cluster_sync(&c);
    assert_count(begin_count(b, 0), 105);
}

static void test_a_count_waits_for_the_commit_of_an_add(void **state)
{
    (void)state;
    add_range(a, "x", KEY_SET, 0, 3);
    add_range(a, "y", KEY_SET, 0, 4);
    cluster_sync(&c);
    const uint64_t written = write_member(a, "y", KEY_SET, CHANGE_SET, 1); /* which leaves the length as it is */
    uint64_t awaited;
    assert_count(begin(a, (struct combination){ .kind = COMBINE_INTERSECTION, .only_counts = true }, false, &awaited),
                 3);
    assert_true(written > 0 && awaited == written);
}

/* Each command has scanned the first members of "x" when they leave. */
static void test_a_member_that_gets_a_later_cell_counts_once(void **state)
{
    (void)state;
    add_range(a, "x", KEY_SET, 0, LARGE);
    add_range(a, "y", KEY_SET, 0, 2 * LARGE);
    struct combiner *counting = begin_count(a, 0);
    struct combiner *listing = begin(a, (struct combination){ .kind = COMBINE_INTERSECTION }, false, NULL);
    assert_err(combiner_step(counting, &(uint64_t){ 0 }), ERR_PARTIAL);
    assert_err(combiner_step(listing, &(uint64_t){ 0 }), ERR_PARTIAL);
    for (uint32_t id = 0; id < 10; id++) (void)write_member(a, "x", KEY_SET, CHANGE_DELETE, id);
    collect_garbage();
    add_range(a, "x", KEY_SET, 2 * LARGE, 2 * LARGE + 10); /* these take the free cells */
    add_range(a, "x", KEY_SET, 0, 10);
    assert_count(counting, LARGE);
    assert_count(listing, LARGE);
}

static void test_a_member_counts_once_if_its_key_changes_type(void **state)
{
    (void)state;
    add_range(a, "x", KEY_SET, 0, LARGE);
    add_range(a, "y", KEY_SET, 0, 2 * LARGE);
    add_range(b, "x", KEY_SORTED_SET, 0, LARGE); /* which hides the set once it arrives */
    struct combiner *counting = begin_count(a, 0);
    assert_err(combiner_step(counting, &(uint64_t){ 0 }), ERR_PARTIAL);
    cluster_sync(&c);
    assert_count(counting, LARGE);
}

static void test_each_step_finds_the_sources_again(void **state)
{
    (void)state;
    add_range(a, "x", KEY_SET, 0, LARGE);
    add_range(a, "y", KEY_SET, LARGE, 3 * LARGE);
    struct combiner *counting = begin_count(a, 0);
    assert_err(combiner_step(counting, &(uint64_t){ 0 }), ERR_PARTIAL);
    for (uint32_t id = LARGE; id < 3 * LARGE; id++) (void)write_member(a, "y", KEY_SET, CHANGE_DELETE, id);
    collect_garbage();
    add_range(a, "y", KEY_SORTED_SET, LARGE - 7, LARGE);
    assert_count(counting, 7);
}

#define ON_A_CLUSTER(test) cmocka_unit_test_setup_teardown(test, start, finish)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_A_CLUSTER(test_the_table_holds_each_name_once),
        ON_A_CLUSTER(test_results_follow_adds_and_removals_on_three_nodes),
        ON_A_CLUSTER(test_expired_members_do_not_count_until_they_return),
        ON_A_CLUSTER(test_a_count_waits_for_the_commit_of_an_add),
        ON_A_CLUSTER(test_a_member_that_gets_a_later_cell_counts_once),
        ON_A_CLUSTER(test_a_member_counts_once_if_its_key_changes_type),
        ON_A_CLUSTER(test_each_step_finds_the_sources_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
