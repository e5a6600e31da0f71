/* SPDX-License-Identifier: Apache-2.0 */
/* HyperLogLogs and sets: their encodings, and concurrent writes on several nodes. */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "base/alloc.h"
#include "keyspace/hash/fields.h"
#include "keyspace/hyperloglog/chunk.h"
#include "keyspace/hyperloglog/hyperloglog.h"
#include "keyspace/keys/field_order.h"
#include "keyspace/set/set.h"

#include <math.h>

#define SECOND_US UINT64_C(1000000)

static struct cluster cluster;
static struct node *const a = &cluster.nodes[0], *const b = &cluster.nodes[1], *const c = &cluster.nodes[2];

static int start_cluster(void **state)
{
    (void)state;
    cluster = (struct cluster){ 0 };
    cluster_start_all(&cluster, 3);
    for (struct node *n = a; n <= c; n++) keyspace_end_recovery(n->keyspace);
    return 0;
}

static int free_everything(void **state)
{
    (void)state;
    cluster_check(&cluster);
    assert_true(cluster_flush_frees_everything(&cluster));
    cluster_release(&cluster);
    return 0;
}

/* Also lets a millisecond pass. */
static struct key_ref key_on(struct node *n, const char *name)
{
    cluster.now_us += 1000;
    (void)cluster_advance_clock(&cluster, n);
    return key_in_db(bytes_of_text(name), keyspace_hash_key(n->keyspace, bytes_of_text(name)), 0);
}

static void change(struct node *n, struct change what)
{
    const struct key_ref key = key_on(n, "k");
    struct changed changed;
    what.any_type = true;
    assert_ok(keyspace_change(n->keyspace, key.hash, key.name, &what, &changed));
}

static void expire(struct node *n, uint64_t seconds)
{
    change(n, (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = seconds * 1000 });
}

/* Adds the numbers in a range, `step` at a time, also to *expected. True if the sketch has changed. */
static bool pfadd(struct node *n, uint32_t from, uint32_t to, uint32_t step, struct hll *expected)
{
    const struct key_ref key = key_on(n, "k");
    uint32_t numbers[100];
    struct bytes elements[100];
    bool has_changed = false;
    while (from < to) {
        struct hll_write write = { .elements = elements };
        for (; from < to && write.count < step; from++, write.count++) {
            numbers[write.count] = from;
            elements[write.count] = bytes_of(&numbers[write.count], sizeof *numbers);
            hll_add(expected, elements[write.count]);
        }
        bool is_changed;
        struct read_result reading;
        assert_ok(keyspace_hll_write(n->keyspace, &key, &write, &is_changed, &reading));
        has_changed |= is_changed;
    }
    return has_changed;
}

static void assert_sketch(struct node *n, const char *name, const struct hll *expected)
{
    const struct key_ref key = key_on(n, name);
    struct hll read = { 0 };
    struct read_result reading;
    assert_ok(keyspace_hll_read(n->keyspace, &key, &read, &reading));
    assert_memory_equal(&read, expected, sizeof read);
    for (int cached = 0; cached < 2; cached++) {
        assert_ok(keyspace_hll_count(n->keyspace, &key, &reading));
        assert_int_equal(reading.value, hll_estimate(expected));
    }
}

static void assert_everywhere(const struct hll *expected)
{
    cluster_sync(&cluster);
    for (struct node *n = a; n <= c; n++) assert_sketch(n, "k", expected);
}

/* Returns the number of entries that garbage collection wrote. */
static uint64_t collect_garbage(void)
{
    cluster_sync(&cluster);
    const uint64_t before = a->seq + b->seq + c->seq;
    for (uint32_t round = 0; round < 12; round++) {
        for (struct node *n = a; n <= c; n++) {
            cluster_collect(&cluster, n);
        }
        cluster_sync(&cluster);
    }
    return a->seq + b->seq + c->seq - before;
}

