/* SPDX-License-Identifier: Apache-2.0 */
/* Workers increment while a node loop commits, merges and walks. Afterwards every total must be exact, and each
 * increment must be in the commit whose number it was given or in the previous one. Run it under ThreadSanitizer
 * too. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/alloc_guard.h"
#include "base/random.h"
#include "keyspace/change.h"
#include "keyspace/replica.h"
#include "keyspace/store/stripe.h"
#include "keyspace/write_cost.h"
#include "sim/shorthands.h"

#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#define WORKERS 4
#define SHARED 60 /* names that all workers share; with one per worker they fill a 64-bit mask */
#define ADDS 60000
#define NEW_EACH 4 /* adds per new counter, so that the tables keep growing */
#define COMMITS_MAX 100000
#define FLIGHTS 3
#define WINDOWS 20000
#define FOREIGN_NET 1000000

struct world {
    struct fixture f;
    atomic_uint workers_done;
    /* Indexed by commit: the names that it included, and the net of each worker's own name. */
    uint64_t *taken;
    int64_t (*nets)[WORKERS];
    uint64_t foreign_seq; /* seq of the last foreign entry merged */
};

struct worker {
    struct world *world;
    uint32_t index;
    /* Indexed by commit: the names whose increments wait for it, and the value of the worker's own name. */
    uint64_t *waits;
    int64_t *own_waits;
    int64_t shared[SHARED];
    uint32_t created, wrong;
};

static struct bytes name_text(char *text, size_t size, const char *kind, uint32_t a, uint32_t b)
{
    return bytes_of(text, (size_t)snprintf(text, size, "%s %u %u", kind, a, b));
}

/* Names 0 to SHARED - 1 are shared, the rest are one for each worker. */
static struct bytes name_of(uint32_t number, char *text, size_t size)
{
    return name_text(text, size, number % 2 ? "a shared counter" : "s", number, 0);
}

static void worker_note(struct worker *w, uint32_t number, const struct read_result *reading)
{
    if (reading->commit == 0 || reading->commit >= COMMITS_MAX) {
        w->wrong++;
        return;
    }
    w->waits[reading->commit] |= (uint64_t)1 << number;
}

static void worker_create(struct worker *w)
{
    char text[48];
    struct bytes name = name_text(text, sizeof text, "new", w->index, w->created);
    struct keyspace *k = w->world->f.keyspace;
    uint64_t hash = keyspace_hash(k, name);
    struct read_result reading;
    w->wrong += keyspace_add(k, hash, name, 1 + w->created, &reading) != ERR_OK || reading.value != 1 + w->created;
    w->created++;
    name = name_text(text, sizeof text, "new", w->index, w->created / 2);
    keyspace_get(k, keyspace_hash(k, name), name, &reading);
    w->wrong += w->created / 2 < w->created && reading.value != 1 + w->created / 2;
}

static void *worker_run(void *context)
{
    struct worker *w = context;
    struct keyspace *k = w->world->f.keyspace;
    struct random random;
    random_init(&random, w->index);
    char text[48];
    struct read_result reading;
    for (int i = 1; i <= ADDS; i++) {
        uint32_t number = (uint32_t)random_below(&random, SHARED);
        int64_t delta = 1 + (int64_t)random_below(&random, 9);
        struct bytes name = name_of(number, text, sizeof text);
        uint64_t hash = keyspace_hash(k, name);
        keyspace_prefetch(k, &hash, 1, NULL);
        w->wrong += keyspace_add(k, hash, name, delta, &reading) != ERR_OK;
        w->shared[number] += delta;
        worker_note(w, number, &reading);

        name = name_of(SHARED + w->index, text, sizeof text);
        hash = keyspace_hash(k, name);
        w->wrong += keyspace_add(k, hash, name, 1, &reading) != ERR_OK || reading.value != i;
        worker_note(w, SHARED + w->index, &reading);
        w->own_waits[reading.commit % COMMITS_MAX] = i;
        uint64_t waits_for = reading.commit;
        keyspace_get(k, hash, name, &reading); /* a commit in progress may have included it */
        w->wrong += reading.value != i || reading.commit > waits_for;
        if (i % NEW_EACH == 0) worker_create(w);
    }
    atomic_fetch_add(&w->world->workers_done, 1);
    return NULL;
}

/* The node loop's role, run on the test's thread */

static void world_take(struct world *w, struct commit *c)
{
    assert_ok(commit_take(&w->f, c));
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    assert_ok(block_open(&r, buffer_view(&c->out)));
    assert_int_equal(r.left, c->batch.count);
    char text[48];
    while (block_next(&r, w->f.replicas, &name, &entry) == ERR_OK) {
        unsigned number, zero;
        memcpy(text, name.ptr, name.len);
        text[name.len] = '\0';
        if (sscanf(text, name.len > 12 ? "a shared counter %u %u" : "s %u %u", &number, &zero) != 2) continue;
        assert_true((w->taken[c->number] >> number & 1) == 0);
        w->taken[c->number] |= (uint64_t)1 << number;
        if (number >= SHARED) w->nets[c->number][number - SHARED] = (int64_t)entry.net;
    }
}

