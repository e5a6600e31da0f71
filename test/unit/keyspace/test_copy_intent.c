/* SPDX-License-Identifier: Apache-2.0 */
/* Copies that are interrupted after each of their steps. sim/application/renames.h covers later writes on a peer. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "command/jobs.h"
#include "keyspace/hyperloglog/hyperloglog.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/meter/meter.h"
#include "keyspace/receipts/receipts.h"
#include "keyspace/section.h"

#include <pthread.h>
#include <sched.h>

#define LARGE (KEY_ATOMIC_MEMBERS_MAX + 100)
#define NOW_MS (20000 * DAY_MS)

static const struct meter_times retention = { { 100 * DAY_MS, 100 * DAY_MS, 100 * DAY_MS } };

static struct fixture begin(void)
{
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    keyspace_receipts(f.keyspace)->own_writer = fixture_id(OWN);
    keyspace_receipts(f.keyspace)->own_incarnation_id = 5;
    keyspace_set_clock(f.keyspace, NOW_MS * 1000);
    return f;
}

static struct key_ref key_of(const struct fixture *f, const char *name)
{
    return key_in_db(bytes_of_text(name), keyspace_hash_key(f->keyspace, bytes_of_text(name)), 0);
}

static void fill_hash(struct fixture *f, const char *name, uint32_t first, uint32_t count)
{
    const struct key_ref key = key_of(f, name);
    for (uint32_t i = first; i < first + count; i++)
        assert_ok(keyspace_field_add(f->keyspace, &key, bytes_of(&i, sizeof i), 1, &(struct read_result){ 0 }));
    commit_all(f);
}

static struct read_result change(struct fixture *f, const char *name, struct change what)
{
    const struct key_ref key = key_of(f, name);
    struct changed changed;
    what.any_type = true;
    assert_ok(keyspace_change(f->keyspace, key.hash, key.name, &what, &changed));
    return changed.after;
}

static struct read_result read_key(struct fixture *f, const char *name)
{
    return change(f, name, (struct change){ .kind = CHANGE_NOTHING });
}

static struct key_job *start_rename(struct fixture *f)
{
    struct key_job *job;
    const struct key_copy copy = { key_of(f, "from"), key_of(f, "to"), true, .moves = true };
    assert_ok(keyspace_copy(f->keyspace, &copy, &(uint64_t){ 0 }, &job));
    assert_non_null(job);
    return job;
}

/* False if the job has ended within that many steps. */
static bool interrupt_rename(struct fixture *f, uint32_t steps)
{
    struct key_job *job = start_rename(f);
    for (; steps > 0 && key_job_state(job) != JOB_IS_DONE; steps--) assert_ok(key_job_step(job));
    const bool is_interrupted = key_job_state(job) != JOB_IS_DONE;
    key_job_pop(&job);
    commit_all(f);
    keyspace_set_clock(f->keyspace, (keyspace_clock_ms(f->keyspace) + 10) * 1000);
    return is_interrupted;
}

static void note_id(void *id, const struct open_copy *copy)
{
    *(uint64_t *)id = copy->id;
}

static uint64_t open_id(struct fixture *f)
{
    uint64_t id = 0;
    assert_ok(keyspace_visit_open_copies(f->keyspace, note_id, &id));
    return id;
}

static void finish(struct fixture *f, bool is_retry)
{
    struct key_job *job = is_retry ? start_rename(f) : NULL;
    if (!is_retry) assert_ok(keyspace_resume_copy(f->keyspace, open_id(f), &job));
    assert_ok(key_job_finish(job, &(uint64_t){ 0 }));
    commit_all(f);
    assert_int_equal(open_id(f), 0);
}

/* Returns whether the meter has counted the event before. */
static bool record(struct fixture *f, const char *name, uint64_t id)
{
    const struct key_ref key = key_of(f, name);
    const struct meter_event event = { DECIMAL_ONE, NOW_MS - (1 + id) * MINUTE_MS, true, true,
                                       .id = request_id_of(bytes_of(&id, sizeof id)) };
    struct recorded recorded;
    assert_ok(keyspace_meter_record(f->keyspace, &key, &retention, &event, &recorded));
    return recorded.outcome == RECORD_REPLAYED;
}

static void test_a_meter_keeps_its_sums_and_its_ids(void **state)
{
    (void)state;
    for (uint32_t steps = 1;; steps += 5) {
        struct fixture f = begin();
        for (uint64_t id = 0; id < LARGE; id++) assert_false(record(&f, "from", id));
        commit_all(&f);
        const bool is_interrupted = interrupt_rename(&f, steps);
        if (is_interrupted) finish(&f, steps % 2 == 0);
        const struct key_ref key = key_of(&f, "to");
        const uint64_t bounds_ms[] = { NOW_MS - 10 * DAY_MS, NOW_MS };
        decimal sum;
        struct usage usage;
        assert_ok(keyspace_meter_usage(f.keyspace, &key, &retention, &(struct usage_query){ bounds_ms, &sum, 1, true },
                                       &usage));
        assert_int_equal(decimal_whole(sum), LARGE);
        assert_false(read_key(&f, "from").exists);
        for (uint64_t id = 0; id < LARGE; id += 7) assert_true(record(&f, "to", id));
        fixture_release(&f);
        if (!is_interrupted) break;
    }
}

