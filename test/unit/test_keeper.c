/* SPDX-License-Identifier: Apache-2.0 */
/* The journal thread beside another that writes to the journal itself. */
#include "testing.h"

#include "base/alloc.h"
#include "server/keeper.h"

#include <uv.h>

static atomic_bool is_full_now;
static uv_mutex_t told_lock;
static uv_cond_t told;
static bool is_full_told; /* under the lock */
static struct storage_ops ops;
static enum err (*write_really)(struct storage_file *file, uint64_t offset, struct bytes bytes);

/* A file system that reserves no room, such as ZFS: any write may find it full. */
static enum err write_or_full(struct storage_file *file, uint64_t offset, struct bytes bytes)
{
    return atomic_load(&is_full_now) ? ERR_FULL : write_really(file, offset, bytes);
}

static enum err nothing_comes(void *context, uint8_t kind, struct bytes record)
{
    (void)context, (void)kind, (void)record;
    return ERR_OK;
}

static void on_progress(void *context, const struct keeper_progress *progress)
{
    (void)context;
    uv_mutex_lock(&told_lock);
    is_full_told = progress->is_full;
    uv_cond_signal(&told);
    uv_mutex_unlock(&told_lock);
}

static void on_heed(void *context, bool may_work)
{
    (void)context, (void)may_work;
}

static struct action append_of(uint64_t number)
{
    struct action a = { .kind = ACTION_APPEND };
    a.as.append.number = number;
    a.as.append.records = mem_alloc(sizeof *a.as.append.records);
    assert_non_null(a.as.append.records);
    a.as.append.records[0] = (struct record){ .kind = RECORD_OWN, .bytes = shared_copy(bytes_of("x", 1)) };
    a.as.append.count = 1;
    return a;
}

/* False if that is not told within ten seconds. */
static bool is_told(bool is_full)
{
    const uint64_t until_ns = uv_hrtime() + 10000000000u;
    uv_mutex_lock(&told_lock);
    while (is_full_told != is_full && uv_hrtime() < until_ns) (void)uv_cond_timedwait(&told, &told_lock, 1000000000u);
    const bool is_so = is_full_told == is_full;
    uv_mutex_unlock(&told_lock);
    return is_so;
}

/* The journal thread finds no room for what another has appended; there is some when that one writes it. Nobody appends
 * anything to a full journal, so nothing else would end this. */
static void test_a_disk_that_was_full_for_a_moment_is_not_full_for_ever(void **state)
{
    (void)state;
    struct storage storage = nowhere_storage();
    assert_int_equal(uv_mutex_init(&told_lock), 0);
    assert_int_equal(uv_cond_init(&told), 0);
    ops = *storage.ops;
    write_really = ops.write;
    ops.write = write_or_full;
    storage.ops = &ops;
    struct journal_report report;
    struct gate gate = { 0 };
    struct keeper_options options = { .storage = storage, .gate = &gate, .progress = on_progress, .heed = on_heed };
    const struct journal_options journal = { .storage = storage, .id = { { 1 } } };
    struct keeper *k;
    assert_ok(journal_open(&journal, nothing_comes, NULL, &options.journal, &report));
    assert_ok(keeper_new(&options, &k));
    assert_ok(keeper_start(k));
    struct action first = append_of(1), second = append_of(2);
    assert_true(keeper_append_here(k, &first, false));
    atomic_store(&is_full_now, true);
    assert_ok(keeper_give(k, &second)); /* or whatever else wakes it */
    assert_true(is_told(true));
    atomic_store(&is_full_now, false);
    while (!keeper_write_here(k)) continue; /* the journal thread may have the turn for a moment */
    assert_true(is_told(false));            /* it looks again twice a second */
    assert_true(keeper_quit(k));
    keeper_free(k);
    shared_drop(first.as.append.records[0].bytes);
    mem_free(first.as.append.records);
    uv_cond_destroy(&told);
    uv_mutex_destroy(&told_lock);
}

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(test_a_disk_that_was_full_for_a_moment_is_not_full_for_ever) };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