/* A foreign entry of a shared name always has the net FOREIGN_NET, with increasing seqs. */
static void world_merge(struct world *w, struct random *random)
{
    char text[48];
    struct bytes name = name_of((uint32_t)random_below(random, SHARED / 2), text, sizeof text);
    struct entry entry = { .seq = ++w->foreign_seq, .net = FOREIGN_NET };
    uint32_t replica = 2 + (uint32_t)random_below(random, 2);
    cell_ref cell;
    assert_ok(keyspace_merge(w->f.keyspace, replica, hash_of(&w->f, name), name, &entry, &cell));
}

static void visit_one(void *context, const struct visit *visit)
{
    uint64_t *visits = context;
    *visits += visit->exists;
    for (uint32_t i = 0; i < visit->count; i++) assert_true(visit->entries[i].entry.seq > 0);
}

static void world_run(struct world *w)
{
    struct commit flights[FLIGHTS];
    struct random random;
    random_init(&random, 77);
    struct walk at = { 0 };
    uint64_t first = 0, next = 0, visits = 0;
    for (bool last = false; !last;) {
        last = atomic_load(&w->workers_done) == WORKERS;
        if (w->f.commit + 2 < COMMITS_MAX && (last || keyspace_is_dirty(w->f.keyspace))) {
            world_take(w, &flights[next++ % FLIGHTS]);
            world_merge(w, &random);
        }
        if (next - first == FLIGHTS) commit_publish(&w->f, &flights[first++ % FLIGHTS]);
        if (!keyspace_walk(w->f.keyspace, &at, 100, visit_one, &visits)) at = (struct walk){ 0 };
        assert_true(keyspace_bytes(w->f.keyspace) > 0);
        if (w->f.commit + 2 >= COMMITS_MAX) sched_yield();
    }
    while (first < next) commit_publish(&w->f, &flights[first++ % FLIGHTS]);
    assert_false(keyspace_is_dirty(w->f.keyspace));
}

static void check_waits(const struct world *w, const struct worker *workers)
{
    for (uint32_t i = 0; i < WORKERS; i++) {
        assert_int_equal(workers[i].wrong, 0);
        int64_t net = 0; /* the journaled net as of this commit */
        for (uint32_t commit = 1; commit < COMMITS_MAX; commit++) {
            const uint64_t taken = w->taken[commit - 1] | w->taken[commit]; /* the previous commit may include it */
            if (w->nets[commit][i] > net) net = w->nets[commit][i];
            assert_true((workers[i].waits[commit] & ~taken) == 0);
            assert_true(workers[i].own_waits[commit] <= net);
        }
    }
}

static void count_foreign(void *context, const struct visit *visit)
{
    int128 *sum = context;
    for (uint32_t i = 0; i < visit->count; i++) {
        if (visit->entries[i].replica != OWN) *sum += visit->entries[i].entry.net;
    }
    int128 value = 0;
    for (uint32_t i = 0; i < visit->count; i++) value += visit->entries[i].entry.net;
    assert_true(value == visit->value); /* everything is durable by now */
}

static void check_totals(struct world *w, const struct worker *workers)
{
    int128 expected = 0, got = 0, foreign = 0;
    struct walk at = { 0 };
    while (keyspace_walk(w->f.keyspace, &at, 1000, count_foreign, &foreign)) continue;
    uint64_t created = 0;
    char text[48];
    for (uint32_t i = 0; i < WORKERS; i++) {
        for (uint32_t n = 0; n < SHARED; n++) expected += workers[i].shared[n];
        created += workers[i].created;
        for (uint32_t n = 0; n < workers[i].created; n++) {
            name_text(text, sizeof text, "new", i, n);
            assert_int_equal(get(&w->f, text).value, 1 + n);
        }
    }
    for (uint32_t n = 0; n < SHARED; n++) {
        name_of(n, text, sizeof text);
        struct read_result reading = get(&w->f, text);
        assert_int_equal(reading.commit, 0);
        got += reading.value;
    }
    assert_true(got == expected + foreign);
    assert_true(foreign > 0);
    assert_int_equal(keyspace_count(w->f.keyspace), SHARED + WORKERS + created);
}

static void test_workers_add_while_the_node_loop_commits(void **state)
{
    (void)state;
    struct world w = { 0 };
    assert_ok(fixture_new(8, &w.f));
    w.taken = calloc(COMMITS_MAX, sizeof *w.taken);
    w.nets = calloc(COMMITS_MAX, sizeof *w.nets);
    assert_true(w.taken && w.nets);
    static struct worker workers[WORKERS];
    pthread_t threads[WORKERS];
    for (uint32_t i = 0; i < WORKERS; i++) {
        workers[i] = (struct worker){ .world = &w, .index = i };
        workers[i].waits = calloc(COMMITS_MAX, sizeof *workers[i].waits);
        workers[i].own_waits = calloc(COMMITS_MAX, sizeof *workers[i].own_waits);
        assert_true(workers[i].waits && workers[i].own_waits);
        assert_int_equal(pthread_create(&threads[i], NULL, worker_run, &workers[i]), 0);
    }
    world_run(&w);
    for (uint32_t i = 0; i < WORKERS; i++) assert_int_equal(pthread_join(threads[i], NULL), 0);
    check_waits(&w, workers);
    check_totals(&w, workers);
    for (uint32_t i = 0; i < WORKERS; i++) {
        free(workers[i].waits);
        free(workers[i].own_waits);
    }
    free(w.taken);
    free(w.nets);
    fixture_release(&w.f);
}

