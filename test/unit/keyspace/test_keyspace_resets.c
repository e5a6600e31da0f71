/* SPDX-License-Identifier: Apache-2.0 */
/* Several keyspaces change the same few counters and exchange blocks in any order, with commits always in flight. The
 * oracle has no seqs or baselines: it records each increment, the increments in each version of an entry, and those
 * that each reset observed. After every step, the node must show the value that the oracle derives from the versions it
 * has received. At quiescence all nodes must agree.
 *
 * Half of the histories also collect garbage. In those, blocks arrive in order, as the node layer guarantees, and
 * clocks agree. At quiescence a deleted counter must have left nothing behind. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "crdt/replicas.h"
#include "keyspace/change.h"
#include "keyspace/gc/collect.h"
#include "keyspace/replica.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/table.h"
#include "sim/shorthands.h"

#include <stdio.h>

#define HISTORIES 3000
#define NODES_MAX 4u
#define NAMES 3u
#define STEPS_MAX 160u
#define VERSIONS_MAX 256u
#define FLIGHTS_MAX 3u

typedef unsigned __int128 id_set; /* of the increments of one counter */

/* The last assignment, ordered by timestamp and then by node. Time 0 means none. */
struct assigned {
    uint64_t time;
    uint32_t node;
    bool has_value;
    int64_t value;
};

/* An entry's contents: its increments, the increments that resets are known to have observed, and an assignment. */
struct version {
    uint64_t seq;
    id_set ids, observed;
    struct assigned assigned;
};

struct counter {
    struct version own;                     /* including pending writes */
    const struct version *known[NODES_MAX]; /* of the others */
};

struct block {
    struct buffer bytes;
    struct version versions[NAMES];
    bool has[NAMES];
    uint64_t to;               /* the last seq of its commit */
    uint64_t known[NODES_MAX]; /* the writer's version vector when the commit began */
};

struct flight {
    struct batch batch;
    uint64_t number;
    struct block *block;
};

struct node {
    uint32_t index;
    struct replicas *replicas;
    struct keyspace *keyspace;
    uint32_t replica_of[NODES_MAX];
    uint64_t clock, commit, seq;
    struct counter counters[NAMES];
    struct flight flights[FLIGHTS_MAX];
    uint32_t flights_count;
    struct block *published[VERSIONS_MAX];
    uint32_t published_count;
    /* Used only in histories with GC. */
    uint32_t received[NODES_MAX];                /* blocks received from each node */
    uint32_t polled_blocks[NODES_MAX];           /* blocks that each node had published when last polled */
    uint64_t polled_known[NODES_MAX][NODES_MAX]; /* each node's version vector when last polled */
    uint64_t rounds, bytes_first;
};

struct world {
    struct random random;
    struct node nodes[NODES_MAX];
    uint32_t count;
    int64_t amounts[NAMES][128];
    uint32_t increments[NAMES];
    bool fails_once;   /* only one chosen allocation fails */
    bool is_quiescent; /* no more client writes happen */
    bool collects;
    uint64_t clock;
};

static const char *const names[NAMES] = { "a", "b", "a name that is not inline" };

static uint32_t draw(struct world *w, uint32_t below)
{
    return (uint32_t)random_below(&w->random, below);
}

/* --- The oracle --- */

static bool is_later(struct assigned a, struct assigned b)
{
    return a.time != b.time ? a.time > b.time : a.node > b.node;
}

static struct assigned known_assigned(const struct counter *c)
{
    struct assigned best = c->own.assigned;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (c->known[i] && is_later(c->known[i]->assigned, best)) best = c->known[i]->assigned;
    }
    return best;
}

static id_set known_observed(const struct counter *c)
{
    id_set observed = c->own.observed;
    for (uint32_t i = 0; i < NODES_MAX; i++) observed |= c->known[i] ? c->known[i]->observed : 0;
    return observed;
}

