/* SPDX-License-Identifier: Apache-2.0 */
/* Several workers hold the lock shared, and occasionally one upgrades it. Run it under ThreadSanitizer too. */
#include "server/worker/big_reader_lock.h"
#include "test/unit/testing.h"

#include <uv.h>

#define WORKERS 4u
#define ROUNDS 2000u

struct lock_fixture {
    struct big_reader_lock *lock;
    uint64_t counts[WORKERS]; /* each worker writes its own; all under the exclusive lock */
    uint64_t done;            /* exclusive sections completed */
};

struct worker {
    struct lock_fixture *lock_fixture;
    uint32_t number;
};

static void serve(void *context)
{
    const struct worker *w = context;
    struct lock_fixture *g = w->lock_fixture;
    for (uint32_t i = 0; i < ROUNDS; i++) {
        big_reader_lock_shared(g->lock, w->number);
        g->counts[w->number]++;
        if (i % 8 == w->number) {
            big_reader_lock_upgrade(g->lock, w->number);
            for (uint32_t j = 0; j < WORKERS; j++) g->counts[j]++;
            g->done++;
            big_reader_lock_downgrade(g->lock, w->number);
        }
        g->counts[w->number]++;
        big_reader_unlock_shared(g->lock, w->number);
    }
}

static void test_exclusive_mode_excludes_all_other_workers(void **state)
{
    (void)state;
    struct lock_fixture g = { 0 };
    struct worker workers[WORKERS];
    uv_thread_t threads[WORKERS];
    assert_ok(big_reader_lock_new(WORKERS, &g.lock));
    for (uint32_t i = 0; i < WORKERS; i++) {
        workers[i] = (struct worker){ &g, i };
        assert_int_equal(uv_thread_create(&threads[i], serve, &workers[i]), 0);
    }
    for (uint32_t i = 0; i < WORKERS; i++) assert_int_equal(uv_thread_join(&threads[i]), 0);
    assert_int_equal(g.done, WORKERS * ROUNDS / 8);
    for (uint32_t i = 0; i < WORKERS; i++) assert_int_equal(g.counts[i], 2 * ROUNDS + g.done);
    big_reader_lock_free(g.lock);
}

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(test_exclusive_mode_excludes_all_other_workers) };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
