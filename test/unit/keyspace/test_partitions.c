/* SPDX-License-Identifier: Apache-2.0 */
/* Random writes to one hash on nodes that are partitioned and have skewed clocks. At every step, a node shows what a
 * restart would compute from its entries. In the end all nodes agree, and all memory is collected. */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "keyspace/keys/named_members.h"

#define HISTORIES 150u
#define FIELDS 3u

static struct key_ref key_on(const struct node *n)
{
    return key_in_db(bytes_of_text("h"), keyspace_hash_key(n->keyspace, bytes_of_text("h")), 0);
}

static void write_randomly(struct random *random, const struct node *n)
{
    static const struct member_write writes[] = {
        { .kind = CHANGE_ADD }, { .kind = CHANGE_ADD },    { CHANGE_SET, .conditions = IF_ABSENT },
        { .kind = CHANGE_SET }, { .kind = CHANGE_DELETE },
    };
    static const struct change changes[] = {
        { CHANGE_TTL, .ttl = TTL_CHANGE_AFTER },    { CHANGE_TTL, .ttl = TTL_CHANGE_AFTER },
        { CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST },  { .kind = CHANGE_DELETE },
        { CHANGE_SET, 7, .ttl = TTL_CHANGE_AFTER },
    };
    const struct key_ref key = key_on(n);
    const uint64_t ttl_ms = 1 + random_below(random, random_below(random, 4) ? 20 : 200);
    if (random_below(random, 3) == 0) {
        struct change change = changes[random_below(random, sizeof changes / sizeof *changes)];
        struct changed changed;
        change.at_ms = ttl_ms;
        change.any_type = true;
        assert_ok(keyspace_change(n->keyspace, key.hash, key.name, &change, &changed));
        return;
    }
    struct member_write write = writes[random_below(random, sizeof writes / sizeof *writes)];
    struct member_value field = { bytes_of("fff", random_below(random, FIELDS)), .value = 1 + (int64_t)ttl_ms };
    struct read_result reading;
    write.ttl_ms = random_below(random, 2) ? ttl_ms : 0;
    const enum err err = keyspace_members_write(n->keyspace, &key, KEY_HASH, &write, &field, 1, &reading);
    assert_err(err, reading.exists && reading.type == KEY_COUNTER ? ERR_WRONG_TYPE : ERR_OK);
}

struct key_state {
    int64_t exists, value, expires_ms, fields[FIELDS];
};

static struct key_state read_key(const struct cluster *c, const struct node *n)
{
    const struct key_ref key = key_on(n);
    struct member_value fields[FIELDS];
    struct read_result reading;
    int64_t length = 0;
    (void)cluster_advance_clock(c, n);
    for (uint32_t i = 0; i < FIELDS; i++) fields[i] = (struct member_value){ .name = bytes_of("fff", i) };
    const enum err err = keyspace_members_read(n->keyspace, &key, KEY_HASH, fields, FIELDS, NULL, &reading);
    struct key_state r = { reading.exists, reading.value, (int64_t)reading.expires_ms, { 0 } };
    if (err == ERR_WRONG_TYPE) return r;
    for (uint32_t i = 0; i < FIELDS; i++) {
        r.fields[i] = fields[i].value;
        length += fields[i].exists;
    }
    assert_int_equal(reading.value, length);
    return r;
}

static void assert_same(const struct cluster *c, const struct node *a, const struct node *b, uint64_t seed)
{
    const struct key_state one = read_key(c, a), other = read_key(c, b);
    if (memcmp(&one, &other, sizeof one) != 0)
        fail_msg("seed %d: nodes %u and %u differ", (int)seed, a->index, b->index);
}

static void check_restart(const struct cluster *c, const struct node *n, uint64_t seed)
{
    struct node again;
    cluster_restart(c, n, &again);
    assert_same(c, n, &again, seed);
    keyspace_free(again.keyspace);
    replicas_free(again.replicas);
}

