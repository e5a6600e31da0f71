/* SPDX-License-Identifier: Apache-2.0 */
/* Random calls on a keyspace and on a slow, simple model: plain arrays, with all entries re-evaluated on every read.
 * They must agree on every result, every entry of every block, and every walk. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/random.h"
#include "crdt/reset.h"
#include "keyspace/replica.h"
#include "test/unit/crdt/extras_equal.h"

#include <stdio.h>

#define NAMES 24
#define FLIGHTS 4
#define HISTORIES 400
#define STEPS 600

struct model_counter {
    char name[48];
    struct entry entries[REPLICAS + 1]; /* durable, by replica; extras are the model's own copies */
    struct entry own;                   /* with pending writes, if there are any */
    bool dirty;
    uint64_t commit; /* the last commit that included it */
    uint32_t in_flight;
    bool has_cell; /* the keyspace has a cell for it */
};

struct model {
    struct fixture f;
    struct random random;
    struct model_counter counters[NAMES];
    struct commit flights[FLIGHTS];
    uint32_t flights_first, flights_count;
};

/* Evaluates the counter with `own` as the local entry. */
static struct read_result model_read(struct model *m, const struct model_counter *c, const struct entry *own,
                                     int128 *ret_exact)
{
    struct replica_entry entries[REPLICAS];
    uint32_t count = 0;
    for (uint32_t i = 1; i <= REPLICAS; i++) {
        const struct entry *entry = i == OWN ? own : &c->entries[i];
        if (entry->seq > 0) entries[count++] = (struct replica_entry){ i, *entry };
    }
    const struct evaluation e =
        counter_evaluate(m->f.replicas, (struct counter_view){ entries, count }, &(struct lifetime){ 0 });
    *ret_exact = e.value;
    uint64_t commit = c->dirty ? m->f.commit + 1 : c->in_flight > 0 ? c->commit : 0;
    return (struct read_result){ .value = value_clamped(*ret_exact),
                                 .exists = survey_has_live(&e.survey),
                                 .commit = commit };
}

static struct read_result model_get(struct model *m, const struct model_counter *c)
{
    int128 exact;
    return model_read(m, c, &c->own, &exact);
}

static struct entry entry_copy(const struct entry *entry)
{
    struct entry copy = *entry;
    assert_ok(extras_copy(entry->extras, &copy.extras));
    return copy;
}

/* Takes ownership of the new entry. */
static void entry_replace(struct entry *entry, struct entry by)
{
    extras_free(entry->extras);
    *entry = by;
}

static void assert_same(struct read_result got, struct read_result expected)
{
    assert_int_equal(got.value, expected.value);
    assert_int_equal(got.exists, expected.exists);
    assert_int_equal(got.commit, expected.commit);
}

static void check_counter(struct model *m, const struct model_counter *c)
{
    assert_same(get(&m->f, c->name), model_get(m, c));
}

static void check_all(struct model *m)
{
    uint64_t existing = 0;
    for (uint32_t i = 0; i < NAMES; i++) {
        check_counter(m, &m->counters[i]);
        existing += model_get(m, &m->counters[i]).exists;
    }
    assert_int_equal(keyspace_count(m->f.keyspace), existing);
}

/* Steps */

static int64_t random_delta(struct random *random)
{
    int64_t delta = (int64_t)(random_u64(random) >> random_below(random, 64));
    if (random_below(random, 2)) delta = delta == INT64_MIN ? delta : -delta;
    return delta ? delta : 1;
}

static void step_add(struct model *m, struct model_counter *c)
{
    int64_t delta = random_delta(&m->random);
    int128 exact;
    struct entry own = entry_copy(&c->own);
    assert_ok(entry_add(&own, own.seq + !c->dirty, delta));
    model_read(m, c, &own, &exact);
    struct read_result reading;
    enum err err = try_add(&m->f, c->name, delta, &reading);
    bool leaves_range = (exact > INT64_MAX && delta > 0) || (exact < INT64_MIN && delta < 0);
    assert_err(err, leaves_range ? ERR_RANGE : ERR_OK);
    if (leaves_range) {
        extras_free(own.extras);
    } else {
        entry_replace(&c->own, own);
        c->dirty = c->has_cell = true;
    }
    assert_same(reading, model_get(m, c));
}

static struct model_counter *model_find(struct model *m, struct bytes name)
{
    for (uint32_t i = 0; i < NAMES; i++) {
        if (bytes_equal(name, bytes_of_text(m->counters[i].name))) return &m->counters[i];
    }
    fail_msg("unknown counter name");
    return NULL;
}