static void test_a_chunk_holds_the_maximum_of_the_written_ranks(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 1);
    for (uint32_t level = 0; level < CHUNK_LEVELS; level++) {
        const struct chunk_span span = chunk_span_of((enum chunk_level)level, 5000);
        struct hll expected = { 0 };
        uint8_t chunk[CHUNK_BYTES_MAX], next[CHUNK_BYTES_MAX];
        size_t len = 0;
        uint32_t written = 0, encodings = 0;
        for (; written < 1000; written++) {
            const uint32_t rank_max = written < 400 ? 16 : HLL_RANK_MAX; /* a leaf uses each of its encodings */
            struct hll_register r = { (uint16_t)(span.first + random_below(&random, span.count)),
                                      (uint8_t)(1 + random_below(&random, rank_max)) };
            struct register_list list = { &r, 1 };
            const size_t next_len = chunk_write(bytes_of(chunk, len), span, list, next);
            chunk_filter(bytes_of(chunk, len), span, &list);
            assert_int_equal(list.count, r.rank > expected.ranks[r.index]);
            if (next_len == 0) break;
            memcpy(chunk, next, len = next_len);
            encodings |= 1u << chunk[0];
            hll_raise(&expected.ranks[r.index], r.rank);
            struct hll read = { 0 };
            chunk_read(bytes_of(chunk, len), span, &read);
            assert_true(memcmp(&read, &expected, sizeof read) == 0);
        }
        assert_int_equal(encodings, level == CHUNK_LEAF ? 7 : 1);
        assert_in_range(written, level == CHUNK_LEAF ? 1000 : 170, level == CHUNK_LEAF ? 1000 : 220);
    }
}

static void test_saturated_registers_have_an_estimate(void **state)
{
    (void)state;
    struct hll h;
    int64_t previous = 0;
    for (int rank = 1; rank <= (int)HLL_RANK_MAX; rank++) {
        memset(&h, rank, sizeof h);
        h.ranks[0] = (uint8_t)(rank - 1);
        assert_true(hll_estimate(&h) >= previous);
        previous = hll_estimate(&h);
    }
    assert_int_equal(previous, INT64_MAX);
}

/* Where every register is in use and none is saturated, the estimate is a harmonic mean. */
static void test_the_estimate_counts_every_register(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 1);
    for (uint32_t lowest = 1; lowest <= 25; lowest += 6) {
        for (uint32_t spread = 1; spread <= 12; spread++) {
            struct hll h;
            double sum = 0;
            for (uint32_t i = 0; i < HLL_REGISTERS; i++) {
                h.ranks[i] = (uint8_t)(lowest + (i / 700 % 2 == 0 ? random_below(&random, spread) : 0));
                sum += ldexp(1, -h.ranks[i]);
            }
            const double expected = 0.721347520444481703680 * HLL_REGISTERS * HLL_REGISTERS / sum;
            assert_int_equal(hll_estimate(&h), llround(expected));
        }
    }
    for (uint32_t index = 0; index < HLL_REGISTERS; index += 17) {
        struct hll h = { 0 };
        h.ranks[index] = (uint8_t)(1 + index % HLL_RANK_MAX);
        h.ranks[index ^ 1] = 1;
        assert_int_equal(hll_estimate(&h), 2);
    }
}

static void test_partitioned_nodes_converge_to_the_union(void **state)
{
    (void)state;
    struct hll all = { 0 };
    for (uint32_t from = 0, count = 3; count < 10000; from += count, count *= 4) {
        assert_true(pfadd(a, from, from + count / 3, 1, &all));
        assert_true(pfadd(b, from, from + count * 2 / 3, 7, &all));
        assert_true(pfadd(c, from + count / 2, from + count, 100, &all));
        assert_everywhere(&all);
        assert_false(pfadd(a, from, from + count, 50, &all));
    }
    const struct key_copy copy = { key_on(b, "k"), key_on(b, "copy"), .moves = true };
    uint64_t commit;
    assert_ok(keyspace_copy(b->keyspace, &copy, &commit, NULL));
    assert_everywhere(&(struct hll){ 0 });
    assert_sketch(c, "copy", &all);
}

static void test_the_cached_count_follows_each_add(void **state)
{
    (void)state;
    struct hll all = { 0 };
    for (uint32_t i = 0; i < 20; i++) {
        assert_true(pfadd(a, i, i + 1, 1, &all));
        assert_sketch(a, "k", &all);
        if (i % 8 == 0) assert_everywhere(&all);
    }
    assert_everywhere(&all);
}