static id_set known_ids(const struct counter *c)
{
    id_set ids = c->own.ids;
    for (uint32_t i = 0; i < NODES_MAX; i++) ids |= c->known[i] ? c->known[i]->ids : 0;
    return ids;
}

static int64_t sum_of(const struct world *w, uint32_t name, id_set ids)
{
    int64_t sum = 0;
    for (uint32_t i = 0; i < w->increments[name]; i++) sum += ids >> i & 1 ? w->amounts[name][i] : 0;
    return sum;
}

static struct read_result expected(const struct world *w, const struct node *n, uint32_t name)
{
    const struct counter *c = &n->counters[name];
    const struct assigned assigned = known_assigned(c);
    const id_set left = known_ids(c) & ~known_observed(c);
    return (struct read_result){
        .value = sum_of(w, name, left) + (assigned.has_value ? assigned.value : 0),
        .exists = assigned.has_value || left != 0,
    };
}

static struct bytes name_of(uint32_t name)
{
    return bytes_of_text(names[name]);
}

static struct read_result read_counter(const struct node *n, uint32_t name)
{
    struct read_result reading;
    keyspace_get(n->keyspace, keyspace_hash(n->keyspace, name_of(name)), name_of(name), &reading);
    return reading;
}

static void check(const struct world *w, const struct node *n, uint32_t name)
{
    const struct read_result got = read_counter(n, name), wanted = expected(w, n, name);
    assert_int_equal(got.value, wanted.value);
    assert_int_equal(got.exists, wanted.exists);
}

static void check_node(const struct world *w, const struct node *n)
{
    uint64_t existing = 0;
    for (uint32_t name = 0; name < NAMES; name++) {
        check(w, n, name);
        existing += expected(w, n, name).exists;
    }
    assert_int_equal(keyspace_count(n->keyspace), existing);
}

/* --- Changes --- */

/* Returns false if the call ran out of memory, in which case it must have changed nothing. */
static bool had_memory(enum err err)
{
    if (err == ERR_OK) return true;
    assert_err(err, ERR_NOMEM);
    return false;
}

static bool call(struct world *w, struct node *n, uint32_t name, const struct change *change, struct changed *changed)
{
    const struct read_result before = expected(w, n, name);
    const uint64_t hash = keyspace_hash(n->keyspace, name_of(name));
    if (!had_memory(keyspace_change(n->keyspace, hash, name_of(name), change, changed))) return false;
    assert_int_equal(changed->before.value, before.value);
    assert_int_equal(changed->before.exists, before.exists);
    return true;
}

static void step_add(struct world *w, struct node *n, uint32_t name)
{
    static const int64_t amounts[] = { -7, -1, 0, 1, 1, 1, 2, 1000 };
    if (w->increments[name] == 128) return;
    const int64_t amount = amounts[draw(w, 8)];
    if (draw(w, 4)) {
        struct read_result reading;
        const uint64_t hash = keyspace_hash(n->keyspace, name_of(name));
        if (!had_memory(keyspace_add(n->keyspace, hash, name_of(name), amount, &reading))) return;
    } else {
        struct change add = { .kind = CHANGE_ADD, .amount = amount, .lower = INT64_MIN, .upper = INT64_MAX };
        struct changed changed;
        if (!call(w, n, name, &add, &changed)) return;
        assert_true(changed.done && changed.applied == amount);
    }
    const uint32_t id = w->increments[name]++;
    w->amounts[name][id] = amount;
    n->counters[name].own.ids |= (id_set)1 << id;
}

/* The timestamp also follows the births of generations, which the oracle does not know. */
static uint64_t own_reset_time(const struct node *n, uint32_t name)
{
    const uint64_t hash = keyspace_hash(n->keyspace, name_of(name));
    const struct stripe *s = keyspace_stripe(n->keyspace, hash);
    struct counter_room room;
    const struct counter_view view = stripe_view(s, table_find(s, hash, name_of(name)), &room);
    return view_find(view, n->replica_of[n->index])->entry.extras->assigned.timestamp.time;
}

