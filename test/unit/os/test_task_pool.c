/* SPDX-License-Identifier: Apache-2.0 */
/* The pool's threads and the tasks that move between them. Run it under ThreadSanitizer too. */
#include "test/unit/testing.h"

#include "os/clock.h"
#include "os/loop_task.h"

#include <semaphore.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define JOBS 3

struct job {
    struct task *task;
    struct task_plan (*run)(struct job *job, bool has_input);
    int fd;
    sem_t has_run;
    uv_thread_t thread; /* of the latest run */
    uint64_t ran_us;
    unsigned runs; /* not atomic: rule (1) */
};

static const struct task_plan idle = { .due_us = TASK_NEVER };
static struct task_pool *pool;
static struct job jobs[JOBS];
static sem_t may_go_on;

static void await(sem_t *semaphore)
{
    const struct timespec deadline = { .tv_sec = time(NULL) + 30 };
    REQUIRE(sem_timedwait(semaphore, &deadline) == 0);
}

static struct task_plan run_job(void *context, bool has_input)
{
    struct job *job = context;
    job->thread = uv_thread_self();
    job->ran_us = clock_us();
    job->runs++;
    const struct task_plan plan = job->run ? job->run(job, has_input) : idle;
    REQUIRE(sem_post(&job->has_run) == 0);
    return plan;
}

/* A task may still be ending its run. */
static void claim(const struct job *job)
{
    while (!task_claim(job->task)) sched_yield();
}

static int begin(void **state)
{
    (void)state;
    assert_ok(task_pool_new(&pool));
    for (uint32_t i = 0; i < JOBS; i++) {
        struct job *job = &jobs[i];
        *job = (struct job){ .fd = eventfd(0, EFD_NONBLOCK) };
        assert_int_equal(sem_init(&job->has_run, 0, 0), 0);
        assert_ok(task_new(pool, &(struct task_options){ run_job, job, job->fd, i }, &job->task));
        task_start(job->task);
        await(&job->has_run);
        claim(job);
        task_release(job->task, idle);
    }
    return 0;
}

static int end(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < JOBS; i++) task_stop(jobs[i].task);
    task_pool_free(pool);
    for (uint32_t i = 0; i < JOBS; i++) assert_int_equal(close(jobs[i].fd), 0);
    return 0;
}

static struct task_plan wake_next(struct job *job, bool has_input)
{
    (void)has_input;
    task_wake(job[1].task, 0);
    return idle;
}

/* Another thread that happens to be awake may take a task, so most chains have to stay, not all. */
static void test_a_thread_runs_the_task_that_it_has_woken(void **state)
{
    (void)state;
    unsigned stayed = 0;
    jobs[0].run = jobs[1].run = wake_next;
    for (int round = 0; round < 200; round++) {
        task_wake(jobs[0].task, 0);
        for (uint32_t i = 0; i < JOBS; i++) await(&jobs[i].has_run);
        stayed += uv_thread_equal(&jobs[0].thread, &jobs[2].thread) != 0;
    }
    assert_in_range(stayed, 100, 200);
}

static struct task_plan wake_next_and_block(struct job *job, bool has_input)
{
    (void)has_input;
    task_wake(job[1].task, 0);
    (void)task_hand_off();
    await(&may_go_on);
    return idle;
}

static void test_blocked_tasks_hold_up_no_other(void **state)
{
    (void)state;
    jobs[0].run = jobs[1].run = wake_next_and_block;
    task_wake(jobs[0].task, 0);
    await(&jobs[2].has_run);
    task_wake(jobs[2].task, clock_us() + 1000);
    await(&jobs[2].has_run);
    assert_false(task_claim(jobs[0].task));
    for (int i = 0; i < 2; i++) assert_int_equal(sem_post(&may_go_on), 0);
    for (uint32_t i = 0; i < 2; i++) await(&jobs[i].has_run);
}

static struct task_plan spin_until_allowed(struct job *job, bool has_input)
{
    (void)has_input;
    if (job->runs == 2) task_wake(job[1].task, 0);
    return sem_trywait(&may_go_on) == 0 ? idle : (struct task_plan){ .due_us = 0 };
}

static void test_a_busy_task_starves_no_other(void **state)
{
    (void)state;
    jobs[0].run = spin_until_allowed;
    task_wake(jobs[0].task, 0);
    await(&jobs[1].has_run);
    assert_int_equal(sem_post(&may_go_on), 0);
    for (int left = 1; left > 0; sched_yield()) assert_int_equal(sem_getvalue(&may_go_on, &left), 0);
}

