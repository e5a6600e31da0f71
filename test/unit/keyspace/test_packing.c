/* SPDX-License-Identifier: Apache-2.0 */
/* Packing (store/packing.h) must not be observable. Two clusters run the same history: one packs and unpacks at random,
 * while allocations fail, and the other never packs. test_packed_meters.c has the cases that need a particular order.
 */
#define QUIPU_FORCE
#include "test/unit/keyspace/keyspace_cluster.h"

#include "base/force.h"
#include "keyspace/meter/sweep.h"
#include "keyspace/store/packing.h"
#include "sim/shorthands.h"

#define HISTORIES 100u
#define STEPS_MAX 250u
#define METERS 2u
#define DAYS 4u
#define PERIODS (DAYS + 1)

static const struct meter_times retention = { { 3 * DAY_MS, 10 * DAY_MS, 20 * DAY_MS } };
static const char *const names[METERS] = { "m", "n" };

static struct random packing_random;
static bool packs; /* the cluster that packs is running */
static uint64_t packed_steps;

static bool decide(enum force force)
{
    if (!packs || (force != FORCE_PACK && force != FORCE_UNPACK)) return false;
    return random_below(&packing_random, force == FORCE_PACK ? 2 : 8) == 0;
}

struct step {
    uint32_t number, dice, node, other, meter;
    uint64_t at_ms, id, fail_at;
    decimal amount;
};

struct history {
    struct random random;
    struct cluster clusters[2];
    uint64_t from_ms;
    bool collects;
};

static struct key_ref key_of(const struct node *n, uint32_t meter)
{
    const struct bytes name = bytes_of_text(names[meter]);
    return (struct key_ref){ name, keyspace_hash(n->keyspace, name), 0 };
}

static decimal draw_amount(struct random *r)
{
    const decimal whole = (decimal)random_below(r, 1000) * DECIMAL_ONE;
    switch (random_below(r, 12)) {
    case 0:
        return -whole - 1;
    case 1:
        return whole * 1000000000000 + 7; /* beyond 64 bits in the unit of a decimal */
    case 2:
        return DECIMAL_MAX / 2;
    case 3:
    case 4:
    case 5:
        return whole + (decimal)random_below(r, 1000000) * 1000000;
    default:
        return whole;
    }
}

static struct step draw_step(struct history *h, uint32_t number)
{
    struct random *r = &h->random;
    const uint32_t nodes = h->clusters[0].count;
    const uint64_t hour = random_below(r, DAYS) * 24 + random_below(r, 2);
    return (struct step){ .number = number,
                          .dice = (uint32_t)random_below(r, 100),
                          .node = (uint32_t)random_below(r, nodes),
                          .other = (uint32_t)random_below(r, nodes),
                          .meter = random_below(r, 5) == 0,
                          .at_ms = h->from_ms + hour * HOUR_MS + random_below(r, 3) * 5 * MINUTE_MS,
                          .id = random_below(r, 4) == 0 ? 1 + random_below(r, 10) : 0,
                          .fail_at = random_below(r, 4) == 0 ? 1 + random_below(r, 8) : 0,
                          .amount = draw_amount(r) };
}

static enum err write_meter(const struct node *n, const struct step *s)
{
    const struct key_ref key = key_of(n, s->meter);
    struct recorded recorded;
    struct changed changed;
    uint64_t commit;
    if (s->dice < 40) {
        const struct meter_event event = { s->amount, s->at_ms, s->id > 0, .id.low = s->id };
        const enum err err = keyspace_meter_record(n->keyspace, &key, &retention, &event, &recorded);
        return err == ERR_OK && recorded.outcome != RECORD_APPLIED ? ERR_EXISTS : err;
    }
    if (s->dice < 43) {
        const struct bucket_amount leaf = { s->amount, bucket_at(s->dice % RESOLUTIONS, s->at_ms) };
        return keyspace_meter_set(n->keyspace, &key, &retention, leaf, false, &recorded);
    }
    if (s->dice == 43) {
        const struct key_copy copy = { key, key_of(n, 1 - s->meter), .replaces = true, .moves = s->number % 2 };
        return keyspace_copy(n->keyspace, &copy, &commit, NULL);
    }
    const struct change change = { s->dice == 44 ? CHANGE_DELETE : CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 30000,
                                   .any_type = true };
    return keyspace_change(n->keyspace, key.hash, key.name, &change, &changed);
}

static void sweep(const struct node *n, uint64_t until_ms)
{
    struct meter_sweep pass = { .limits = { { floor_round_down(RESOLUTION_MINUTE, until_ms) } } };
    while (!meter_sweep_step(n->keyspace, &pass)) continue;
}

/* A failed allocation would delay GC in only one cluster. */
static void collect(const struct cluster *c, struct node *n)
{
    n->fail_at = 0;
    cluster_collect(c, n);
}

static enum err run_step(struct cluster *c, const struct step *s, bool collects)
{
    struct node *n = &c->nodes[s->node], *other = &c->nodes[s->other];
    if (s->dice < 46) return write_meter(n, s);
    if (s->dice < 48)
        sweep(n, s->at_ms);
    else if (s->dice < 58)
        cluster_take(c, n, s->number);
    else if (s->dice < 70)
        cluster_publish(n);
    else if (s->dice < 88 && n != other)
        cluster_receive(n, other, s->number);
    else if (s->dice < 94 && n != other)
        cluster_poll(c, n, other);
    else if (collects)
        collect(c, n);
    return ERR_OK;
}