/* Only the target makes these two renames large. */
static void test_a_small_key_replaces_all_of_a_large_target(void **state)
{
    (void)state;
    for (uint32_t is_sketch = 0; is_sketch < 2; is_sketch++) {
        struct fixture f = begin();
        const struct key_ref from = key_of(&f, "from"), to = key_of(&f, "to");
        const struct bytes elements[] = { bytes_of_text("a"), bytes_of_text("b") };
        struct read_result reading;
        fill_hash(&f, "to", 0, LARGE);
        if (is_sketch)
            assert_ok(keyspace_hll_write(f.keyspace, &from, &(struct hll_write){ elements, .count = 2 },
                                         &(bool){ false }, &reading));
        else
            (void)change(&f, "from", (struct change){ CHANGE_SET, .amount = 2 });
        (void)change(&f, "from", (struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 1000 });
        assert_true(interrupt_rename(&f, 3));
        finish(&f, false);
        reading = read_key(&f, "to");
        if (is_sketch) assert_ok(keyspace_hll_count(f.keyspace, &to, &reading));
        assert_int_equal(reading.value, 2);
        assert_false(read_key(&f, "from").exists);
        keyspace_set_clock(f.keyspace, (NOW_MS + 1000) * 1000);
        assert_false(read_key(&f, "to").exists);
        fixture_release(&f);
    }
}

static void test_a_key_that_has_expired_meanwhile_is_not_continued(void **state)
{
    (void)state;
    for (uint32_t is_retry = 0; is_retry < 2; is_retry++) {
        struct fixture f = begin();
        fill_hash(&f, "from", 0, LARGE);
        (void)change(&f, "from", (struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 1000 });
        assert_true(interrupt_rename(&f, 3));
        keyspace_set_clock(f.keyspace, (NOW_MS + 2000) * 1000);
        fill_hash(&f, "from", 0, 10);
        if (is_retry) assert_ok(key_job_finish(start_rename(&f), &(uint64_t){ 0 }));
        finish(&f, false);
        assert_int_equal(read_key(&f, is_retry ? "to" : "from").value, 10);
        assert_false(read_key(&f, is_retry ? "from" : "to").exists);
        fixture_release(&f);
    }
}

static void test_a_rename_of_a_rebuilt_source_is_no_retry(void **state)
{
    (void)state;
    struct fixture f = begin();
    fill_hash(&f, "from", 0, LARGE);
    assert_true(interrupt_rename(&f, 3));
    (void)change(&f, "from", (struct change){ .kind = CHANGE_DELETE });
    fill_hash(&f, "from", LARGE, 10);
    assert_ok(key_job_finish(start_rename(&f), &(uint64_t){ 0 }));
    finish(&f, false);
    assert_int_equal(read_key(&f, "to").value, 10);
    assert_false(read_key(&f, "from").exists);
    fixture_release(&f);
}

struct stepper {
    struct command_context context;
    atomic_bool is_done;
};

static void *step_once(void *context)
{
    struct stepper *s = context;
    REQUIRE(command_step_jobs(&s->context) == ERR_PARTIAL);
    atomic_store(&s->is_done, true);
    return NULL;
}

static bool has_waiter(struct gate *g)
{
    spinlock_take(&g->lock);
    const bool has = g->waiting > 0;
    spinlock_give(&g->lock);
    return has;
}

/* A commit visits the stripes one by one, and could otherwise take a deletion without its copy. */
static void test_a_step_waits_while_a_commit_is_taken(void **state)
{
    (void)state;
    struct fixture f = begin();
    fill_hash(&f, "from", 0, LARGE);
    const struct service service = { .ops = &(struct service_ops){ 0 }, .keyspace = f.keyspace };
    struct stepper s = { .context = { .service = &service, .jobs = start_rename(&f) } };
    struct gate *gate = keyspace_commit_gate(f.keyspace);
    pthread_t thread;
    assert_true(gate_close(gate));
    assert_int_equal(pthread_create(&thread, NULL, step_once, &s), 0);
    while (!atomic_load(&s.is_done) && !has_waiter(gate)) sched_yield();
    assert_false(keyspace_is_dirty(f.keyspace));
    gate_open(gate);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_true(keyspace_is_dirty(f.keyspace));
    key_job_pop(&s.context.jobs);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_meter_keeps_its_sums_and_its_ids),
        cmocka_unit_test(test_a_small_key_replaces_all_of_a_large_target),
        cmocka_unit_test(test_a_key_that_has_expired_meanwhile_is_not_continued),
        cmocka_unit_test(test_a_rename_of_a_rebuilt_source_is_no_retry),
        cmocka_unit_test(test_a_step_waits_while_a_commit_is_taken),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
