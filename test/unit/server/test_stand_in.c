/* SPDX-License-Identifier: Apache-2.0 */
/* A loop is run by another thread while its own is away. Run it under ThreadSanitizer too. */
#include "test/unit/testing.h"

#include "os/loop.h"
#include "server/worker/stand_in.h"

#include <sched.h>
#include <stdatomic.h>

#define HOUR_US 3600000000u

struct place {
    struct stand_in *stand_in;
    uv_loop_t loop;
    uv_async_t wake;
    uv_thread_t owner;
    uint64_t turns;       /* written by whoever has the loop, without a lock */
    atomic_uint by_other; /* wakes that another thread than the owner took */
};

static void on_wake(uv_async_t *async)
{
    struct place *p = async->data;
    const uv_thread_t self = uv_thread_self();
    p->turns++;
    if (!uv_thread_equal(&self, &p->owner)) atomic_fetch_add(&p->by_other, 1);
}

static void place_init(struct place *p)
{
    *p = (struct place){ .owner = uv_thread_self() };
    assert_ok(stand_in_new(&p->stand_in));
    assert_int_equal(uv_loop_init(&p->loop), 0);
    assert_int_equal(uv_async_init(&p->loop, &p->wake, on_wake), 0);
    p->wake.data = p;
}

static void place_release(struct place *p)
{
    stand_in_free(p->stand_in);
    uv_close((uv_handle_t *)&p->wake, NULL);
    assert_int_equal(uv_run(&p->loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&p->loop), 0);
}

static void leave(struct place *p, uint32_t patience_us)
{
    assert_true(stand_in_claim(p->stand_in));
    stand_in_leave(p->stand_in, &p->wake, patience_us);
}

static void test_who_stays_away_has_his_loop_run_and_gets_it_back(void **state)
{
    (void)state;
    struct place p;
    place_init(&p);
    leave(&p, 1);
    for (unsigned wakes = 1; wakes <= 3; wakes++) {
        while (atomic_load(&p.by_other) < wakes) sched_yield();
        loop_wake(&p.wake);
    }
    stand_in_return(p.stand_in);
    const unsigned by_other = atomic_load(&p.by_other);
    loop_wake(&p.wake);
    assert_int_not_equal(uv_run(&p.loop, UV_RUN_ONCE), 0);
    assert_int_equal(p.turns, by_other + 1);
    assert_int_equal(atomic_load(&p.by_other), by_other);
    place_release(&p);
}

static void test_who_is_back_in_time_was_not_stood_in_for(void **state)
{
    (void)state;
    struct place p;
    place_init(&p);
    for (uint32_t i = 0; i < 1000; i++) {
        leave(&p, HOUR_US);
        assert_false(stand_in_claim(p.stand_in)); /* one at a time */
        sched_yield();
        stand_in_return(p.stand_in);
    }
    assert_int_equal(p.turns, 0);
    place_release(&p);
}

/* The return meets the stand-in at any point. */
static void test_two_never_have_the_loop_at_a_time(void **state)
{
    (void)state;
    struct place p;
    uint64_t own = 0;
    place_init(&p);
    for (; own < 2000 || atomic_load(&p.by_other) < 100; own++) {
        leave(&p, 1);
        for (const uint64_t until_ns = uv_hrtime() + own % 200 * 1000; uv_hrtime() < until_ns;) sched_yield();
        stand_in_return(p.stand_in);
        loop_wake(&p.wake);
        assert_int_not_equal(uv_run(&p.loop, UV_RUN_ONCE), 0);
    }
    assert_int_equal(p.turns, own + atomic_load(&p.by_other));
    place_release(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_who_stays_away_has_his_loop_run_and_gets_it_back),
        cmocka_unit_test(test_who_is_back_in_time_was_not_stood_in_for),
        cmocka_unit_test(test_two_never_have_the_loop_at_a_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
