/* SPDX-License-Identifier: Apache-2.0 */
/* The index of budgets equals a scan of all keys, however they arrive and leave. */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "base/alloc.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/ops/budget_names.h"
#include "keyspace/ops/list.h"
#include "keyspace/store/key_index.h"

#include <stdio.h>

#define SEEDS 24u
#define NODES 2u
#define STEPS 400u
#define NAME_ROOM 64u
#define NAMES_MAX 4096u

/* Names that are prefixes of each other, that sort differently with a suffix, and that are both kinds at once. */
static const char *const budgets[] = {
    "a", "a-", "a:", "a:b", "a:sums", "a:request:1", "a:request:1:request", "b", ""
};
static const char *const suffixes[] = { ":sums",      ":sums",           ":request:", ":request:1",
                                        ":request:2", ":request:1:sums", ":spent",    ":sum" };
#define PICK(random, items) ((items)[random_below(random, sizeof(items) / sizeof *(items))])

struct names {
    char items[NAMES_MAX][NAME_ROOM];
    uint32_t count;
};

static void names_add(struct names *names, struct bytes name)
{
    assert_true(names->count < NAMES_MAX && name.len < NAME_ROOM);
    snprintf(names->items[names->count++], NAME_ROOM, "%.*s", (int)name.len, (const char *)name.ptr);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

static void scan_range(struct keyspace *k, const struct budget_range *range, struct names *names)
{
    static struct key_list list;
    list = (struct key_list){ .db = range->db, .prefix = range->prefix };
    for (struct walk walk = WALK_FIRST_COLLECTION; walk.stripe < k->count;) {
        if (!keyspace_list(k, &walk, LIST_KEYS_MAX, &list)) assert_int_equal(walk.stripe, k->count);
        for (const struct listed *key = list.keys; key < list.keys + list.count; key++) {
            struct bytes name = bytes_of(key->name, key->name_len);
            if (range->kind == NAMES_OF_BUDGETS) {
                if (name.len <= 5 || memcmp(name.ptr + name.len - 5, ":sums", 5) != 0) continue;
                name.len -= 5;
            }
            if (name.len >= range->prefix.len && bytes_compare(name, range->after) > 0) names_add(names, name);
        }
    }
    qsort(names->items, names->count, NAME_ROOM, compare_names);
}

static void read_range(struct keyspace *k, struct budget_range range, uint32_t count_max, struct names *names)
{
    struct name_list list = { 0 };
    do {
        assert_ok(keyspace_budget_names(k, &range, count_max, &list));
        assert_in_range(list.count, list.has_more, count_max);
        for (uint32_t i = 0; i < list.count; i++) names_add(names, list.names[i]);
        if (list.has_more) range.after = bytes_of_text(names->items[names->count - 1]);
    } while (list.has_more);
    name_list_release(&list);
}

/* Returns the number of names. */
static uint32_t compare_range(struct keyspace *k, struct budget_range range, uint32_t count_max)
{
    static struct names indexed, scanned;
    indexed.count = scanned.count = 0;
    read_range(k, range, count_max, &indexed);
    scan_range(k, &range, &scanned);
    assert_int_equal(indexed.count, scanned.count);
    for (uint32_t i = 0; i < indexed.count; i++) assert_string_equal(indexed.items[i], scanned.items[i]);
    return indexed.count;
}

static uint32_t compare_random_range(struct keyspace *k, struct random *random)
{
    char prefix[NAME_ROOM];
    const char *budget = PICK(random, budgets);
    const bool is_of_requests = budget[0] && random_below(random, 2) == 0;
    snprintf(prefix, sizeof prefix, "%s%s", budget, is_of_requests ? ":request:" : "");
    const struct budget_range range = { is_of_requests ? NAMES_OF_REQUESTS : NAMES_OF_BUDGETS,
                                        (uint32_t)random_below(random, 2), bytes_of_text(prefix),
                                        bytes_of_text(random_below(random, 2) ? PICK(random, budgets) : "") };
    return compare_range(k, range, 1 + (uint32_t)random_below(random, 6));
}

static enum err write_member(struct keyspace *k, const char *name, uint32_t db, enum key_type type,
                             struct member_write write)
{
    const struct key_ref key = key_in_db(bytes_of_text(name), keyspace_hash_key(k, bytes_of_text(name)), db);
    struct member_value member = { .name = bytes_of_text("version") };
    return keyspace_members_write(k, &key, type, &write, &member, 1, &(struct read_result){ 0 });
}

static void write_randomly(struct keyspace *k, struct random *random)
{
    char name[NAME_ROOM];
    const char *budget = PICK(random, budgets);
    snprintf(name, sizeof name, "%s%s", budget, PICK(random, suffixes));
    const uint32_t db = (uint32_t)random_below(random, 2);
    const enum key_type type = random_below(random, 8) == 0 ? KEY_SET : KEY_HASH;
    const bool deletes = random_below(random, 3) == 0;
    const struct member_write write = { deletes ? CHANGE_DELETE : CHANGE_SET,
                                        .ttl_ms = deletes ? 0 : random_below(random, 2) * 5000 };
    const enum err err = write_member(k, name, db, type, write);
    assert_true(err == ERR_OK || err == ERR_WRONG_TYPE);
}

static void take_random_step(struct cluster *c, struct node *n, struct random *random)
{
    const uint64_t percent = random_below(random, 100);
    if (percent < 75) {
        write_randomly(n->keyspace, random);
    } else if (percent < 85) {
        cluster_sync(c);
    } else if (percent < 98) {
        c->now_us += random_below(random, 2) * UINT64_C(600000000);
        cluster_sync(c);
        cluster_collect(c, n);
    } else {
        for (struct flush flush = { 0 }; !flush.has_ended;) assert_ok(keyspace_flush(n->keyspace, &flush, 1000));
    }
}

static void test_it_follows_writes_merges_expiry_flushes_collection_and_restarts(void **state)
{
    (void)state;
    static struct cluster c;
    static struct node restarted;
    uint64_t compared = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct random random;
        random_init(&random, seed);
        c = (struct cluster){ 0 };
        cluster_start_all(&c, NODES);
        for (uint32_t step = 0; step < STEPS; step++) {
            struct node *n = &c.nodes[random_below(&random, NODES)];
            (void)cluster_advance_clock(&c, n);
            take_random_step(&c, n, &random);
            compared += compare_random_range(n->keyspace, &random);
        }
        cluster_check(&c);
        cluster_restart(&c, c.nodes, &restarted);
        for (uint32_t i = 0; i < 50; i++) compared += compare_random_range(restarted.keyspace, &random);
        keyspace_free(restarted.keyspace);
        replicas_free(restarted.replicas);
        assert_true(cluster_flush_frees_everything(&c));
        cluster_release(&c);
    }
    assert_true(compared > SEEDS * STEPS);
}