static void step_reset(struct world *w, struct node *n, uint32_t name, bool has_value)
{
    struct counter *c = &n->counters[name];
    struct change change = { .kind = has_value ? CHANGE_SET : CHANGE_DELETE, .amount = draw(w, 50) };
    struct changed changed;
    const bool existed = expected(w, n, name).exists;
    if (!call(w, n, name, &change, &changed)) return;
    assert_int_equal(changed.done, has_value || existed);
    if (!changed.done) return;
    const uint64_t time = own_reset_time(n, name);
    assert_true(time > known_assigned(c).time && time >= n->clock);
    c->own.assigned = (struct assigned){ time, n->index, has_value, 0 };
    if (has_value) c->own.assigned.value = change.amount;
    c->own.observed |= known_ids(c);
}

static void step_drain(struct world *w, struct node *n, uint32_t name)
{
    struct version *own = &n->counters[name].own;
    struct changed changed;
    if (!call(w, n, name, &(struct change){ .kind = CHANGE_DRAIN }, &changed) || !changed.done) return;
    assert_int_equal(changed.applied, sum_of(w, name, own->ids & ~known_observed(&n->counters[name])));
    own->observed |= own->ids;
}

/* --- Commits --- */

struct finder {
    cell_ref cell;
    uint32_t name;
};

static void find_name(void *context, const struct visit *visit)
{
    struct finder *finder = context;
    for (uint32_t i = 0; visit->cell == finder->cell && i < NAMES; i++) {
        if (bytes_equal(visit->name, name_of(i))) finder->name = i;
    }
}

/* An encoded entry includes every reset of its own increments that its owner knows of. */
static void note_encoded(struct node *n, const struct batch_item *item, struct block *block)
{
    struct finder finder = { item->cell, NAMES };
    struct walk walk = { 0 };
    while (keyspace_walk(n->keyspace, &walk, 100, find_name, &finder)) continue;
    assert_true(finder.name < NAMES && !block->has[finder.name]);
    struct counter *c = &n->counters[finder.name];
    c->own.observed |= known_observed(c) & c->own.ids;
    block->has[finder.name] = true;
    block->versions[finder.name] = c->own;
    block->versions[finder.name].seq = item->seq;
}

static void step_change(struct world *w, struct node *n)
{
    const uint32_t name = w->collects && !w->fails_once ? 0 : draw(w, NAMES), dice = draw(w, 20);
    if (w->collects && draw(w, 2)) {
        step_reset(w, n, name, false);
    } else if (dice < 13) {
        step_add(w, n, name);
    } else if (dice < 18) {
        step_reset(w, n, name, dice < 15);
    } else {
        step_drain(w, n, name);
    }
    check(w, n, name);
}

static uint64_t known_seq(const struct world *w, const struct node *n, uint32_t of)
{
    const struct node *other = &w->nodes[of];
    const uint32_t count = other == n ? n->published_count : n->received[of];
    return count > 0 ? other->published[count - 1]->to : 0;
}

/* Sometimes an allocation fails, and clients write before the commit is retried. */
static void step_take(struct world *w, struct node *n)
{
    if (n->flights_count == FLIGHTS_MAX || n->published_count + n->flights_count >= VERSIONS_MAX) return;
    struct flight *flight = &n->flights[n->flights_count++];
    *flight = (struct flight){ .number = ++n->commit, .block = calloc(1, sizeof *flight->block) };
    assert_non_null(flight->block);
    for (uint32_t i = 0; i < w->count; i++) flight->block->known[i] = known_seq(w, n, i);
    struct block_writer writer;
    const struct block_header header = { .kind = BLOCK_DELTA,
                                         .replica = *replicas_id(n->replicas, n->replica_of[n->index]),
                                         .incarnation_id = 5,
                                         .from = n->seq };
    const bool fails = !w->fails_once && !w->is_quiescent && draw(w, 3) == 0;
    do {
        buffer_release(&flight->block->bytes);
        block_begin(&writer, &flight->block->bytes, &header);
    } while (buffer_end(&flight->block->bytes) != ERR_OK);
    uint32_t encoded = 0;
    for (uint32_t tries = 0;; tries++) {
        if (fails && tries < 5) mem_fail_at(1 + draw(w, 4));
        enum err err = keyspace_take(n->keyspace, flight->number, n->seq + 1, &flight->batch, &writer);
        if (fails) mem_fail_at(0);
        while (encoded < flight->batch.count) note_encoded(n, &flight->batch.items[encoded++], flight->block);
        if (had_memory(err)) break;
        for (uint32_t i = w->is_quiescent ? 0 : draw(w, 3); i > 0; i--) step_change(w, n);
    }
    n->seq += flight->batch.count;
    flight->block->to = n->seq;
    block_end(&writer, n->seq);
    assert_ok(buffer_end(&flight->block->bytes));
    assert_ok(block_check(buffer_view(&flight->block->bytes)));
    check_node(w, n);
}