/* True if the sketch has changed. */
static bool pfmerge(struct node *n, const struct hll *sketch)
{
    const struct key_ref key = key_on(n, "k");
    struct read_result reading;
    bool has_changed;
    assert_ok(keyspace_hll_write(n->keyspace, &key, &(struct hll_write){ .sketch = sketch }, &has_changed, &reading));
    return has_changed;
}

static void test_a_merge_writes_only_the_higher_registers(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 1);
    struct hll all = { 0 };
    for (uint32_t turn = 0; turn < 15; turn++) {
        struct hll more = { 0 };
        for (uint32_t i = 0; i < 2u << turn; i++) {
            const uint64_t index = random_below(&random, HLL_REGISTERS);
            more.ranks[index] = (uint8_t)(1 + random_below(&random, i % 50 == 0 ? HLL_RANK_MAX : 15));
        }
        for (uint32_t i = 0; i < HLL_REGISTERS; i++) hll_raise(&all.ranks[i], more.ranks[i]);
        assert_true(pfmerge(&cluster.nodes[turn % 3], &more));
        assert_everywhere(&all);
        const uint64_t entries = a->seq + b->seq + c->seq;
        for (struct node *n = a; n <= c; n++) assert_false(pfmerge(n, &more) || pfmerge(n, &all));
        cluster_sync(&cluster);
        assert_int_equal(a->seq + b->seq + c->seq, entries);
    }
}

static int64_t digest(struct node *n)
{
    const struct key_ref key = key_on(n, "k");
    struct read_result reading;
    keyspace_fingerprint(n->keyspace, &key, &reading);
    return reading.value;
}

static void test_the_digest_covers_the_values_of_all_replicas(void **state)
{
    (void)state;
    struct hll all = { 0 };
    (void)pfadd(a, 0, 1, 1, &all);
    cluster_sync(&cluster);
    const int64_t before = digest(a);
    (void)pfadd(b, 1, 2, 1, &all);
    assert_int_equal(digest(a), before);
    cluster_sync(&cluster);
    assert_int_not_equal(digest(a), before);
}

static void test_a_late_extension_revives_an_expired_sketch(void **state)
{
    (void)state;
    struct hll all = { 0 }, recreated = { 0 };
    (void)pfadd(c, 0, 50, 1, &all);
    expire(c, 10);
    assert_everywhere(&all);
    cluster.now_us += 8 * SECOND_US;
    expire(a, 10);
    cluster.now_us += 4 * SECOND_US;
    assert_sketch(c, "k", &recreated);
    assert_true(pfadd(c, 40, 60, 1, &recreated));
    expire(c, 2);
    assert_sketch(c, "k", &recreated);
    struct hll extended = all;
    for (uint32_t i = 0; i < HLL_REGISTERS; i++) hll_raise(&all.ranks[i], recreated.ranks[i]);
    assert_everywhere(&all);
    assert_false(pfadd(b, 55, 56, 1, &extended)); /* but it now lasts as long as the key */
    struct hll merged = { 0 };
    hll_add(&merged, bytes_of(&(uint32_t){ 57 }, sizeof(uint32_t)));
    hll_add(&extended, bytes_of(&(uint32_t){ 57 }, sizeof(uint32_t)));
    assert_false(pfmerge(b, &merged)); /* likewise */
    cluster.now_us += 3 * SECOND_US;
    assert_everywhere(&extended);
    cluster.now_us += 4 * SECOND_US;
    assert_everywhere(&(struct hll){ 0 });
    (void)collect_garbage();
    assert_int_equal(keyspace_count(c->keyspace), 0);
}

static void test_an_add_after_an_unseen_deletion_brings_nothing_back(void **state)
{
    (void)state;
    struct hll deleted = { 0 }, later = { 0 };
    (void)pfadd(a, 0, 5, 1, &deleted);
    cluster_sync(&cluster);
    (void)pfadd(b, 5, 10, 1, &deleted);
    cluster_sync(&cluster);
    change(c, (struct change){ .kind = CHANGE_DELETE });
    (void)pfadd(b, 10, 11, 1, &deleted);
    assert_everywhere(&(struct hll){ 0 });
    (void)pfadd(b, 7, 12, 1, &later);
    assert_everywhere(&later);
    (void)collect_garbage();
    assert_everywhere(&later);
}

