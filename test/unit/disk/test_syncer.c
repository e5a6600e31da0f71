/* SPDX-License-Identifier: Apache-2.0 */
/* What is asked for is synced, and not more often than the period allows. Run it under ThreadSanitizer too. */
#include "test/unit/testing.h"

#include "server/disk/syncer.h"

#include <sched.h>
#include <stdatomic.h>
#include <uv.h>

#define HOUR_NS UINT64_C(3600000000000)
#define PERIOD_NS UINT64_C(2000000)
#define PATIENCE_NS UINT64_C(10000000000)

struct file {
    uint64_t period_ns;
    atomic_uint written, synced, calls, syncs;
};

static uint64_t file_sync(void *context)
{
    struct file *f = context;
    const unsigned written = atomic_load(&f->written);
    const bool has_news = atomic_exchange(&f->synced, written) != written;
    atomic_fetch_add(&f->syncs, has_news);
    atomic_fetch_add(&f->calls, 1);
    return has_news ? f->period_ns : 0;
}

static void await_count(atomic_uint *count, unsigned wanted)
{
    for (const uint64_t until_ns = uv_hrtime() + PATIENCE_NS; atomic_load(count) < wanted; sched_yield())
        assert_true(uv_hrtime() < until_ns);
}

static void write_and_ask(struct file *f, struct syncer *s)
{
    atomic_fetch_add(&f->written, 1);
    syncer_ask(s);
}

/* The second of each two comes at any moment of the sync for the first. */
static void test_no_request_is_lost(void **state)
{
    (void)state;
    struct file f = { 0 };
    struct syncer *s;
    assert_ok(syncer_new(file_sync, &f, &s));
    for (unsigned i = 0; i < 2000; i++) {
        write_and_ask(&f, s);
        if (i % 2) sched_yield();
        write_and_ask(&f, s);
        await_count(&f.synced, 2 * i + 2);
    }
    syncer_free(s);
}

static void test_one_begins_in_a_period(void **state)
{
    (void)state;
    struct file f = { .period_ns = PERIOD_NS };
    struct syncer *s;
    const uint64_t began_ns = uv_hrtime();
    assert_ok(syncer_new(file_sync, &f, &s));
    for (unsigned syncs = 1; syncs <= 10; syncs++) {
        write_and_ask(&f, s);
        await_count(&f.syncs, syncs);
    }
    assert_true(uv_hrtime() - began_ns >= 9 * PERIOD_NS);
    syncer_free(s);
}

static void test_nothing_to_sync_begins_no_period_and_the_end_waits_for_none(void **state)
{
    (void)state;
    struct file f = { .period_ns = HOUR_NS };
    struct syncer *s;
    assert_ok(syncer_new(file_sync, &f, &s));
    syncer_ask(s);
    await_count(&f.calls, 1);
    write_and_ask(&f, s);
    await_count(&f.calls, 2);
    write_and_ask(&f, s);
    syncer_end(s);
    syncer_ask(s);
    syncer_free(s);
    assert_int_equal(atomic_load(&f.synced), 1);
}

static enum err syncer_comes_and_goes(void *file)
{
    struct syncer *s = NULL;
    const enum err err = syncer_new(file_sync, file, &s);
    syncer_free(s);
    return err;
}

static void test_without_memory_there_is_none(void **state)
{
    (void)state;
    assert_true(each_allocation_fails(syncer_comes_and_goes, &(struct file){ 0 }) > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_request_is_lost),
        cmocka_unit_test(test_one_begins_in_a_period),
        cmocka_unit_test(test_nothing_to_sync_begins_no_period_and_the_end_waits_for_none),
        cmocka_unit_test(test_without_memory_there_is_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