static void test_the_earliest_wake_up_applies(void **state)
{
    (void)state;
    const uint64_t due_us = clock_us() + 20000;
    task_wake(jobs[0].task, due_us + 3600000000u);
    task_wake(jobs[0].task, due_us);
    task_wake(jobs[0].task, due_us + 3600000000u);
    await(&jobs[0].has_run);
    assert_true(jobs[0].ran_us >= due_us);
}

static atomic_uint_fast64_t consumed;

static struct task_plan consume(struct job *job, bool has_input)
{
    eventfd_t count;
    if (has_input && eventfd_read(job->fd, &count) == 0) consumed += count;
    if (job < &jobs[JOBS - 1]) task_wake(job[1].task, 0);
    return idle;
}

static void test_no_input_is_missed(void **state)
{
    (void)state;
    const uint64_t rounds = 5000;
    for (uint32_t i = 0; i < JOBS; i++) jobs[i].run = consume;
    for (uint64_t round = 1; round <= rounds; round++) {
        for (uint32_t i = 0; i < JOBS; i++) assert_int_equal(eventfd_write(jobs[i].fd, 1), 0);
        const struct job *borrowed = &jobs[round % JOBS];
        if (task_claim(borrowed->task)) task_release(borrowed->task, idle);
        while (round % 4 == 0 && consumed < round * JOBS) sched_yield();
    }
    assert_int_equal(consumed, rounds * JOBS);
}

static void test_a_task_can_ignore_input_until_its_next_run(void **state)
{
    (void)state;
    const uint64_t due_us = clock_us() + 20000;
    claim(&jobs[2]);
    jobs[2].run = consume;
    task_release(jobs[2].task, (struct task_plan){ due_us, true });
    assert_int_equal(eventfd_write(jobs[2].fd, 1), 0);
    await(&jobs[2].has_run);
    task_stop(jobs[2].task);
    assert_true(jobs[2].ran_us >= due_us);
}

static void test_a_stopped_task_does_not_run(void **state)
{
    (void)state;
    task_stop(jobs[0].task);
    task_wake(jobs[0].task, 0);
    task_wake(jobs[1].task, 0);
    await(&jobs[1].has_run);
    assert_false(task_claim(jobs[0].task));
    assert_int_equal(jobs[0].runs, 1);
}

static struct loop_task loop;
static uv_timer_t timer;

static void on_timer(uv_timer_t *handle)
{
    (void)handle;
    REQUIRE(sem_post(&may_go_on) == 0);
}

static void start_timer(void *context)
{
    (void)context;
    REQUIRE(uv_timer_start(&timer, on_timer, 2, 0) == 0);
}

static void test_a_loop_keeps_its_timers_wherever_it_has_run(void **state)
{
    (void)state;
    assert_ok(loop_task_open(&loop, &(struct loop_task_options){ .pool = pool, .on_wake = start_timer }));
    assert_int_equal(uv_timer_init(&loop.loop, &timer), 0);
    loop_task_start(&loop);
    for (int round = 0; round < 20; round++) {
        if (round % 2 == 0)
            loop_task_wake(&loop);
        else
            (void)loop_task_run_here(&loop);
        await(&may_go_on);
    }
    loop_task_stop(&loop);
    uv_close((uv_handle_t *)&timer, NULL);
    loop_task_close(&loop);
}

int main(void)
{
    REQUIRE(sem_init(&may_go_on, 0, 0) == 0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_thread_runs_the_task_that_it_has_woken, begin, end),
        cmocka_unit_test_setup_teardown(test_blocked_tasks_hold_up_no_other, begin, end),
        cmocka_unit_test_setup_teardown(test_a_busy_task_starves_no_other, begin, end),
        cmocka_unit_test_setup_teardown(test_the_earliest_wake_up_applies, begin, end),
        cmocka_unit_test_setup_teardown(test_no_input_is_missed, begin, end),
        cmocka_unit_test_setup_teardown(test_a_task_can_ignore_input_until_its_next_run, begin, end),
        cmocka_unit_test_setup_teardown(test_a_stopped_task_does_not_run, begin, end),
        cmocka_unit_test_setup_teardown(test_a_loop_keeps_its_timers_wherever_it_has_run, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
