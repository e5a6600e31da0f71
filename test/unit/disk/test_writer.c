/* SPDX-License-Identifier: Apache-2.0 */
/* The writer's tasks beside a worker. Run it under ThreadSanitizer too. */
#include "test/unit/disk/flush_fixture.h"

#include "os/loop.h"
#include "server/disk/writer.h"

#include <errno.h>
#include <linux/sched.h>
#include <sched.h>
#include <semaphore.h>

static struct task_pool *pool;
static struct writer *w;
static struct flusher *queue;
static struct commit_watermark watermark;
static sem_t progress, sync_began, sync_allowed;

static void await(sem_t *semaphore)
{
    const struct timespec deadline = { .tv_sec = time(NULL) + 30 };
    REQUIRE(sem_timedwait(semaphore, &deadline) == 0);
}

static void on_progress(void *context)
{
    (void)context;
    REQUIRE(sem_post(&progress) == 0);
}

static enum err sync_when_allowed(struct storage_file *file)
{
    (void)file;
    REQUIRE(sem_post(&sync_began) == 0);
    await(&sync_allowed);
    REQUIRE(sem_post(&sync_allowed) == 0);
    return ERR_OK;
}

static void begin_with(bool is_sync, void (*report)(void *context), void *context)
{
    assert_ok(task_pool_new(&pool));
    const struct writer_options options = {
        .pool = pool, .flush = open_journal(is_sync), .watermark = &watermark, .progress = report, .context = context
    };
    atomic_store(&watermark.released, 0);
    assert_ok(writer_new(&options, &w));
    writer_start(w);
    queue = writer_queue(w);
}

static void begin(bool is_sync)
{
    begin_with(is_sync, on_progress, NULL);
}

static bool quit(void)
{
    struct journal *journal = queue->options.journal;
    const bool is_durable = writer_quit(w);
    writer_free(w);
    task_pool_free(pool);
    journal_close(journal);
    return is_durable;
}

static void commit(uint64_t number)
{
    submit(queue, number, 100);
    if (number % 3 == 0 || !writer_try_write(w)) writer_wake(w);
    while (watermark_released(&watermark) < number) await(&progress);
}

static void test_no_wake_up_is_lost(void **state)
{
    (void)state;
    for (int is_sync = 0; is_sync < 2; is_sync++) {
        begin(is_sync);
        for (uint64_t number = 1; number <= 2000; number++) commit(number);
        while (flush_state(queue).synced < 2000) await(&progress);
        assert_true(quit());
    }
}

static void test_async_writes_are_acknowledged_while_a_sync_hangs(void **state)
{
    (void)state;
    begin(false);
    disk_ops.sync = sync_when_allowed;
    commit(1);
    await(&sync_began);
    for (uint64_t number = 2; number <= 6; number++) commit(number);
    assert_int_equal(flush_state(queue).synced, 0);
    assert_int_equal(sem_post(&sync_allowed), 0);
    assert_true(quit());
}

static void test_writer_retries_a_worker_write_after_a_full_disk(void **state)
{
    (void)state;
    begin(false);
    atomic_store(&is_disk_full, true);
    submit(queue, 1, 1);
    if (!writer_try_write(w)) writer_wake(w);
    while (!flush_state(queue).is_full) await(&progress);
    atomic_store(&is_disk_full, false);
    while (watermark_released(&watermark) < 1) await(&progress);
    assert_false(flush_state(queue).is_full);
    assert_true(quit());
}

static void test_quitting_flushes_the_queue_or_reports_failure(void **state)
{
    (void)state;
    for (int i = 0; i < 4; i++) {
        const bool is_full = i >= 2;
        begin(i % 2);
        atomic_store(&is_disk_full, is_full);
        submit(queue, 1, 1);
        assert_int_equal(quit(), !is_full);
    }
}

static enum err sync_slowly(struct storage_file *file)
{
    (void)file;
    REQUIRE(sem_post(&sync_began) == 0);
    for (const uint64_t until_ns = uv_hrtime() + 500000; uv_hrtime() < until_ns;) continue;
    return ERR_OK;
}

/* As under steady load: the next commit is ready as soon as the last one is durable. */
static void submit_next(void *is_loaded)
{
    const struct flush_state s = flush_state(queue);
    if (!atomic_load((atomic_bool *)is_loaded) || s.synced < s.submitted) return;
    submit(queue, s.submitted + 1, 1);
    writer_wake(w);
}

static void note_commit(void *ret_commit, const char *name, const char *name_corrupt, uint64_t bytes)
{
    (void)name, (void)name_corrupt, (void)bytes;
    *(uint64_t *)ret_commit = watermark_released(&watermark);
}

static void test_back_to_back_syncs_do_not_starve_a_backup(void **state)
{
    (void)state;
    static atomic_bool is_loaded = true;
    begin_with(true, submit_next, &is_loaded);
    disk_ops.sync = sync_slowly;
    submit(queue, 1, 1);
    writer_wake(w);
    /* A woken thread that preempts the writer wins the lock anyway. If this call fails, the test only detects less. */
    (void)sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){ 0 });
    uint32_t overtaken = 0;
    for (int i = 0; i < 40 && overtaken <= 4; i++) {
        while (sem_trywait(&sync_began) == 0) continue;
        await(&sync_began);
        const uint64_t asked = watermark_released(&watermark);
        uint64_t served = 0;
        writer_files(w, note_commit, &served);
        overtaken += served > asked + 2;
    }
    atomic_store(&is_loaded, false);
    assert_true(quit());
    assert_in_range(overtaken, 0, 4); /* this thread may be preempted just before its request */
}

static void test_disk_errors_that_libuv_does_not_know_have_a_message(void **state)
{
    (void)state;
    assert_string_equal(loop_strerror(-EDQUOT), "Disk quota exceeded");
    assert_string_equal(loop_strerror(-ESTALE), "Stale file handle");
    assert_string_equal(loop_strerror(UV_EOF), "end of file");
}

int main(void)
{
    REQUIRE(sem_init(&progress, 0, 0) == 0 && sem_init(&sync_began, 0, 0) == 0 && sem_init(&sync_allowed, 0, 0) == 0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_wake_up_is_lost),
        cmocka_unit_test(test_async_writes_are_acknowledged_while_a_sync_hangs),
        cmocka_unit_test(test_writer_retries_a_worker_write_after_a_full_disk),
        cmocka_unit_test(test_quitting_flushes_the_queue_or_reports_failure),
        cmocka_unit_test(test_back_to_back_syncs_do_not_starve_a_backup),
        cmocka_unit_test(test_disk_errors_that_libuv_does_not_know_have_a_message),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
