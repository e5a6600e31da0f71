/* SPDX-License-Identifier: Apache-2.0 */
/* Idle threads wait on one epoll instance, which wakes the thread that slept last. It watches each task's descriptor
 * for one event at a time, a timer for the task that is due next, and an eventfd for hand-offs. The last two are
 * edge-triggered, so they are never read. */
#include "os/task_pool.h"

#include "base/alloc.h"
#include "os/clock.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/queue.h>
#include <sys/timerfd.h>
#include <unistd.h>
#include <uv.h>

#define STACK_BYTES (8u << 20) /* Lua nests 200 C calls with an 8 KiB buffer each, whatever ulimit -s says */

struct task {
    STAILQ_ENTRY(task) entry;
    /* Under the pool's lock. */
    struct task_plan plan;
    bool is_running, is_stopped, has_input;
    atomic_bool is_watched; /* epoll will report its descriptor, or the event is on its way to the lock */
    /* Constant. */
    struct task_options options;
    struct task_pool *pool;
    uv_thread_t thread; /* the one that it has added */
};

struct task_pool {
    int epoll, timer, hand_off;
    uv_mutex_t lock;
    uv_cond_t run_ended;
    /* Under the lock. */
    STAILQ_HEAD(, task) tasks; /* by rank */
    uint64_t timer_us;
    bool is_ending;
};

struct pool_thread {
    struct task_pool *pool; /* NULL outside the pool */
    bool defers;
    bool has_deferred;    /* tasks may be ready, or the timer may be wrong, and no other thread knows */
    uint64_t deferred_us; /* since when */
};

static _Thread_local struct pool_thread self;

/* --- Under the lock --- */

static bool is_ready(const struct task *t, uint64_t now_us)
{
    return !t->is_running && !t->is_stopped && (t->plan.due_us <= now_us || (t->has_input && !t->plan.ignores_input));
}

static struct task *first_ready(const struct task_pool *pool, uint64_t now_us)
{
    struct task *t = STAILQ_FIRST(&pool->tasks);
    while (t && !is_ready(t, now_us)) t = STAILQ_NEXT(t, entry);
    return t;
}

static void set_timer(struct task_pool *pool, uint64_t now_us)
{
    uint64_t due_us = TASK_NEVER;
    for (const struct task *t = STAILQ_FIRST(&pool->tasks); t; t = STAILQ_NEXT(t, entry)) {
        if (!t->is_stopped && t->plan.due_us > now_us && t->plan.due_us < due_us) due_us = t->plan.due_us;
    }
    if (due_us == pool->timer_us) return;
    pool->timer_us = due_us;
    const uint64_t us = due_us == TASK_NEVER ? 0 : due_us - now_us;
    const struct itimerspec once = { .it_value = { (time_t)(us / 1000000), (long)(us % 1000000 * 1000) } };
    REQUIRE(timerfd_settime(pool->timer, 0, &once, NULL) == 0); /* fails only for invalid arguments */
}

static void wake_thread(const struct task_pool *pool)
{
    REQUIRE(eventfd_write(pool->hand_off, 1) == 0); /* its counter takes 2^64 writes */
}

static void unlock_and_hand_off(struct task_pool *pool)
{
    const uint64_t now_us = clock_us();
    const bool has_ready = first_ready(pool, now_us) != NULL;
    set_timer(pool, now_us);
    uv_mutex_unlock(&pool->lock);
    if (has_ready) wake_thread(pool);
    if (self.pool == pool) self.has_deferred = false;
}

static void note_deferral(uint64_t now_us)
{
    if (!self.has_deferred) self.deferred_us = now_us;
    self.has_deferred = true;
}

/* After a change that may make a task ready, now or later. */
static void unlock_after_change(struct task_pool *pool)
{
    if (self.pool != pool || !self.defers) {
        unlock_and_hand_off(pool);
        return;
    }
    uv_mutex_unlock(&pool->lock);
    if (!self.has_deferred) note_deferral(clock_us());
}

static void begin_run(struct task *t)
{
    t->is_running = true;
    t->has_input = false;
    t->plan = (struct task_plan){ .due_us = TASK_NEVER };
}

/* --- Running --- */

/* Returns whether the task has input already. Watching it then would wake another thread, and a busy task would change
 * threads after each run. */