static void step_publish(struct world *w, struct node *n)
{
    if (n->flights_count == 0) return;
    struct flight *first = &n->flights[0];
    keyspace_publish(n->keyspace, &first->batch);
    replicas_raise_known(n->replicas, n->replica_of[n->index], first->block->to, 5);
    replicas_raise_durable(n->replicas, n->replica_of[n->index], first->block->to);
    batch_release(&first->batch);
    n->published[n->published_count++] = first->block;
    memmove(first, first + 1, --n->flights_count * sizeof *first);
    check_node(w, n);
}

static bool merge_next(struct world *w, struct node *n, uint32_t replica, struct block_reader *r, enum err *ret_end)
{
    struct bytes name;
    struct entry entry;
    while ((*ret_end = block_next(r, n->replicas, &name, &entry)) == ERR_NOMEM) continue;
    if (*ret_end != ERR_OK) return false;
    cell_ref cell;
    while (!had_memory(keyspace_merge(n->keyspace, replica, keyspace_hash(n->keyspace, name), name, &entry, &cell)))
        check_node(w, n);
    return true;
}

static void receive(struct world *w, struct node *n, const struct node *from, const struct block *block)
{
    struct block_reader r;
    assert_ok(block_open(&r, buffer_view(&block->bytes)));
    enum err end;
    while (merge_next(w, n, n->replica_of[from->index], &r, &end)) {
        for (uint32_t name = 0; name < NAMES; name++) {
            if (!block->has[name] || block->versions[name].seq != r.seq_last) continue;
            const struct version **known = &n->counters[name].known[from->index];
            if (!*known || (*known)->seq < r.seq_last) *known = &block->versions[name];
        }
    }
    assert_err(end, ERR_STALE);
    check_node(w, n);
}

/* --- Garbage collection --- */

static void receive_next(struct world *w, struct node *n, const struct node *from)
{
    if (n->received[from->index] < from->published_count)
        receive(w, n, from, from->published[n->received[from->index]++]);
}

static void poll_peer(const struct world *w, struct node *n, const struct node *other)
{
    n->polled_blocks[other->index] = other->published_count;
    for (uint32_t i = 0; i < w->count; i++) n->polled_known[other->index][i] = known_seq(w, other, i);
}

static void step_collect(struct world *w, struct node *n)
{
    uint64_t stable[NODES_MAX + 1] = { 0 };
    struct gc_pass t = { .marks = { .replicated = stable, .count = NODES_MAX + 1, .stable = n->seq },
                         .round = ++n->rounds,
                         .may_drop = draw(w, 4) > 0 };
    for (uint32_t i = 0; i < w->count; i++) stable[n->replica_of[i]] = known_seq(w, n, i);
    for (uint32_t other = 0; other < w->count; other++) {
        if (other == n->index) continue;
        for (uint32_t i = 0; i < w->count; i++) {
            uint64_t *least = &stable[n->replica_of[i]];
            if (n->polled_known[other][i] < *least) *least = n->polled_known[other][i];
        }
        const uint32_t count =
            n->polled_blocks[other] < n->received[other] ? n->polled_blocks[other] : n->received[other];
        const uint64_t stable_seq = count > 0 ? w->nodes[other].published[count - 1]->known[n->index] : 0;
        if (stable_seq < t.marks.stable) t.marks.stable = stable_seq;
    }
    if (w->is_quiescent) t.may_drop = true;
    do {
        t.cells_max = w->is_quiescent ? 100 : draw(w, 2 * NAMES);
    } while (!had_memory(keyspace_collect(n->keyspace, &t)));
    check_node(w, n);
}