static void run_history(uint64_t seed)
{
    struct cluster c;
    struct random random;
    random_init(&random, seed);
    cluster_start_all(&c, 3);
    const uint64_t syncs_in = 1 + random_below(&random, 20);
    for (uint32_t i = 0; i < c.count && seed % 2; i++) c.nodes[i].skew_us = (int64_t)random_below(&random, 10000);
    for (uint32_t step = 0; step < 10 + seed % 120; step++) {
        struct node *n = &c.nodes[random_below(&random, c.count)], *peer = &c.nodes[(n->index + 1) % c.count];
        c.now_us += 10 + random_below(&random, 8000);
        (void)cluster_advance_clock(&c, n);
        write_randomly(&random, n);
        n->fail_at = seed % 3 == 0 ? random_below(&random, 8) : 0;
        if (random_below(&random, syncs_in) == 0) cluster_sync_pair(&c, n, peer);
        cluster_commit(&c, n);
        cluster_collect(&c, n);
        cluster_commit(&c, n);
        cluster_check(&c);
        check_restart(&c, n, seed);
    }
    for (uint32_t i = 0; i < c.count; i++) c.nodes[i].skew_us = 10000, c.nodes[i].fail_at = 0;
    cluster_sync(&c);
    for (uint32_t i = 1; i < c.count; i++) assert_same(&c, &c.nodes[0], &c.nodes[i], seed);
    if (!cluster_flush_frees_everything(&c)) fail_msg("seed %d: memory remains", (int)seed);
    cluster_release(&c);
}

static void test_a_hash_converges_and_survives_restarts(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= HISTORIES; seed++) run_history(seed);
}

static void add(struct cluster *c, uint32_t node, enum key_type type, int64_t amount)
{
    const struct node *n = &c->nodes[node];
    const struct key_ref key = key_on(n);
    struct read_result reading;
    (void)cluster_advance_clock(c, n);
    assert_ok(type == KEY_HASH ? keyspace_field_add(n->keyspace, &key, bytes_of_text("f"), amount, &reading)
                               : keyspace_add(n->keyspace, key.hash, key.name, amount, &reading));
}

static void expire(const struct node *n, uint64_t ttl_ms)
{
    const struct key_ref key = key_on(n);
    const struct change change = { CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ttl_ms, .any_type = true };
    struct changed changed;
    assert_ok(keyspace_change(n->keyspace, key.hash, key.name, &change, &changed));
}

/* Node 1 has missed the TTL of the first window, and learns of the second. */
static void test_an_increment_lasts_until_the_expiry_that_its_node_reported(void **state)
{
    (void)state;
    for (enum key_type type = KEY_COUNTER; type <= KEY_HASH; type++) {
        struct cluster c;
        cluster_start_all(&c, 3);
        add(&c, 0, type, 1);
        cluster_sync_pair(&c, &c.nodes[0], &c.nodes[1]);
        add(&c, 1, type, 2);
        expire(&c.nodes[0], 10);
        c.now_us += 20000;
        add(&c, 2, type, 4);
        expire(&c.nodes[2], 60000);
        cluster_sync_pair(&c, &c.nodes[1], &c.nodes[2]);
        add(&c, 1, type, 8);
        cluster_sync(&c);
        const struct key_state r = read_key(&c, &c.nodes[1]);
        assert_int_equal(type == KEY_HASH ? r.fields[1] : r.value, 12);
        cluster_release(&c);
    }
}

/* Node 1 has missed the TTL of the first window, and the second has none yet, so both look persistent. */
static void test_an_increment_gets_the_ttl_that_follows_it_while_catching_up(void **state)
{
    (void)state;
    for (enum key_type type = KEY_COUNTER; type <= KEY_HASH; type++) {
        struct cluster c;
        cluster_start_all(&c, 3);
        add(&c, 0, type, 1);
        cluster_sync_pair(&c, &c.nodes[0], &c.nodes[1]);
        add(&c, 1, type, 2);
        expire(&c.nodes[0], 10);
        c.now_us += 20000;
        add(&c, 2, type, 4);
        cluster_sync_pair(&c, &c.nodes[1], &c.nodes[2]);
        keyspace_set_catching_up(c.nodes[1].keyspace, true);
        add(&c, 1, type, 8);
        expire(&c.nodes[1], 60000);
        cluster_sync(&c);
        const struct key_state r = read_key(&c, &c.nodes[1]);
        assert_int_equal(type == KEY_HASH ? r.fields[1] : r.value, 12);
        cluster_release(&c);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_hash_converges_and_survives_restarts),
        cmocka_unit_test(test_an_increment_lasts_until_the_expiry_that_its_node_reported),
        cmocka_unit_test(test_an_increment_gets_the_ttl_that_follows_it_while_catching_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