static bool watch(struct task *t)
{
    struct pollfd input = { .fd = t->options.fd, .events = POLLIN };
    if (input.fd < 0 || atomic_load(&t->is_watched)) return false;
    if (poll(&input, 1, 0) > 0) return true;
    struct epoll_event event = { .events = EPOLLIN | EPOLLONESHOT, .data.ptr = t };
    atomic_store(&t->is_watched, true);
    REQUIRE(epoll_ctl(t->pool->epoll, EPOLL_CTL_MOD, input.fd, &event) == 0); /* this allocates nothing */
    return false;
}

static void lock_and_end_run(struct task *t, struct task_plan plan)
{
    const bool has_input = !plan.ignores_input && watch(t);
    uv_mutex_lock(&t->pool->lock);
    t->is_running = false;
    t->has_input |= has_input;
    t->plan.ignores_input = plan.ignores_input;
    if (plan.due_us < t->plan.due_us) t->plan.due_us = plan.due_us;
    if (t->is_stopped) uv_cond_broadcast(&t->pool->run_ended);
}

/* Releases the lock meanwhile. Returns whether another thread has handed off. */
static bool wait_for_event(struct task_pool *pool, uint64_t now_us)
{
    set_timer(pool, now_us);
    uv_mutex_unlock(&pool->lock);
    self.has_deferred = false;
    struct epoll_event event;
    while (epoll_wait(pool->epoll, &event, 1, -1) < 0) REQUIRE(errno == EINTR);
    uv_mutex_lock(&pool->lock);
    if (event.data.ptr == &pool->hand_off) return true;
    if (event.data.ptr == &pool->timer) {
        pool->timer_us = 0; /* so that it is set again */
        return false;
    }
    struct task *t = event.data.ptr;
    t->has_input = true;
    atomic_store(&t->is_watched, false);
    return false;
}

/* Releases the lock meanwhile. */
static void run_task(struct task *t, bool must_hand_off, uint64_t now_us)
{
    const bool has_input = t->has_input;
    begin_run(t);
    note_deferral(now_us);
    if (must_hand_off || now_us - self.deferred_us >= TASK_DEFER_US)
        unlock_and_hand_off(t->pool);
    else
        uv_mutex_unlock(&t->pool->lock);
    self.defers = true;
    lock_and_end_run(t, t->options.run(t->options.context, has_input));
}

/* A thread stays with a task that is ready again, since it has that task's data in its cache. A thread that gets a
 * hand-off takes one task and passes the rest on, because they have waited already. */
static void run_thread(void *context)
{
    struct task_pool *pool = self.pool = context;
    struct task *last = NULL;
    bool is_hand_off = false;
    uv_mutex_lock(&pool->lock);
    while (!pool->is_ending) {
        const uint64_t now_us = clock_us();
        if (!last || !is_ready(last, now_us)) last = first_ready(pool, now_us);
        if (last) run_task(last, is_hand_off, now_us);
        is_hand_off = !last && wait_for_event(pool, now_us);
    }
    uv_mutex_unlock(&pool->lock);
    wake_thread(pool); /* the next one to end */
}

bool task_hand_off(void)
{
    const bool was_deferring = self.defers;
    self.defers = false;
    if (!self.has_deferred) return was_deferring;
    uv_mutex_lock(&self.pool->lock);
    unlock_and_hand_off(self.pool);
    return was_deferring;
}

void task_hand_off_if_late(uint64_t now_us)
{
    if (self.has_deferred && now_us >= self.deferred_us + TASK_DEFER_US) self.defers = task_hand_off();
}

bool task_defer_wakes(void)
{
    const bool was_deferring = self.defers;
    self.defers = self.pool != NULL;
    return was_deferring;
}

void task_wake(struct task *t, uint64_t due_us)
{
    uv_mutex_lock(&t->pool->lock);
    const bool is_sooner = due_us < t->plan.due_us;
    if (is_sooner) t->plan.due_us = due_us;
    if (is_sooner && !t->is_running)
        unlock_after_change(t->pool);
    else
        uv_mutex_unlock(&t->pool->lock);
}