static void step_with_gc(struct world *w, struct node *n, const struct node *from)
{
    const uint32_t dice = draw(w, 12);
    if (dice >= 10) {
        step_take(w, n);
        while (n->flights_count > 0) step_publish(w, n);
    } else if (dice < 3) {
        step_collect(w, n);
    } else if (from != n && dice < 6) {
        poll_peer(w, n, from);
    } else if (from != n) {
        receive_next(w, n, from);
    }
}

static void step(struct world *w)
{
    struct node *n = &w->nodes[draw(w, w->count)];
    const struct node *from = &w->nodes[draw(w, w->count)];
    const uint32_t dice = draw(w, 100);
    n->clock = w->collects ? ++w->clock : n->clock + (draw(w, 3) ? 0 : draw(w, 20));
    keyspace_set_clock(n->keyspace, n->clock);
    if (w->collects && draw(w, 4)) {
        step_with_gc(w, n, from);
    } else if (dice < 55) {
        step_change(w, n);
    } else if (dice < 67) {
        step_take(w, n);
    } else if (dice < 79) {
        step_publish(w, n);
    } else if (w->collects && from != n) {
        receive_next(w, n, from);
    } else if (from != n && from->published_count > 0) {
        receive(w, n, from, from->published[draw(w, from->published_count)]);
    }
}

/* --- Histories --- */

static void node_init(struct world *w, struct node *n, uint32_t index)
{
    n->index = index;
    assert_ok(replicas_new(&n->replicas));
    for (uint32_t i = 0; i < w->count; i++) {
        const uint32_t other = (index + i) % w->count; /* each node uses different indices */
        const struct id128 id = { { (uint8_t)(other + 1) } };
        assert_ok(replicas_intern(n->replicas, &id, &n->replica_of[other]));
    }
    struct keyspace_options options = { .stripes = 1u << draw(w, 2), .hash_seed = index, .replicas = n->replicas };
    assert_ok(keyspace_new(&options, &n->keyspace));
    keyspace_set_own(n->keyspace, n->replica_of[index]);
    n->bytes_first = keyspace_bytes(n->keyspace);
}

static void node_release(struct node *n)
{
    for (uint32_t i = 0; i < n->published_count; i++) {
        buffer_release(&n->published[i]->bytes);
        free(n->published[i]);
    }
    keyspace_free(n->keyspace);
    replicas_free(n->replicas);
}

static void quiesce_with_gc(struct world *w)
{
    w->is_quiescent = true;
    for (int round = 0; round < 12; round++) {
        for (uint32_t i = 0; i < w->count; i++) {
            while (w->nodes[i].flights_count > 0) step_publish(w, &w->nodes[i]);
            step_take(w, &w->nodes[i]);
            step_publish(w, &w->nodes[i]);
        }
        for (uint32_t i = 0; i < w->count * w->count; i++) {
            struct node *n = &w->nodes[i % w->count], *from = &w->nodes[i / w->count];
            while (n != from && n->received[from->index] < from->published_count) receive_next(w, n, from);
        }
        for (uint32_t i = 0; i < w->count * w->count; i++) {
            if (i % w->count != i / w->count) poll_peer(w, &w->nodes[i % w->count], &w->nodes[i / w->count]);
        }
        for (uint32_t i = 0; i < w->count && round < 11; i++) step_collect(w, &w->nodes[i]);
    }
}