/* What clients can read of one meter. */
struct answers {
    enum err err;
    decimal sums[PERIODS];
    struct usage usage;
    struct buffer leaves;
    struct read_result reading;
};

static void ask(const struct history *h, const struct node *n, uint32_t meter, uint64_t from_ms, struct answers *ret)
{
    const struct key_ref key = key_of(n, meter);
    uint64_t bounds_ms[PERIODS + 1] = { from_ms };
    for (uint32_t i = 1; i <= PERIODS; i++) bounds_ms[i] = h->from_ms + (DAYS + i) * DAY_MS;
    bounds_ms[1] = floor_round_down(RESOLUTION_DAY, from_ms) + DAY_MS;
    *ret = (struct answers){ 0 };
    ret->err = keyspace_meter_usage(n->keyspace, &key, &retention,
                                    &(struct usage_query){ bounds_ms, ret->sums, PERIODS, false }, &ret->usage);
    struct meter_scan scan = { 0 };
    while (keyspace_meter_leaves_step(n->keyspace, &key, &retention, &scan, &ret->leaves, NULL) == ERR_PARTIAL)
        continue;
    keyspace_get(n->keyspace, key.hash, key.name, &ret->reading);
}

static void assert_same_answers(struct answers *a, struct answers *b)
{
    assert_err(a->err, b->err);
    assert_memory_equal(a->sums, b->sums, sizeof a->sums);
    assert_true(a->usage.total == b->usage.total && a->usage.needs_repair == b->usage.needs_repair);
    assert_true(a->reading.value == b->reading.value && a->reading.expires_ms == b->reading.expires_ms);
    assert_int_equal(a->leaves.len, b->leaves.len);
    const struct bucket_amount *x = (void *)a->leaves.ptr, *y = (void *)b->leaves.ptr;
    for (size_t i = 0; i < a->leaves.len / sizeof *x; i++)
        assert_true(x[i].amount == y[i].amount && bucket_start_ms(x[i].bucket) == bucket_start_ms(y[i].bucket));
    buffer_release(&a->leaves);
    buffer_release(&b->leaves);
}

/* What a snapshot or a full scan finds. */
struct contents_sum {
    const struct keyspace *keyspace;
    uint64_t values; /* of the counters that exist */
    uint64_t fingerprints[NODES_MAX + 1];
};

static void add_counter(void *context, const struct visit *visit)
{
    struct contents_sum *sum = context;
    const uint64_t fraction = visit->whole ? (uint64_t)visit->whole->fraction : 0;
    if (visit->exists)
        sum->values +=
            keyspace_hash(sum->keyspace, visit->name) * ((uint64_t)visit->value + fraction + visit->expires_ms + 1);
    for (const struct replica_entry *e = visit->entries; e < visit->entries + visit->count; e++)
        sum->fingerprints[e->replica] ^= entry_is_tombstone(&e->entry) ? 0 : replicas_fingerprint_of(e->entry.seq);
}

/* Buckets move between the steps of the walk. */
static uint64_t walk_values(const struct node *n)
{
    struct contents_sum sum = { .keyspace = n->keyspace };
    struct stripe *s = n->keyspace->stripes;
    for (struct walk walk = { 0 }; keyspace_walk(n->keyspace, &walk, 7, add_counter, &sum);) stripe_pack_due(s, 1);
    for (uint32_t replica = 1; replica <= NODES_MAX; replica++)
        assert_int_equal(sum.fingerprints[replica], replicas_version(n->replicas, replica)->fingerprint);
    packed_steps += stripe_runs(s) && stripe_runs(s)->packed_count > 0;
    return sum.values;
}

static void history_run(uint64_t seed)
{
    static struct history h;
    random_init(&h.random, seed);
    random_init(&packing_random, seed);
    for (uint32_t twin = 0; twin < 2; twin++) cluster_start_all(&h.clusters[twin], 1 + (uint32_t)(seed % 3));
    h.from_ms = floor_round_down(RESOLUTION_DAY, h.clusters[0].now_us / 1000) - DAYS * DAY_MS;
    h.collects = seed % 4 > 0;
    for (uint32_t number = 1; number <= STEPS_MAX; number++) {
        const struct step s = draw_step(&h, number);
        enum err errs[2];
        uint64_t values[2];
        struct answers answers[2][METERS];
        for (uint32_t twin = 0; twin < 2; twin++) {
            struct cluster *c = &h.clusters[twin];
            struct node *n = &c->nodes[s.node];
            packs = twin == 1;
            c->now_us += 500000;
            n->fail_at = packs ? s.fail_at : 0;
            (void)cluster_advance_clock(c, n);
            errs[twin] = run_step(c, &s, h.collects);
            values[twin] = walk_values(n);
            for (uint32_t meter = 0; meter < METERS; meter++) ask(&h, n, meter, s.at_ms, &answers[twin][meter]);
        }
        assert_err(errs[0], errs[1]);
        assert_int_equal(values[0], values[1]);
        for (uint32_t meter = 0; meter < METERS; meter++) assert_same_answers(&answers[0][meter], &answers[1][meter]);
        assert_null(keyspace_check(h.clusters[1].nodes[s.node].keyspace));
    }
    for (uint32_t twin = 0; twin < 2; twin++) cluster_release(&h.clusters[twin]);
}

static void test_packing_is_not_observable(void **state)
{
    (void)state;
    force_decide_by(decide);
    for (uint64_t seed = 1; seed <= HISTORIES; seed++) history_run(seed);
    force_decide_by(NULL);
    assert_true(packed_steps > HISTORIES * STEPS_MAX / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_packing_is_not_observable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
