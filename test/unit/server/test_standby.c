/* SPDX-License-Identifier: Apache-2.0 */
/* The standby thread runs a loop while its owner is away. Run it under ThreadSanitizer too. */
#include "test/unit/testing.h"

#include "os/loop.h"
#include "server/worker/standby.h"

#include <sched.h>
#include <stdatomic.h>

#define HOUR_US 3600000000u

struct loop_fixture {
    struct standby *standby;
    uv_loop_t loop;
    uv_async_t wake;
    uv_thread_t owner;
    uint64_t wakeups;       /* written without a lock by the thread that runs the loop */
    atomic_uint by_standby; /* wake-ups handled by the standby */
};

static void on_wake(uv_async_t *async)
{
    struct loop_fixture *p = async->data;
    const uv_thread_t self = uv_thread_self();
    p->wakeups++;
    if (!uv_thread_equal(&self, &p->owner)) atomic_fetch_add(&p->by_standby, 1);
}

static void loop_fixture_init(struct loop_fixture *p)
{
    *p = (struct loop_fixture){ .owner = uv_thread_self() };
    assert_ok(standby_new(&p->standby));
    assert_int_equal(uv_loop_init(&p->loop), 0);
    assert_int_equal(uv_async_init(&p->loop, &p->wake, on_wake), 0);
    p->wake.data = p;
}

static void loop_fixture_release(struct loop_fixture *p)
{
    standby_free(p->standby);
    uv_close((uv_handle_t *)&p->wake, NULL);
    assert_int_equal(uv_run(&p->loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&p->loop), 0);
}

static void leave(struct loop_fixture *p, uint32_t delay_us)
{
    assert_true(standby_claim(p->standby));
    standby_leave(p->standby, &p->wake, delay_us);
}

static void test_standby_runs_the_loop_and_hands_it_back(void **state)
{
    (void)state;
    struct loop_fixture p;
    loop_fixture_init(&p);
    leave(&p, 1);
    for (unsigned wakes = 1; wakes <= 3; wakes++) {
        while (atomic_load(&p.by_standby) < wakes) sched_yield();
        loop_wake(&p.wake);
    }
    standby_return(p.standby);
    const unsigned by_standby = atomic_load(&p.by_standby);
    loop_wake(&p.wake);
    assert_int_not_equal(uv_run(&p.loop, UV_RUN_ONCE), 0);
    assert_int_equal(p.wakeups, by_standby + 1);
    assert_int_equal(atomic_load(&p.by_standby), by_standby);
    loop_fixture_release(&p);
}

static void test_standby_stays_idle_if_the_owner_returns_in_time(void **state)
{
    (void)state;
    struct loop_fixture p;
    loop_fixture_init(&p);
    for (uint32_t i = 0; i < 1000; i++) {
        leave(&p, HOUR_US);
        assert_false(standby_claim(p.standby)); /* one at a time */
        sched_yield();
        standby_return(p.standby);
    }
    assert_int_equal(p.wakeups, 0);
    loop_fixture_release(&p);
}

/* The owner returns at varying points of the standby's takeover. */
static void test_two_threads_never_run_the_loop_at_once(void **state)
{
    (void)state;
    struct loop_fixture p;
    uint64_t own = 0;
    loop_fixture_init(&p);
    for (; own < 2000 || atomic_load(&p.by_standby) < 100; own++) {
        leave(&p, 1);
        for (const uint64_t until_ns = uv_hrtime() + own % 200 * 1000; uv_hrtime() < until_ns;) sched_yield();
        standby_return(p.standby);
        loop_wake(&p.wake);
        assert_int_not_equal(uv_run(&p.loop, UV_RUN_ONCE), 0);
    }
    assert_int_equal(p.wakeups, own + atomic_load(&p.by_standby));
    loop_fixture_release(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_standby_runs_the_loop_and_hands_it_back),
        cmocka_unit_test(test_standby_stays_idle_if_the_owner_returns_in_time),
        cmocka_unit_test(test_two_threads_never_run_the_loop_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