/* Only existing counters remain, and they have no tombstones of other replicas. */
static void expect_existing(void *context, const struct visit *visit)
{
    const uint32_t *own = context;
    assert_true(visit->exists);
    for (uint32_t i = 0; i < visit->count; i++)
        assert_true(visit->entries[i].replica == *own || !entry_is_tombstone(&visit->entries[i].entry));
}

static void check_collected(const struct world *w)
{
    for (uint32_t i = 0; i < w->count; i++) {
        const struct node *n = &w->nodes[i];
        struct walk walk = { 0 };
        uint32_t own = n->replica_of[i];
        while (keyspace_walk(n->keyspace, &walk, 100, expect_existing, &own)) continue;
        /* After a failed allocation an empty table may remain. */
        if (keyspace_count(n->keyspace) == 0 && !w->fails_once)
            assert_int_equal(keyspace_bytes(n->keyspace), n->bytes_first);
        for (uint32_t of = 0; of < w->count; of++) {
            const struct replica_version *one = replicas_version(w->nodes[0].replicas, w->nodes[0].replica_of[of]);
            const struct replica_version *other = replicas_version(n->replicas, n->replica_of[of]);
            assert_int_equal(one->fingerprint, other->fingerprint);
        }
    }
}

static void quiesce(struct world *w)
{
    w->is_quiescent = true;
    for (int round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < w->count; i++) {
            while (w->nodes[i].flights_count > 0) step_publish(w, &w->nodes[i]);
            step_take(w, &w->nodes[i]);
            step_publish(w, &w->nodes[i]);
        }
        for (uint32_t i = 0; i < w->count * w->count; i++) {
            struct node *n = &w->nodes[i % w->count], *from = &w->nodes[i / w->count];
            for (uint32_t b = 0; n != from && b < from->published_count; b++) receive(w, n, from, from->published[b]);
        }
    }
}

/* After a full exchange the oracle expects the same on every node, so this only checks that the nodes agree. */
static void check_converged(const struct world *w)
{
    for (uint32_t name = 0; name < NAMES; name++) {
        for (uint32_t i = 0; i < w->count; i++) {
            const struct read_result one = read_counter(&w->nodes[0], name), other = read_counter(&w->nodes[i], name);
            assert_int_equal(one.value, other.value);
            assert_int_equal(one.exists, other.exists);
            assert_int_equal(other.commit, 0);
        }
    }
}

/* Fails allocation number fail_at, or random ones if it is 0. Returns the number of allocations. */
static uint64_t history_run(uint64_t seed, uint32_t steps, uint64_t fail_at)
{
    struct world *w = calloc(1, sizeof *w);
    assert_non_null(w);
    random_init(&w->random, seed);
    w->count = 2 + draw(w, NODES_MAX - 1);
    w->collects = seed % 2;
    for (uint32_t i = 0; i < w->count; i++) node_init(w, &w->nodes[i], i);
    w->fails_once = fail_at > 0;
    mem_fail_at(fail_at);
    for (uint32_t i = 0; i < steps; i++) step(w);
    if (w->collects)
        quiesce_with_gc(w);
    else
        quiesce(w);
    check_converged(w);
    if (w->collects) check_collected(w);
    const uint64_t requests = mem_requests();
    mem_fail_at(0);
    for (uint32_t i = 0; i < w->count; i++) node_release(&w->nodes[i]);
    free(w);
    return requests;
}

static void test_random_histories_agree_with_the_oracle(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= HISTORIES; seed++) history_run(seed, (uint32_t)(seed % STEPS_MAX), 0);
}

static void test_any_allocation_may_fail(void **state)
{
    (void)state;
    uint64_t most = 0;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        uint64_t nth = 1;
        while (history_run(seed, 60, nth) >= nth) nth++;
        if (nth > most) most = nth;
    }
    assert_true(most > 200);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories_agree_with_the_oracle),
        cmocka_unit_test(test_any_allocation_may_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
