/* SPDX-License-Identifier: Apache-2.0 */
/* Threads wake a loop. Run it under ThreadSanitizer too. */
#include "testing.h"

#include "server/wakeup.h"

#include <sched.h>
#include <sys/resource.h>

#define SENDERS 3u
#define ROUNDS 3000u

struct sender {
    struct wakeup *wakeup;
    uv_thread_t thread;
    atomic_uint said, heard; /* relaxed: the order is the wakeup's to make */
};

struct place {
    uv_loop_t loop;
    struct wakeup wakeup;
    uint32_t calls, sends_in_call;
    struct sender senders[SENDERS];
};

static void on_wakeup(void *context)
{
    struct place *p = context;
    p->calls++;
    for (; p->sends_in_call > 0; p->sends_in_call--) wakeup_send(&p->wakeup);
    for (struct sender *s = p->senders; s < p->senders + SENDERS; s++)
        atomic_store_explicit(&s->heard, atomic_load_explicit(&s->said, memory_order_relaxed), memory_order_relaxed);
}

static void place_init(struct place *p)
{
    *p = (struct place){ .calls = 0 };
    assert_int_equal(uv_loop_init(&p->loop), 0);
    assert_ok(wakeup_init(&p->wakeup, &p->loop, on_wakeup, p));
}

static void place_end(struct place *p)
{
    wakeup_close(&p->wakeup);
    assert_int_equal(uv_run(&p->loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&p->loop), 0);
}

static uint32_t calls_after_turns(struct place *p)
{
    for (uint32_t i = 0; i < 3; i++) assert_int_not_equal(uv_run(&p->loop, UV_RUN_NOWAIT), 0);
    return p->calls;
}

static void test_sends_share_a_call_and_those_during_it_have_the_next(void **state)
{
    (void)state;
    struct place p;
    place_init(&p);
    assert_int_equal(calls_after_turns(&p), 0);
    wakeup_send(&p.wakeup);
    wakeup_send(&p.wakeup);
    assert_int_equal(calls_after_turns(&p), 1);
    p.sends_in_call = 2;
    wakeup_send(&p.wakeup);
    assert_int_equal(calls_after_turns(&p), 3);
    place_end(&p);
    wakeup_release(&p.wakeup);
}

static void test_after_the_close_nothing_comes_of_it(void **state)
{
    (void)state;
    struct place p;
    place_init(&p);
    place_end(&p);
    wakeup_send(&p.wakeup);
    assert_int_equal(p.calls, 0);
    wakeup_release(&p.wakeup);
}

static void say_and_wait(void *context)
{
    struct sender *s = context;
    for (uint32_t round = 1; round <= ROUNDS; round++) {
        atomic_store_explicit(&s->said, round, memory_order_relaxed);
        wakeup_send(s->wakeup);
        while (atomic_load_explicit(&s->heard, memory_order_relaxed) < round) sched_yield();
    }
}

/* One that is lost has this wait for ever. */
static void test_each_send_is_heard(void **state)
{
    (void)state;
    struct place p;
    place_init(&p);
    for (struct sender *s = p.senders; s < p.senders + SENDERS; s++) {
        s->wakeup = &p.wakeup;
        assert_int_equal(uv_thread_create(&s->thread, say_and_wait, s), 0);
    }
    for (struct sender *s = p.senders; s < p.senders + SENDERS; s++) {
        while (atomic_load(&s->heard) < ROUNDS) assert_int_not_equal(uv_run(&p.loop, UV_RUN_ONCE), 0);
        assert_int_equal(uv_thread_join(&s->thread), 0);
    }
    assert_in_range(p.calls, ROUNDS, SENDERS * ROUNDS);
    place_end(&p);
    wakeup_release(&p.wakeup);
}

static void test_without_a_descriptor_the_loop_is_as_it_was(void **state)
{
    (void)state;
    uv_loop_t loop;
    struct wakeup w;
    struct rlimit limit;
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){ 0, limit.rlim_max }), 0);
    const enum err err = wakeup_init(&w, &loop, on_wakeup, NULL);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(err, ERR_NOMEM);
    assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sends_share_a_call_and_those_during_it_have_the_next),
        cmocka_unit_test(test_after_the_close_nothing_comes_of_it),
        cmocka_unit_test(test_each_send_is_heard),
        cmocka_unit_test(test_without_a_descriptor_the_loop_is_as_it_was),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