/* Another thread advances the clock by a millisecond per iteration. Both threads yield now and then, because a window
 * would otherwise take two time slices when they share a core. */
#define YIELD_EVERY 256
struct ticking {
    struct keyspace *k;
    atomic_bool has_ended;
};

static void *clock_run(void *context)
{
    struct ticking *t = context;
    for (uint64_t ms = 1000; !atomic_load(&t->has_ended); ms++) {
        keyspace_set_clock(t->k, ms * 1000);
        if (ms % YIELD_EVERY == 0) sched_yield();
    }
    return NULL;
}

/* Otherwise a hit on a window that is just expiring would be checked against the old value but added to 0. */
static void test_a_change_reads_the_clock_once(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    struct ticking ticking = { .k = f.keyspace };
    pthread_t thread;
    const struct bytes name = bytes_of_text("a");
    const struct change hit = { .kind = CHANGE_ADD,
                                .amount = 1,
                                .upper = INT64_MAX,
                                .ttl = TTL_CHANGE_AFTER,
                                .at_ms = 1,
                                .ttl_conditions = IF_NO_TTL };
    keyspace_set_clock(f.keyspace, 1000000);
    assert_int_equal(pthread_create(&thread, NULL, clock_run, &ticking), 0);
    uint32_t windows = 0, wrong = 0;
    while (windows < WINDOWS) {
        struct changed changed;
        assert_ok(keyspace_change(f.keyspace, hash_of(&f, name), name, &hit, &changed));
        windows += !changed.before.exists;
        wrong += !changed.after.exists || changed.after.value != changed.before.value + 1;
        if (changed.after.value % YIELD_EVERY == 0) sched_yield();
    }
    atomic_store(&ticking.has_ended, true);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(wrong, 0);
    fixture_release(&f);
}

struct refusing {
    struct keyspace *keyspace;
    atomic_bool is_written, was_waited_for;
};

static void *refuse_run(void *context)
{
    struct refusing *r = context;
    keyspace_refuse_writes(r->keyspace, ERR_CLOSED);
    atomic_store(&r->was_waited_for, atomic_load(&r->is_written));
    return NULL;
}

/* A node that leaves the cluster next checks that its peers have all its writes, so that must include an increment in
 * progress. */
static void test_refusing_writes_waits_for_a_write_in_progress(void **state)
{
    (void)state;
    struct fixture f;
    pthread_t thread;
    assert_ok(fixture_new(2, &f));
    struct refusing r = { .keyspace = f.keyspace };
    struct stripe *s = keyspace_stripe(f.keyspace, 0);
    spinlock_take(&s->lock); /* a slow worker that has passed the refusal check */
    assert_int_equal(pthread_create(&thread, NULL, refuse_run, &r), 0);
    while (keyspace_writes_refused(f.keyspace) == ERR_OK) sched_yield();
    for (uint32_t i = 0; i < 10000; i++) sched_yield();
    atomic_store(&r.is_written, true);
    spinlock_give(&s->lock);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_true(atomic_load(&r.was_waited_for));
    fixture_release(&f);
}

static bool has_no_room(uint64_t bytes)
{
    (void)bytes;
    return false;
}

/* Returns the keyspace if it may grow, and NULL otherwise. */
static void *try_to_grow(void *keyspace)
{
    return keyspace_may_grow(keyspace, 0) ? keyspace : NULL;
}

/* A client's requests change threads with their worker's loop. */
static void test_a_capped_keyspace_is_full_for_all_threads(void **state)
{
    (void)state;
    struct fixture f;
    assert_int_equal(fixture_new(4, &f), ERR_OK);
    keyspace_cap_memory(f.keyspace, has_no_room);
    for (uint32_t i = 0; i < 1000 && try_to_grow(f.keyspace); i++) continue;
    assert_null(try_to_grow(f.keyspace));
    pthread_t thread;
    void *result;
    assert_int_equal(pthread_create(&thread, NULL, try_to_grow, f.keyspace), 0);
    assert_int_equal(pthread_join(thread, &result), 0);
    assert_null(result);
    alloc_guard_install(NULL, NULL);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_workers_add_while_the_node_loop_commits),
        cmocka_unit_test(test_a_change_reads_the_clock_once),
        cmocka_unit_test(test_refusing_writes_waits_for_a_write_in_progress),
        cmocka_unit_test(test_a_capped_keyspace_is_full_for_all_threads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