static void step_take(struct model *m)
{
    if (m->flights_count == FLIGHTS) return;
    struct commit *c = &m->flights[(m->flights_first + m->flights_count++) % FLIGHTS];
    assert_ok(commit_take(&m->f, c));
    struct block_reader r;
    assert_ok(block_open(&r, buffer_view(&c->out)));
    assert_int_equal(r.header.count, c->batch.count);
    struct bytes name;
    struct entry entry;
    for (uint32_t i = 0; i < c->batch.count; i++) {
        assert_ok(block_next(&r, m->f.replicas, &name, &entry));
        struct model_counter *counter = model_find(m, name);
        assert_true(counter->dirty); /* and so at most once in this block */
        assert_int_equal(entry.seq, c->seq_first + i);
        assert_int_equal(c->batch.items[i].seq, entry.seq);
        assert_true(entry.net == counter->own.net && c->batch.items[i].net == entry.net);
        /* The encoded entry may carry more metadata than the pending one, which must not change a read. */
        const struct read_result before = model_get(m, counter);
        entry_replace(&counter->own, entry);
        assert_int_equal(model_get(m, counter).value, before.value);
        assert_int_equal(model_get(m, counter).exists, before.exists);
        counter->dirty = false;
        counter->commit = c->number;
        counter->in_flight++;
    }
    assert_err(block_next(&r, m->f.replicas, &name, &entry), ERR_STALE);
    for (uint32_t i = 0; i < NAMES; i++) assert_false(m->counters[i].dirty);
}

static void step_publish(struct model *m)
{
    if (m->flights_count == 0) return;
    struct commit *c = &m->flights[m->flights_first];
    m->flights_first = (m->flights_first + 1) % FLIGHTS;
    m->flights_count--;
    struct block_reader r;
    assert_ok(block_open(&r, buffer_view(&c->out)));
    struct bytes name;
    struct entry entry;
    while (block_next(&r, m->f.replicas, &name, &entry) == ERR_OK) {
        struct model_counter *counter = model_find(m, name);
        entry_replace(&counter->entries[OWN], entry);
        counter->in_flight--;
    }
    replicas_raise_known(m->f.replicas, OWN, r.header.to, 1);
    replicas_raise_durable(m->f.replicas, OWN, r.header.to);
    commit_publish(&m->f, c);
}

static int128 random_net(struct random *random)
{
    int128 net = random_delta(random);
    return random_below(random, 8) ? net / 1000 : net * ((int128)1 << random_below(random, 30));
}

/* An entry never changes without a new seq, so the observed net must be a function of the seq. */
static int128 observed_net_at(uint32_t replica, uint64_t seq)
{
    return ((int128)seq * 7919 - 100000) * (int128)(1 + replica);
}

/* A reset that observed some of the counter's entries, and of the own entry only the durable version. */
static struct extras *random_extras(struct model *m, const struct model_counter *c, uint32_t replica, uint64_t seq)
{
    struct random *random = &m->random;
    struct extras *extras = calloc(1, sizeof *extras);
    assert_non_null(extras);
    extras->add_seq = random_below(random, seq + 1);
    if (random_below(random, 2)) {
        extras->self_baseline = (struct baseline){ 1 + random_below(random, seq), random_net(random) };
        extras->after = random_below(random, 2);
    }
    if (random_below(random, 3) == 0) {
        extras->assigned = (struct assignment){ .timestamp = { 1 + 2 * random_below(random, 9), replica } };
        extras->assigned.has_value = random_below(random, 2);
        if (extras->assigned.has_value) extras->assigned.value = random_delta(random) / 1000;
    }
    extras->baselines.items = calloc(REPLICAS, sizeof *extras->baselines.items);
    assert_non_null(extras->baselines.items);
    for (uint32_t i = 1; i <= REPLICAS; i++) {
        uint64_t observed = c->entries[i].seq;
        if (i == replica || observed == 0 || random_below(random, 2)) continue;
        if (i != OWN && random_below(random, 2)) observed = 1 + random_below(random, observed);
        struct baseline baseline = { observed, i == OWN ? c->entries[OWN].net : observed_net_at(i, observed) };
        extras->baselines.items[extras->baselines.count++] =
            (struct replica_baseline){ .replica = i, .baseline = baseline };
    }
    return extras;
}

/* The own entry receives further increments, so its net must be consistent with its extras. */
static void make_consistent(struct entry *entry)
{
    struct extras *x = entry->extras;
    if (x->after && x->add_seq < x->self_baseline.seq) x->add_seq = x->self_baseline.seq;
    if (!entry_has_open_part(entry)) entry->net = x->self_baseline.net;
}