/* B writes chunks that the DEL has not observed. With its clock set back, A recreates the same generation. */
static void test_a_concurrent_write_is_deleted_whole_and_a_later_one_stays(void **state)
{
    (void)state;
    struct hll deleted = { 0 }, later = { 0 };
    const uint64_t born_us = cluster.now_us;
    (void)pfadd(a, 0, 2, 2, &deleted);
    cluster_sync(&cluster);
    (void)pfadd(b, 0, 1000, 100, &deleted);
    a->skew_us = -(int64_t)(cluster.now_us - born_us);
    change(a, (struct change){ .kind = CHANGE_DELETE });
    a->skew_us = -(int64_t)(cluster.now_us - born_us);
    (void)pfadd(a, 500, 1500, 100, &later);
    a->skew_us = 0;
    assert_everywhere(&later);
    (void)collect_garbage();
    assert_everywhere(&later);
}

/* A merges B's concurrent chunks while it cannot delete them, and then adds the same elements. */
static void test_an_add_after_a_deletion_does_not_rely_on_concurrent_chunks(void **state)
{
    (void)state;
    struct hll deleted = { 0 }, later = { 0 };
    (void)pfadd(a, 0, 2, 2, &deleted);
    cluster_sync(&cluster);
    (void)pfadd(b, 0, 1000, 100, &deleted);
    change(a, (struct change){ .kind = CHANGE_DELETE });
    cluster_commit(&cluster, a);
    cluster_commit(&cluster, b);
    keyspace_refuse_writes(a->keyspace, ERR_FULL);
    cluster_receive(a, b, b->published[b->published_count - 1]->step);
    keyspace_refuse_writes(a->keyspace, ERR_OK);
    (void)pfadd(a, 0, 1000, 100, &later);
    assert_everywhere(&later);
}

/* B has A's sketch without its TTL, and reports the TTL that it has set itself. */
static void test_an_element_lasts_until_the_reported_expiry_of_a_deleted_generation(void **state)
{
    (void)state;
    struct hll earlier = { 0 }, added = { 0 };
    (void)pfadd(a, 0, 1, 1, &earlier);
    cluster_commit(&cluster, a);
    const uint32_t step = a->published[a->published_count - 1]->step;
    expire(a, 9);
    cluster.now_us += 4 * SECOND_US;
    (void)pfadd(b, 1, 2, 1, &(struct hll){ 0 });
    expire(b, 9);
    change(b, (struct change){ .kind = CHANGE_DELETE });
    cluster_receive(b, a, step);
    assert_sketch(b, "k", &earlier);
    assert_true(pfadd(b, 2, 3, 1, &added));
    cluster.now_us += 6 * SECOND_US;
    assert_everywhere(&added);
}

static void test_garbage_collection_is_idle_until_the_sketch_expires(void **state)
{
    (void)state;
    struct hll all = { 0 };
    (void)pfadd(a, 0, 1, 1, &all);
    expire(a, 100);
    for (uint32_t turn = 0; turn < 12; turn++) {
        cluster_sync(&cluster);
        (void)pfadd(&cluster.nodes[turn % 3], turn * 1000, turn * 1000 + 1000, 10, &all);
    }
    assert_int_equal(collect_garbage(), 0);
    for (struct node *n = a; n <= c; n++) assert_false(keyspace_has_garbage(n->keyspace));
    assert_everywhere(&all);
    const uint64_t live_bytes = keyspace_bytes(a->keyspace) - cluster.empty_bytes;
    cluster.now_us += 200 * SECOND_US;
    assert_everywhere(&(struct hll){ 0 });
    assert_true(collect_garbage() > 0);
    assert_true(keyspace_bytes(a->keyspace) - cluster.empty_bytes < live_bytes / 4);
}