static void start_node(struct node *n, uint32_t stripes)
{
    cluster_start(n, 0, 0);
    keyspace_free(n->keyspace);
    assert_ok(
        keyspace_new(&(struct keyspace_options){ stripes, .hash_seed = 7, .replicas = n->replicas }, &n->keyspace));
    keyspace_set_own(n->keyspace, 1);
    keyspace_set_clock(n->keyspace, UINT64_C(1800000000000000));
}

static void stop_node(const struct node *n)
{
    assert_null(keyspace_check(n->keyspace));
    keyspace_free(n->keyspace);
    replicas_free(n->replicas);
}

/* Returns the memory that they take. */
static uint64_t add_hashes(struct keyspace *k, const char *prefix, const char *suffix, uint32_t count)
{
    const uint64_t before = keyspace_bytes(k);
    for (uint32_t i = 0; i < count; i++) {
        char name[NAME_ROOM];
        snprintf(name, sizeof name, "%s%u%s", prefix, i, suffix);
        assert_ok(write_member(k, name, 0, KEY_HASH, (struct member_write){ .kind = CHANGE_SET }));
    }
    return keyspace_bytes(k) - before;
}

static void test_the_stripes_are_merged_in_order(void **state)
{
    (void)state;
    static struct node n;
    for (uint32_t stripes = 1; stripes <= 1024; stripes *= 4) {
        start_node(&n, stripes);
        (void)add_hashes(n.keyspace, "org:", ":sums", 2000);
        (void)add_hashes(n.keyspace, "org:1:request:", "", 1500);
        (void)add_hashes(n.keyspace, "org:10:request:", "", 10);
        for (uint32_t count_max = 3; count_max < 3000; count_max *= 9) {
            const struct budget_range all = { .kind = NAMES_OF_BUDGETS };
            const struct budget_range some = { NAMES_OF_BUDGETS, 0, bytes_of_text("org:1"), bytes_of_text("org:1") };
            const struct budget_range requests = { NAMES_OF_REQUESTS, .prefix = bytes_of_text("org:1:request:") };
            assert_int_equal(compare_range(n.keyspace, all, count_max), 2000);
            assert_int_equal(compare_range(n.keyspace, some, count_max), 1110);
            assert_int_equal(compare_range(n.keyspace, requests, count_max), 1500);
        }
        stop_node(&n);
    }
}

static void test_it_counts_as_memory(void **state)
{
    (void)state;
    static struct node n;
    static const char *const endings[] = { ":abcd:abcd", ":abcd:sums", ":request:1" };
    uint64_t bytes[3];
    for (size_t i = 0; i < 3; i++) {
        start_node(&n, 1);
        bytes[i] = add_hashes(n.keyspace, "org:", endings[i], 2000);
        stop_node(&n);
    }
    assert_in_range(bytes[1] - bytes[0], 2000 * 12, 2000 * 16);
    assert_in_range(bytes[2] - bytes[0], 2000 * 12, 2000 * 16);
}

/* Each key enters both trees, whose nodes grow and split meanwhile. */
static void test_a_failed_allocation_leaves_it_whole(void **state)
{
    (void)state;
    static struct node n;
    const uint32_t count = 3 * ORDER_NODE_ITEMS;
    start_node(&n, 1);
    for (uint32_t i = 0; i < count; i++) {
        char name[NAME_ROOM];
        snprintf(name, sizeof name, "a:request:%u:sums", i);
        enum err err = ERR_NOMEM;
        for (uint64_t nth = 1; err == ERR_NOMEM; nth++) {
            mem_fail_at(nth);
            err = write_member(n.keyspace, name, 0, KEY_HASH, (struct member_write){ .kind = CHANGE_SET });
            mem_fail_at(0);
            assert_null(keyspace_check(n.keyspace));
        }
        assert_ok(err);
    }
    assert_int_equal(compare_range(n.keyspace, (struct budget_range){ .kind = NAMES_OF_BUDGETS }, 100), count);
    stop_node(&n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_it_follows_writes_merges_expiry_flushes_collection_and_restarts),
        cmocka_unit_test(test_the_stripes_are_merged_in_order),
        cmocka_unit_test(test_it_counts_as_memory),
        cmocka_unit_test(test_a_failed_allocation_leaves_it_whole),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
