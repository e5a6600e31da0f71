/* SPDX-License-Identifier: Apache-2.0 */
/* Several workers serve clients, and now and then one wants to be alone. ThreadSanitizer sees it, too. */
#include "server/worker/serving.h"
#include "test/unit/testing.h"

#include <uv.h>

#define WORKERS 4u
#define ROUNDS 2000u

struct stage {
    struct serving *serving;
    uint64_t shown[WORKERS]; /* each worker writes its own, and whoever is alone all */
    uint64_t done;           /* by those who were alone */
};

struct worker {
    struct stage *stage;
    uint32_t number;
};

static void serve(void *context)
{
    const struct worker *w = context;
    struct stage *g = w->stage;
    for (uint32_t i = 0; i < ROUNDS; i++) {
        serving_begin(g->serving, w->number);
        g->shown[w->number]++;
        if (i % 8 == w->number) {
            serving_begin_alone(g->serving, w->number);
            for (uint32_t j = 0; j < WORKERS; j++) g->shown[j]++;
            g->done++;
            serving_end_alone(g->serving, w->number);
        }
        g->shown[w->number]++;
        serving_end(g->serving, w->number);
    }
}

static void test_who_is_alone_is_alone(void **state)
{
    (void)state;
    struct stage g = { 0 };
    struct worker workers[WORKERS];
    uv_thread_t threads[WORKERS];
    assert_ok(serving_new(WORKERS, &g.serving));
    for (uint32_t i = 0; i < WORKERS; i++) {
        workers[i] = (struct worker){ &g, i };
        assert_int_equal(uv_thread_create(&threads[i], serve, &workers[i]), 0);
    }
    for (uint32_t i = 0; i < WORKERS; i++) assert_int_equal(uv_thread_join(&threads[i]), 0);
    assert_int_equal(g.done, WORKERS * ROUNDS / 8);
    for (uint32_t i = 0; i < WORKERS; i++) assert_int_equal(g.shown[i], 2 * ROUNDS + g.done);
    serving_free(g.serving);
}

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(test_who_is_alone_is_alone) };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