bool task_claim(struct task *t)
{
    uv_mutex_lock(&t->pool->lock);
    const bool is_free = !t->is_running && !t->is_stopped && !t->has_input;
    if (is_free) begin_run(t);
    uv_mutex_unlock(&t->pool->lock);
    return is_free;
}

void task_release(struct task *t, struct task_plan plan)
{
    lock_and_end_run(t, plan);
    unlock_after_change(t->pool);
}

/* --- Starting and stopping --- */

static bool add_descriptor(const struct task_pool *pool, int fd, uint32_t events, void *tag)
{
    struct epoll_event event = { .events = events, .data.ptr = tag };
    return epoll_ctl(pool->epoll, EPOLL_CTL_ADD, fd, &event) == 0;
}

enum err task_pool_new(struct task_pool **ret_pool)
{
    struct task_pool *pool = mem_alloc_zero(1, sizeof *pool);
    if (!pool) return ERR_NOMEM;
    STAILQ_INIT(&pool->tasks);
    REQUIRE(uv_mutex_init(&pool->lock) == 0 && uv_cond_init(&pool->run_ended) == 0);
    pool->epoll = epoll_create1(EPOLL_CLOEXEC);
    pool->timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    pool->hand_off = eventfd(0, EFD_CLOEXEC);
    if (!add_descriptor(pool, pool->timer, EPOLLIN | EPOLLET, &pool->timer) ||
        !add_descriptor(pool, pool->hand_off, EPOLLIN | EPOLLET, &pool->hand_off)) {
        task_pool_free(pool);
        return ERR_NOMEM;
    }
    *ret_pool = pool;
    return ERR_OK;
}

void task_pool_free(struct task_pool *pool)
{
    if (!pool) return;
    uv_mutex_lock(&pool->lock);
    pool->is_ending = true;
    uv_mutex_unlock(&pool->lock);
    if (!STAILQ_EMPTY(&pool->tasks)) wake_thread(pool);
    for (struct task *t = STAILQ_FIRST(&pool->tasks); t; t = STAILQ_NEXT(t, entry))
        REQUIRE(t->is_stopped && uv_thread_join(&t->thread) == 0);
    for (struct task *t = STAILQ_FIRST(&pool->tasks), *next; t; t = next) {
        next = STAILQ_NEXT(t, entry);
        mem_free(t);
    }
    (void)close(pool->epoll); /* any of them may be -1 */
    (void)close(pool->timer);
    (void)close(pool->hand_off);
    uv_cond_destroy(&pool->run_ended);
    uv_mutex_destroy(&pool->lock);
    mem_free(pool);
}

static void insert_by_rank(struct task_pool *pool, struct task *t)
{
    struct task *before = NULL;
    uv_mutex_lock(&pool->lock);
    for (struct task *other = STAILQ_FIRST(&pool->tasks); other; other = STAILQ_NEXT(other, entry)) {
        if (other->options.rank <= t->options.rank) before = other;
    }
    if (before)
        STAILQ_INSERT_AFTER(&pool->tasks, before, t, entry);
    else
        STAILQ_INSERT_HEAD(&pool->tasks, t, entry);
    uv_mutex_unlock(&pool->lock);
}

enum err task_new(struct task_pool *pool, const struct task_options *options, struct task **ret_task)
{
    struct task *t = mem_alloc(sizeof *t);
    if (!t) return ERR_NOMEM;
    *t = (struct task){ .options = *options, .pool = pool, .is_stopped = true };
    const uv_thread_options_t stack = { UV_THREAD_HAS_STACK_SIZE, STACK_BYTES };
    if ((options->fd >= 0 && !add_descriptor(pool, options->fd, EPOLLONESHOT, t)) ||
        uv_thread_create_ex(&t->thread, &stack, run_thread, pool) != 0) {
        mem_free(t);
        return ERR_NOMEM;
    }
    insert_by_rank(pool, t);
    *ret_task = t;
    return ERR_OK;
}

void task_start(struct task *t)
{
    uv_mutex_lock(&t->pool->lock);
    t->is_stopped = false;
    unlock_after_change(t->pool);
}

void task_stop(struct task *t)
{
    uv_mutex_lock(&t->pool->lock);
    t->is_stopped = true;
    while (t->is_running) uv_cond_wait(&t->pool->run_ended, &t->pool->lock);
    uv_mutex_unlock(&t->pool->lock);
}