static void test_a_failed_allocation_loses_no_register(void **state)
{
    (void)state;
    struct hll old = { 0 }, all;
    (void)pfadd(a, 0, 150, 1, &old);
    all = old;
    for (uint32_t i = 150; i < 400; i++) hll_add(&all, bytes_of(&i, sizeof i));
    const struct key_ref key = key_on(a, "k");
    enum err err = ERR_NOMEM;
    for (uint64_t nth = 1; err == ERR_NOMEM; nth++) {
        struct hll read = { 0 };
        struct read_result reading;
        bool has_changed;
        mem_fail_at(nth);
        err = keyspace_hll_write(a->keyspace, &key, &(struct hll_write){ .sketch = &all }, &has_changed, &reading);
        mem_fail_at(0);
        assert_ok(keyspace_hll_read(a->keyspace, &key, &read, &reading));
        for (uint32_t i = 0; i < HLL_REGISTERS; i++) assert_in_range(read.ranks[i], old.ranks[i], all.ranks[i]);
    }
    assert_ok(err);
    assert_everywhere(&all);
}

/* Returns whether it was a member. */
static bool write_member(struct node *n, const char *name, struct member_write write)
{
    const struct key_ref key = key_on(n, "k");
    struct member_value member = { .name = bytes_of_text(name) };
    struct read_result reading;
    assert_ok(keyspace_members_write(n->keyspace, &key, KEY_SET, &write, &member, 1, &reading));
    return member.exists;
}

static void test_an_add_to_a_set_survives_a_concurrent_removal(void **state)
{
    (void)state;
    const struct member_write add = { .kind = CHANGE_SET }, remove = { .kind = CHANGE_DELETE };
    assert_false(write_member(a, "x", add) || write_member(a, "y", add));
    cluster_sync(&cluster);
    assert_true(write_member(b, "x", add));
    assert_true(write_member(a, "x", remove));
    change(c, (struct change){ .kind = CHANGE_DELETE });
    (void)collect_garbage();
    for (struct node *n = a; n <= c; n++) assert_true(write_member(n, "x", remove) && !write_member(n, "y", remove));
}

/* The cached estimate shares its memory with the highest position of a field. */
static void test_a_key_alternates_between_a_hash_and_a_sketch(void **state)
{
    (void)state;
    for (uint32_t round = 0; round < 3; round++) {
        const struct key_ref key = key_on(a, "k");
        struct read_result reading;
        for (uint32_t i = 0; i < 5; i++)
            assert_ok(keyspace_field_add(a->keyspace, &key, bytes_of(&i, sizeof i), 1, &reading));
        cluster_sync(&cluster);
        for (struct node *n = a; n <= c; n++) {
            const struct key_ref same = key_on(n, "k");
            const struct open_key o = key_lock(n->keyspace, &same);
            assert_int_equal(position_of_new_field(key_collection(&o)), 5);
            key_unlock(&o);
        }
        expire(a, round % 2); /* expired fields stay in their group, and deleted ones do not */
        cluster.now_us += 2 * SECOND_US;
        struct hll expected = { 0 };
        assert_true(pfadd(a, 0, 50, 10, &expected));
        assert_everywhere(&expected);
        expire(a, 0);
    }
}

int main(void)
{
#define WITH_CLUSTER(test) cmocka_unit_test_setup_teardown(test, start_cluster, free_everything)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_chunk_holds_the_maximum_of_the_written_ranks),
        cmocka_unit_test(test_saturated_registers_have_an_estimate),
        cmocka_unit_test(test_the_estimate_counts_every_register),
        WITH_CLUSTER(test_partitioned_nodes_converge_to_the_union),
        WITH_CLUSTER(test_the_cached_count_follows_each_add),
        WITH_CLUSTER(test_a_merge_writes_only_the_higher_registers),
        WITH_CLUSTER(test_the_digest_covers_the_values_of_all_replicas),
        WITH_CLUSTER(test_a_late_extension_revives_an_expired_sketch),
        WITH_CLUSTER(test_an_add_after_an_unseen_deletion_brings_nothing_back),
        WITH_CLUSTER(test_a_concurrent_write_is_deleted_whole_and_a_later_one_stays),
        WITH_CLUSTER(test_an_add_after_a_deletion_does_not_rely_on_concurrent_chunks),
        WITH_CLUSTER(test_an_element_lasts_until_the_reported_expiry_of_a_deleted_generation),
        WITH_CLUSTER(test_garbage_collection_is_idle_until_the_sketch_expires),
        WITH_CLUSTER(test_a_failed_allocation_loses_no_register),
        WITH_CLUSTER(test_a_key_alternates_between_a_hash_and_a_sketch),
        WITH_CLUSTER(test_an_add_to_a_set_survives_a_concurrent_removal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
