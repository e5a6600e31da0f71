/* SPDX-License-Identifier: Apache-2.0 */
/* Two clusters run the same history of one counter, including TTLs. Only one collects garbage, which must not be
 * observable: at quiescence both show the same value, and the collecting one retains nothing of a deleted counter.
 *
 * They may differ in between, because a collecting owner records a reset in its own entry, which peers may receive
 * before the reset itself. A node gets no writes while the clusters differ on it. */
#include "test/unit/keyspace/keyspace_cluster.h"

#define HISTORIES 6000
#define ROUNDS 12
#define CHANGES 25u /* of 100 steps */

static const struct bytes name = { (const uint8_t *)"a", 1 };

static void commit(const struct cluster *c, struct node *n, uint32_t step)
{
    cluster_take(c, n, step);
    cluster_publish(n);
}

/* One step, which is applied to both clusters. */
struct step {
    uint32_t number, node, other, dice;
    uint32_t received_step; /* receive blocks up to this step */
    struct change change;
};

static struct change draw_change(struct random *random)
{
    static const struct change changes[] = {
        { .kind = CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MAX },
        { .kind = CHANGE_SET, .ttl = TTL_CHANGE_PERSIST },
        { .kind = CHANGE_SET, .ttl = TTL_CHANGE_AFTER },
        { .kind = CHANGE_SET, .ttl = TTL_CHANGE_KEEP },
        { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER },
        { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST },
        { .kind = CHANGE_DELETE },
        { .kind = CHANGE_DRAIN },
    };
    struct change change = changes[random_below(random, sizeof changes / sizeof *changes)];
    change.amount = 1 + (int64_t)random_below(random, 99);
    change.at_ms = 1 + random_below(random, random_below(random, 2) ? 20 : 200);
    return change;
}

static struct read_result read_counter(const struct node *n)
{
    struct read_result reading;
    keyspace_get(n->keyspace, keyspace_hash(n->keyspace, name), name, &reading);
    return reading;
}

static bool reads_match(const struct cluster clusters[2], uint32_t node)
{
    const struct read_result one = read_counter(&clusters[0].nodes[node]),
                             other = read_counter(&clusters[1].nodes[node]);
    return one.value == other.value && one.exists == other.exists;
}

static void run_step(struct cluster *c, const struct step *s, bool collects)
{
    struct node *n = &c->nodes[s->node], *other = &c->nodes[s->other];
    struct changed changed;
    if (s->dice < CHANGES)
        assert_ok(keyspace_change(n->keyspace, keyspace_hash(n->keyspace, name), name, &s->change, &changed));
    else if (s->dice < 45)
        commit(c, n, s->number);
    else if (s->dice < 75 && n != other)
        cluster_receive(n, other, s->received_step);
    else if (s->dice < 88 && n != other)
        cluster_poll(c, n, other);
    else if (s->dice >= 88 && collects)
        cluster_collect(c, n);
}

static void quiesce(struct cluster *c, uint32_t step, bool collects)
{
    c->now_us += 300000;
    for (uint32_t i = 0; i < c->count; i++) commit(c, &c->nodes[i], step);
    for (uint32_t i = 0; i < c->count * c->count; i++) {
        if (i % c->count != i / c->count) cluster_receive(&c->nodes[i % c->count], &c->nodes[i / c->count], step);
    }
    for (uint32_t i = 0; i < c->count * c->count; i++) {
        if (i % c->count != i / c->count) cluster_poll(c, &c->nodes[i % c->count], &c->nodes[i / c->count]);
    }
    for (uint32_t i = 0; i < c->count && collects; i++) cluster_collect(c, &c->nodes[i]);
}

static void count_cell(void *context, const struct visit *visit)
{
    uint32_t *cells = context;
    *cells += visit->name.len > 0;
}

static void compare(const struct cluster clusters[2])
{
    for (uint32_t i = 0; i < clusters[0].count; i++) {
        const struct node *n = &clusters[0].nodes[i];
        struct walk walk = { 0 };
        uint32_t cells = 0;
        assert_true(reads_match(clusters, i));
        while (keyspace_walk(n->keyspace, &walk, 100, count_cell, &cells)) continue;
        assert_int_equal(cells, read_counter(n).exists);
    }
}

static void history_run(uint64_t seed)
{
    struct random random;
    struct cluster clusters[2] = { 0 };
    random_init(&random, seed);
    const uint32_t count = 2 + (uint32_t)random_below(&random, NODES_MAX - 1), steps = 5 + (uint32_t)(seed % 120);
    const uint64_t interval_us = 1000 * (1 + random_below(&random, 20)), skew_us = seed % 2 ? 30000 : 0;
    for (uint32_t i = 0; i < count; i++) {
        const int64_t skew = (int64_t)random_below(&random, 2 * skew_us + 1) - (int64_t)skew_us;
        for (uint32_t twin = 0; twin < 2; twin++) cluster_start(&clusters[twin].nodes[i], i, skew);
    }
    clusters[0].count = clusters[1].count = count;
    clusters[0].now_us = clusters[1].now_us = 1000000;
    for (uint32_t number = 1; number <= steps; number++) {
        const uint64_t later_us = random_below(&random, 4) ? random_below(&random, interval_us) : 0;
        struct step s = { .number = number, .received_step = number };
        s.node = (uint32_t)random_below(&random, count);
        s.other = (uint32_t)random_below(&random, count);
        s.dice = (uint32_t)random_below(&random, 100);
        s.change = draw_change(&random);
        if (random_below(&random, 3) == 0) s.received_step -= (uint32_t)random_below(&random, number);
        for (uint32_t twin = 0; twin < 2; twin++) {
            clusters[twin].now_us += later_us;
            (void)cluster_advance_clock(&clusters[twin], &clusters[twin].nodes[s.node]);
        }
        if (s.dice < CHANGES && !reads_match(clusters, s.node)) continue;
        for (uint32_t twin = 0; twin < 2; twin++) run_step(&clusters[twin], &s, twin == 0);
    }
    for (uint32_t round = 0; round < ROUNDS; round++) {
        for (uint32_t twin = 0; twin < 2; twin++) quiesce(&clusters[twin], steps + 1, twin == 0);
    }
    compare(clusters);
    for (uint32_t twin = 0; twin < 2; twin++) cluster_release(&clusters[twin]);
}

static void test_garbage_collection_is_not_observable(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= HISTORIES; seed++) history_run(seed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_garbage_collection_is_not_observable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
