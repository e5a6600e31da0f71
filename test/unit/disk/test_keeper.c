/* SPDX-License-Identifier: Apache-2.0 */
/* The journal thread and the syncer beside another that writes to the journal itself. */
#include "test/unit/testing.h"

#include "base/alloc.h"
#include "server/disk/keeper.h"

#include <uv.h>

#define LARGE_BYTES (32u << 10) /* above SYNC_SMALL_BYTES of keeper.c */

static atomic_bool is_full_now;
static uv_mutex_t told_lock;
static uv_cond_t told;
static struct storage_ops ops;
static struct gate gate;
/* Under the lock. */
static uint64_t is_full_told, synced_told, synced_heeded, syncs_begun, syncs_allowed;
static enum err (*write_really)(struct storage_file *file, uint64_t offset, struct bytes bytes);

/* A file system that reserves no room, such as ZFS: any write may find it full. */
static enum err write_or_full(struct storage_file *file, uint64_t offset, struct bytes bytes)
{
    return atomic_load(&is_full_now) ? ERR_FULL : write_really(file, offset, bytes);
}

static enum err sync_when_allowed(struct storage_file *file)
{
    (void)file;
    uv_mutex_lock(&told_lock);
    syncs_begun++;
    uv_cond_broadcast(&told);
    while (syncs_begun > syncs_allowed) uv_cond_wait(&told, &told_lock);
    uv_mutex_unlock(&told_lock);
    return ERR_OK;
}

static void allow_syncs(uint64_t count)
{
    uv_mutex_lock(&told_lock);
    syncs_allowed = count;
    uv_cond_broadcast(&told);
    uv_mutex_unlock(&told_lock);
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
    synced_told = progress->synced;
    uv_cond_broadcast(&told);
    uv_mutex_unlock(&told_lock);
}

static void on_heed(void *context, bool may_work)
{
    (void)context, (void)may_work;
    uv_mutex_lock(&told_lock);
    synced_heeded = synced_told;
    uv_cond_broadcast(&told);
    uv_mutex_unlock(&told_lock);
}

/* False if it is not so within ten seconds. */
static bool becomes(const uint64_t *what, uint64_t value)
{
    const uint64_t until_ns = uv_hrtime() + 10000000000u;
    uv_mutex_lock(&told_lock);
    while (*what != value && uv_hrtime() < until_ns) (void)uv_cond_timedwait(&told, &told_lock, 1000000000u);
    const bool is_so = *what == value;
    uv_mutex_unlock(&told_lock);
    return is_so;
}

/* Under `async`. Its syncs wait until they are allowed. */
static struct keeper *keeper_begin(void)
{
    struct storage storage = nowhere_storage();
    assert_int_equal(uv_mutex_init(&told_lock), 0);
    assert_int_equal(uv_cond_init(&told), 0);
    is_full_told = synced_told = synced_heeded = syncs_begun = syncs_allowed = 0;
    ops = *storage.ops;
    write_really = ops.write;
    ops.write = write_or_full;
    storage.ops = &ops;
    struct journal_report report;
    struct keeper_options options = { .storage = storage, .gate = &gate, .progress = on_progress, .heed = on_heed };
    const struct journal_options journal = { .storage = storage, .id = { { 1 } } };
    struct keeper *k;
    assert_ok(journal_open(&journal, nothing_comes, NULL, &options.journal, &report));
    ops.sync = sync_when_allowed;
    assert_ok(keeper_new(&options, &k));
    assert_ok(keeper_start(k));
    return k;
}

static void keeper_end(struct keeper *k)
{
    allow_syncs(UINT64_MAX);
    assert_true(keeper_quit(k));
    keeper_free(k);
    uv_cond_destroy(&told);
    uv_mutex_destroy(&told_lock);
}

static struct action append_of(uint64_t number, size_t bytes)
{
    static const uint8_t zeros[LARGE_BYTES];
    struct action a = { .kind = ACTION_APPEND };
    a.as.append.number = number;
    a.as.append.records = mem_alloc(sizeof *a.as.append.records);
    assert_non_null(a.as.append.records);
    a.as.append.records[0] = (struct record){ .kind = RECORD_OWN, .bytes = shared_copy(bytes_of(zeros, bytes)) };
    a.as.append.count = 1;
    return a;
}

static bool append_here(struct keeper *k, uint64_t number, size_t bytes)
{
    struct action a = append_of(number, bytes);
    const bool is_taken = keeper_append_here(k, &a, false);
    action_release(&a);
    return is_taken;
}

/* The journal thread finds no room for what another has appended; there is some when that one writes it. Nobody appends
 * anything to a full journal, so nothing else would end this. */
static void test_a_disk_that_was_full_for_a_moment_is_not_full_for_ever(void **state)
{
    (void)state;
    struct keeper *k = keeper_begin();
    struct action second = append_of(2, 1);
    allow_syncs(UINT64_MAX);
    assert_true(append_here(k, 1, 1));
    atomic_store(&is_full_now, true);
    assert_ok(keeper_give(k, &second)); /* or whatever else wakes it */
    assert_true(becomes(&is_full_told, true));
    atomic_store(&is_full_now, false);
    while (!keeper_write_here(k)) continue;     /* the journal thread may have the turn for a moment */
    assert_true(becomes(&is_full_told, false)); /* it looks again twice a second */
    keeper_end(k);
}

/* So many bytes are being synced, and one more was written meanwhile. */
static struct keeper *keeper_in_first_sync(size_t bytes)
{
    for (uint32_t tries = 1;; tries++) {
        struct keeper *k = keeper_begin();
        assert_true(append_here(k, 1, bytes) && keeper_write_here(k));
        assert_true(becomes(&syncs_begun, 1));
        if (append_here(k, 2, 1) && keeper_write_here(k)) return k;
        keeper_end(k); /* the machine stood still, and the disk passes for a slow one */
        assert_true(tries < 100);
    }
}

/* That of the last write always is. */
static bool first_of_two_syncs_is_heeded(size_t bytes, bool comes_to_be_awaited)
{
    struct keeper *k = keeper_in_first_sync(bytes);
    keeper_await_syncs(k, comes_to_be_awaited);
    allow_syncs(1);
    assert_true(becomes(&syncs_begun, 2)); /* the syncer is held there, so nothing changes now */
    assert_int_equal(synced_told, 1);
    const bool is_heeded = synced_heeded == 1;
    allow_syncs(2);
    assert_true(becomes(&synced_heeded, 2));
    keeper_end(k);
    return is_heeded;
}

static void test_only_a_small_sync_that_nobody_awaits_wakes_nobody(void **state)
{
    (void)state;
    assert_false(first_of_two_syncs_is_heeded(1, false));
    assert_true(first_of_two_syncs_is_heeded(1, true));
    assert_true(first_of_two_syncs_is_heeded(LARGE_BYTES, false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_disk_that_was_full_for_a_moment_is_not_full_for_ever),
        cmocka_unit_test(test_only_a_small_sync_that_nobody_awaits_wakes_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