static void step_merge(struct model *m, struct model_counter *c, uint32_t replica, uint64_t seq)
{
    struct extras *extras = random_below(&m->random, 4) ? NULL : random_extras(m, c, replica, seq), *copy;
    struct entry entry = { .seq = seq, .net = random_net(&m->random), .extras = extras };
    if (extras && replica == OWN) make_consistent(&entry);
    assert_ok(extras_copy(extras, &copy));
    if (replica == OWN) { /* at recovery, from this node's own disk */
        replicas_raise_known(m->f.replicas, OWN, seq, 1);
        replicas_raise_durable(m->f.replicas, OWN, seq);
    }
    assert_ok(try_merge(&m->f, replica, c->name, seq, entry.net, extras));
    c->has_cell = true;
    if (seq > c->entries[replica].seq) {
        entry_replace(&c->entries[replica], (struct entry){ .seq = seq, .net = entry.net, .extras = copy });
        if (replica == OWN) entry_replace(&c->own, entry_copy(&c->entries[OWN]));
    } else {
        extras_free(copy);
    }
    check_counter(m, c);
}

static void visit_one(void *context, const struct visit *visit)
{
    struct model *m = context;
    struct model_counter *c = model_find(m, visit->name);
    assert_true(c->has_cell);
    struct read_result expected = model_get(m, c);
    assert_int_equal(visit->value, expected.value);
    assert_int_equal(visit->exists, expected.exists);
    uint32_t durable = 0;
    for (uint32_t i = 1; i <= REPLICAS; i++) durable += c->entries[i].seq > 0;
    assert_int_equal(visit->count, durable);
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct replica_entry *got = &visit->entries[i];
        assert_int_equal(got->entry.seq, c->entries[got->replica].seq);
        assert_true(got->entry.net == c->entries[got->replica].net);
        assert_true(extras_equal(got->entry.extras, c->entries[got->replica].extras));
    }
}

static void step_walk(struct model *m)
{
    struct walk at = { 0 };
    while (keyspace_walk(m->f.keyspace, &at, 1 + (uint32_t)random_below(&m->random, 5), visit_one, m)) continue;
}

static void step(struct model *m)
{
    struct random *random = &m->random;
    struct model_counter *c = &m->counters[random_below(random, NAMES)];
    uint64_t dice = random_below(random, 100);
    if (dice < 50) {
        step_add(m, c);
    } else if (dice < 62) {
        step_take(m);
    } else if (dice < 74) {
        step_publish(m);
    } else if (dice < 94) {
        uint32_t replica = 2 + (uint32_t)random_below(random, REPLICAS - 1);
        step_merge(m, c, replica, 1 + random_below(random, 30));
    } else if (dice < 98) {
        check_counter(m, c);
    } else {
        step_walk(m);
    }
}

static void model_init(struct model *m, uint64_t seed)
{
    *m = (struct model){ 0 };
    random_init(&m->random, seed);
    assert_ok(fixture_new(1u << random_below(&m->random, 4), &m->f));
    for (uint32_t i = 0; i < NAMES; i++) {
        /* 2 to 40 bytes: similar names, both inline and not. */
        snprintf(m->counters[i].name, sizeof m->counters[i].name, "%02u%.*s", i, (int)(i * 38 / (NAMES - 1)),
                 "--------------------------------------");
    }
    /* Recovery merges some own entries before any increment, sometimes before the own replica is known. */
    if (seed % 2) keyspace_set_own(m->f.keyspace, REPLICAS);
    for (uint32_t i = 0; i < NAMES; i += 2) {
        m->f.seq += 2;
        step_merge(m, &m->counters[i], OWN, m->f.seq);
        if (random_below(&m->random, 2)) step_merge(m, &m->counters[i], OWN, m->f.seq - 1);
    }
    keyspace_set_own(m->f.keyspace, OWN);
}

static void model_release(struct model *m)
{
    while (m->flights_count > 0) step_publish(m);
    check_all(m);
    for (uint32_t i = 0; i < NAMES; i++) {
        for (uint32_t r = 1; r <= REPLICAS; r++) extras_free(m->counters[i].entries[r].extras);
        extras_free(m->counters[i].own.extras);
    }
    fixture_release(&m->f);
}

static void test_random_histories_agree_with_the_model(void **state)
{
    (void)state;
    static struct model m;
    for (uint64_t seed = 1; seed <= HISTORIES; seed++) {
        model_init(&m, seed);
        for (int i = 0; i < STEPS; i++) {
            step(&m);
            if (i % 50 == 0) check_all(&m);
        }
        model_release(&m);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories_agree_with_the_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
