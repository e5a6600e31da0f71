/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/worker.h"

#include "base/alloc.h"
#include "base/random.h"
#include "command/dispatcher.h"
#include "command/key_locks.h"
#include "command/waits.h"
#include "os/clock.h"
#include "os/loop_task.h"
#include "resp/shared.h"
#include "server/service.h"
#include "server/task_ranks.h"
#include "server/worker/copy_resumer.h"
#include "server/worker/scheduler.h"
#include "server/worker/verifier.h"

#include <stdlib.h>
#include <unistd.h>

#define SWEEP_MS 1000
#define FINISH_GRACE_MS 200 /* for requests in flight when shutdown begins */
#define FINISH_SWEEP_MS 20
#define REPORT_BUSY_US 1000u
#define VALUES_PERIOD_MS 50 /* API guarantee: at most one event per counter in this period */
#define VALUES_KEEPALIVE_MS 15000
#define INLINE_COMMIT_BYTES_MAX (256u << 10) /* of commands; a larger inline commit would take milliseconds */
#define AWAIT_BYTES_MAX (16u << 10)          /* of commands per iteration; more suggests that more are coming */

struct arrival {
    struct arrival *next;
    int fd;
    struct sockaddr_storage from;
};

/* Input from other threads. Under the lock. */
struct worker_inbox {
    uv_mutex_t lock;
    struct arrival *first, *last;
    struct connection *moved;
    uint64_t finish_deadline_ms; /* 0: not asked */
    bool is_draining, end_killed;
};

struct worker {
    struct worker_options options;
    struct server *server;
    struct watermark_waiter *waiter;
    struct worker_inbox inbox;
    struct loop_task task;
    uv_timer_t sweep, dispatch_timer;
    bool has_quit;
    /* On the loop only. */
    struct connections connections;
    struct verifier verifier;
    struct scheduler scheduler;
    struct copy_resumer resumer; /* runs on the first worker only */
    struct key_locks locks;
    struct wait_queue waits;
    struct dispatcher *values, *events; /* as in struct service */
    uint64_t dispatch_ms;               /* when the dispatchers are due */
    uint64_t announced;                 /* the last feed change that this worker has announced */
    uint64_t iteration_bytes;           /* fed and committed in this loop iteration */
    uint64_t pause_ends_us;             /* see may_await_sync; 0: input is read */
    uint64_t busy_us;                   /* not yet reported to the balance */
    uint64_t counted_until_us;          /* earlier time is in busy_us */
    struct random random;
    struct command_stats *command_stats;
    uint64_t finish_since_ms, finish_deadline_ms; /* 0: not asked */
    bool is_input_over, is_drain_reported, is_finish_reported;
    atomic_bool listens; /* wants a wake-up for feed changes; cleared by the waker */
    /* Written on the loop, read by all. */
    struct stats stats;
    struct response_counts responses;
};

/* Shutdown */

static void drain_check(struct worker *w)
{
    if (!w->connections.is_draining || w->is_drain_reported || !connections_are_drained(&w->connections)) return;
    w->is_drain_reported = true;
    w->options.drained(w->options.context);
}

static void finish_check(struct worker *w)
{
    if (w->finish_deadline_ms == 0) return;
    uint64_t now_ms = clock_ms();
    if (!w->is_input_over && now_ms - w->finish_since_ms >= FINISH_GRACE_MS) {
        w->is_input_over = true;
        connections_finish(&w->connections);
    }
    if (now_ms >= w->finish_deadline_ms) connections_close_all(&w->connections);
    if (w->connections.count > 0 || w->is_finish_reported) return;
    w->is_finish_reported = true;
    w->options.finished(w->options.context);
}

static void on_sweep(uv_timer_t *timer);

static void finish_begin(struct worker *w, uint64_t deadline_ms)
{
    if (deadline_ms == 0 || w->finish_deadline_ms > 0) return;
    copy_resumer_stop(&w->resumer);
    w->finish_since_ms = clock_ms();
    w->finish_deadline_ms = deadline_ms;
    REQUIRE(uv_timer_start(&w->sweep, on_sweep, FINISH_SWEEP_MS, FINISH_SWEEP_MS) == 0);
    finish_check(w);
}

/* Waiting time */

static void stamp_waits(struct worker *w)
{
    struct wait_times *times = &w->waits.times;
    if (times->begun.targets == 0 && times->ended.targets == 0) return;
    const uint64_t now_us = clock_us();
    wait_times_stamp_begun(times, now_us);
    wait_times_stamp_ended(times, now_us);
}

/* The waits end before their clients' commands run, which may take long. */
static void resume_waits(struct worker *w)
{
    const uint64_t now_us = clock_us();
    wait_times_stamp_begun(&w->waits.times, now_us);
    wait_queue_resume(&w->waits);
    wait_times_stamp_ended(&w->waits.times, now_us);
}

/* Balancing */

static void count_busy(struct worker *w, uint64_t since_us)
{
    if (!w->connections.options.balance) return;
    const uint64_t now_us = clock_us();
    w->busy_us += now_us - (since_us > w->counted_until_us ? since_us : w->counted_until_us);
    w->counted_until_us = now_us;
    if (w->busy_us < REPORT_BUSY_US) return;
    balance_report(&w->server->balance, w->busy_us, now_us);
    w->busy_us = 0;
}

static void send_replies(struct worker *w)
{
    const bool has_waiting = !LIST_EMPTY(&w->connections.waiting);
    const bool counts = has_waiting && !w->connections.fed; /* otherwise the iteration includes it */
    const uint64_t began_us = has_waiting ? clock_us() : 0;
    if (began_us > 0) wait_times_stamp_begun(&w->waits.times, began_us);
    connections_release_replies(&w->connections);
    if (began_us > 0) wait_times_stamp_ended(&w->waits.times, began_us);
    if (counts) count_busy(w, began_us);
}

static bool can_take(void *context, uint32_t number)
{
    const struct worker *w = context;
    return w->finish_deadline_ms == 0 && !scripting_is_busy(&w->server->resp->scripting, w->server->workers[number]);
}

/* The target is still running: no worker quits until all have finished, and the sender has not. */
static void move_connection(void *context, uint32_t number, struct connection *c)
{
    struct worker *to = ((struct worker *)context)->server->workers[number];
    uv_mutex_lock(&to->inbox.lock);
    connection_queue(&to->inbox.moved, c);
    uv_mutex_unlock(&to->inbox.lock);
    loop_task_wake(&to->task);
}

/* Loop callbacks */

static void on_sweep(uv_timer_t *timer)
{
    struct worker *w = timer->data;
    key_locks_expire(&w->locks);
    connections_sweep(&w->connections);
    finish_check(w);
    if (w->connections.count == 0 && !w->locks.is_user && w->finish_deadline_ms == 0) (void)uv_timer_stop(timer);
}

static void dispatch(void *context)
{
    struct worker *w = context;
    (void)task_hand_off();
    keyspace_tick_clock(w->server->keyspace, clock_wall_us(), clock_us());
    big_reader_lock_shared(w->server->big_reader_lock, w->options.number);
    key_locks_take(&w->connections.options.service, LOCKS_ALL); /* never report half a transaction */
    dispatcher_deliver(w->values, clock_ms());
    dispatcher_deliver(w->events, clock_ms());
    key_locks_release(&w->connections.options.service);
    big_reader_unlock_shared(w->server->big_reader_lock, w->options.number);
    dispatcher_wake(w->values);
    dispatcher_wake(w->events);
}

/* Values are read at delivery, so they must not be those of an undecided strict turn. */
static void on_dispatch(uv_timer_t *timer)
{
    struct worker *w = timer->data;
    wait_queue_run_in_gate(&w->waits, dispatch, w);
}

/* Schedules the dispatchers. No change is missed: this worker sets `listens` and then reads the feed, while others
 * append to the feed and then read `listens`. */
static void arm_dispatchers(struct worker *w)
{
    if (dispatcher_is_idle(w->values) || dispatcher_is_idle(w->events)) atomic_store(&w->listens, true);
    const uint64_t values_ms = dispatcher_due_ms(w->values), events_ms = dispatcher_due_ms(w->events);
    const uint64_t due_ms = values_ms < events_ms ? values_ms : events_ms;
    const bool is_armed = uv_is_active((uv_handle_t *)&w->dispatch_timer);
    if (due_ms == DISPATCHER_NEVER || w->waits.deferred || (is_armed && due_ms == w->dispatch_ms)) return;
    const uint64_t now_ms = clock_ms();
    w->dispatch_ms = due_ms;
    REQUIRE(uv_timer_start(&w->dispatch_timer, on_dispatch, due_ms > now_ms ? due_ms - now_ms : 0, 0) == 0);
}

/* If no reply was sent in this iteration, all active clients wait for the disk. If that is fast, the worker reads no
 * input until they are answered: what arrives meanwhile then shares one commit, which saves syncs and wake-ups. A slow
 * or hung sync delays other clients only briefly. */
static bool may_await_sync(const struct worker *w)
{
    const bool is_quick = atomic_load_explicit(&w->server->watermark.is_quick, memory_order_relaxed);
    return is_quick && !w->connections.has_immediate_reply &&
           w->iteration_bytes + w->connections.fed_bytes <= AWAIT_BYTES_MAX;
}

/* Commits inline, while the counters are still in the CPU cache and without waking another thread, then sends the
 * released replies. */
static void commit_fed(struct worker *w, bool is_iteration_over)
{
    struct connections *set = &w->connections;
    const bool is_small = set->fed_bytes <= INLINE_COMMIT_BYTES_MAX;
    const bool may_pause = is_iteration_over && may_await_sync(w);
    w->pause_ends_us = 0;
    w->iteration_bytes += set->fed_bytes;
    set->fed_bytes = 0;
    if (is_iteration_over) {
        count_busy(w, set->fed_at_us);
        set->fed = set->has_immediate_reply = false;
        w->iteration_bytes = 0;
    }
    if (!keyspace_is_dirty(w->server->keyspace)) return;
    if (!is_small) {
        node_loop_note_dirty(w->server->node_loop);
        return;
    }
    stamp_waits(w);
    (void)task_defer_wakes();
    const uint64_t wanted = watermark_unregister(w->waiter);
    w->waits.needs_step = false; /* the commit is that step */
    node_loop_commit(w->server->node_loop);
    if (!watermark_rearm(&w->server->watermark, w->waiter, wanted)) send_replies(w);
    if (may_pause) w->pause_ends_us = clock_us() + WATERMARK_QUICK_US;
}

/* In a long iteration, replies to the first clients while later ones are still being served. */
static void on_commit_early(void *context)
{
    commit_fed(context, false);
    (void)task_hand_off();
}

static uint64_t node_clock_ms(void *server)
{
    (void)server;
    return clock_ms();
}

/* A commit that commit_fed has left to the node loop may be too large to make here. */
static void step_for_waits(struct worker *w)
{
    w->waits.needs_step = false;
    if (keyspace_is_dirty(w->server->keyspace))
        node_loop_note_dirty(w->server->node_loop);
    else
        node_loop_commit(w->server->node_loop);
}

/* A reply that only shows peers' unsynced entries has no commit of its own, whose sync they could share. */
static void expedite_reads(struct worker *w)
{
    const uint64_t wanted = atomic_load_explicit(&w->waiter->wanted, memory_order_relaxed);
    if (wanted > keyspace_unsynced_commit(w->server->keyspace)) return;
    if (flush_expedite(writer_queue(w->server->writer), wanted)) writer_wake(w->server->writer);
}

/* Sending replies may let buffered input be fed. */
static void on_idle(void *context)
{
    struct worker *w = context;
    const struct feed *feed = keyspace_feed(w->server->keyspace);
    const bool was_fed = w->connections.fed;
    while (w->connections.fed) commit_fed(w, true);
    stamp_waits(w);
    (void)task_defer_wakes();
    if (w->waits.needs_step) step_for_waits(w);
    expedite_reads(w);
    arm_dispatchers(w);
    drain_check(w);
    if (LIST_EMPTY(&w->connections.waiting) || (w->pause_ends_us > 0 && clock_us() >= w->pause_ends_us))
        w->pause_ends_us = 0;
    if (w->pause_ends_us > 0) loop_task_pause(&w->task, w->pause_ends_us);
    if (!was_fed) return;
    if (feed_is_on(feed) && feed_last(feed) != w->announced) {
        w->announced = feed_last(feed); /* a read may have expired a counter */
        w->options.changed(w->options.context);
    }
    const uint32_t pause_us = batching_pause_us(&w->connections.batching, clock_us());
    if (pause_us == 0 || !LIST_EMPTY(&w->connections.waiting)) return; /* a pause would delay waiting replies */
    (void)task_hand_off();
    batching_pause(pause_us);
}

static void take_arrivals(struct worker *w, struct arrival *a, struct connection *moved)
{
    if ((a || moved) && !uv_is_active((uv_handle_t *)&w->sweep))
        REQUIRE(uv_timer_start(&w->sweep, on_sweep, SWEEP_MS, SWEEP_MS) == 0);
    for (struct arrival *next; a; a = next) {
        next = a->next;
        connections_take(&w->connections, a->fd, &a->from);
        mem_free(a);
    }
    connections_adopt(&w->connections, moved, w->is_input_over);
}

static void on_woken(void *context)
{
    struct worker *w = context;
    struct worker_inbox *in = &w->inbox;
    uv_mutex_lock(&in->lock);
    struct arrival *arrivals = in->first;
    struct connection *moved = in->moved;
    in->first = in->last = NULL;
    in->moved = NULL;
    uint64_t finish_deadline_ms = in->finish_deadline_ms;
    bool asked_to_end_killed = in->end_killed, is_draining = in->is_draining;
    in->end_killed = false;
    uv_mutex_unlock(&in->lock);
    take_arrivals(w, arrivals, moved);
    connections_drain(&w->connections, is_draining);
    if (asked_to_end_killed) connections_end_killed(&w->connections);
    send_replies(w);
    connections_release_events(&w->connections);
    resume_waits(w);
    finish_begin(w, finish_deadline_ms);
}

/* Starting and stopping */

static enum err loop_init(struct worker *w)
{
    const struct loop_task_options options = {
        .pool = w->server->pool, .rank = RANK_WORKER, .on_wake = on_woken, .on_idle = on_idle, .context = w
    };
    if (loop_task_open(&w->task, &options) != ERR_OK) return ERR_NOMEM;
    REQUIRE(uv_timer_init(&w->task.loop, &w->sweep) == 0);
    REQUIRE(uv_timer_init(&w->task.loop, &w->dispatch_timer) == 0);
    scheduler_init(&w->scheduler, &w->task.loop);
    w->sweep.data = w;
    w->dispatch_timer.data = w;
    return ERR_OK;
}

static void close_loop(struct worker *w)
{
    copy_resumer_stop(&w->resumer);
    connections_close_all(&w->connections);
    wait_queue_close(&w->waits);
    uv_close((uv_handle_t *)&w->sweep, NULL);
    uv_close((uv_handle_t *)&w->dispatch_timer, NULL);
    scheduler_close(&w->scheduler);
    loop_task_close(&w->task);
}

static struct service service_of(struct worker *w)
{
    struct service service = server_service(w->server);
    service.ops = w->options.ops;
    service.worker = w;
    service.values = w->values;
    service.events = w->events;
    service.command_stats = w->command_stats;
    service.locks = w->locks.users ? &w->locks : NULL;
    service.waits = &w->waits;
    service.stats = &w->stats;
    service.responses = &w->responses;
    service.random = &w->random;
    return service;
}

static enum err connections_open(struct worker *w)
{
    struct server *server = w->server;
    struct connections_options options = {
        .loop = &w->task.loop,
        .service = service_of(w),
        .catch_up = server->admission.catch_up,
        .big_reader_lock = server->big_reader_lock,
        .worker = w->options.number,
        .has_users = server->site.access != NULL,
        .tls = server->tls,
        .watermark = &server->watermark,
        .waiter = w->waiter,
        .events = server->admission.events,
        .wait_times = &w->waits.times,
        .traffic = &server->traffic,
        .commit_early = on_commit_early,
        .peer = node_loop_take_peer,
        .peer_context = server->node_loop,
        .balance = server->settings->balances_workers ? &server->balance : NULL,
        .can_take = can_take,
        .move = move_connection,
        .context = w,
    };
    return connections_init(&w->connections, &options);
}

static enum err dispatchers_new(struct worker *w)
{
    const struct dispatcher_options values = {
        .keyspace = w->server->keyspace,
        .period_ms = VALUES_PERIOD_MS,
        .keepalive_ms = VALUES_KEEPALIVE_MS,
        .is_latest = true,
    };
    const struct dispatcher_options events = { .keyspace = w->server->keyspace };
    enum err err = dispatcher_new(&values, &w->values);
    return err == ERR_OK ? dispatcher_new(&events, &w->events) : err;
}

enum err worker_new(const struct worker_options *options, struct worker **ret_worker)
{
    struct worker *w = aligned_alloc(_Alignof(struct worker), sizeof *w);
    if (!w) return ERR_NOMEM;
    memset(w, 0, sizeof *w);
    w->options = *options;
    w->server = options->server;
    w->waiter = &w->server->watermark.waiters[options->number];
    w->locks.users = big_reader_key_lock_users(w->server->big_reader_lock);
    random_init(&w->random, options->random_seed);
    wait_queue_init(&w->waits, &(struct wait_queue_options){ w->server->admission, w->server->strict_gate,
                                                             node_clock_ms, connection_is_closed });
    verifier_init(&w->verifier, &w->task.loop, options->server);
    w->command_stats = command_stats_new(&w->server->resp->stats);
    if (!w->command_stats || dispatchers_new(w) != ERR_OK || connections_open(w) != ERR_OK) goto failed;
    if (loop_init(w) != ERR_OK) goto failed_connections;
    REQUIRE(uv_mutex_init(&w->inbox.lock) == 0);
    watermark_waiter_init(w->waiter, &w->task);
    *ret_worker = w;
    return ERR_OK;
failed_connections:
    connections_release(&w->connections);
failed:
    dispatcher_free(w->events);
    dispatcher_free(w->values);
    free(w);
    return ERR_NOMEM;
}

void worker_start(struct worker *w)
{
    const struct service service = service_of(w);
    if (w->options.number == 0) copy_resumer_start(&w->resumer, &w->task.loop, &service, w->server->big_reader_lock, 0);
    loop_task_start(&w->task);
}

void worker_quit(struct worker *w)
{
    loop_task_stop(&w->task);
    on_woken(w);
    close_loop(w);
    w->has_quit = true;
}

void worker_free(struct worker *w)
{
    if (!w) return;
    if (!w->has_quit) close_loop(w);
    verifier_release(&w->verifier);
    connections_release(&w->connections);
    dispatcher_free(w->events);
    dispatcher_free(w->values);
    REQUIRE(!w->inbox.first && !w->inbox.moved); /* worker_quit empties the inbox */
    uv_mutex_destroy(&w->inbox.lock);
    free(w);
}

/* From other threads */

enum err worker_take(struct worker *w, int fd, const struct sockaddr_storage *from)
{
    struct worker_inbox *in = &w->inbox;
    struct arrival *a = mem_alloc(sizeof *a);
    if (!a) return ERR_NOMEM;
    *a = (struct arrival){ .fd = fd, .from = *from };
    uv_mutex_lock(&in->lock);
    *(in->last ? &in->last->next : &in->first) = a;
    in->last = a;
    uv_mutex_unlock(&in->lock);
    loop_task_wake(&w->task);
    return ERR_OK;
}

void worker_drain(struct worker *w, bool is_draining)
{
    uv_mutex_lock(&w->inbox.lock);
    w->inbox.is_draining = is_draining;
    uv_mutex_unlock(&w->inbox.lock);
    loop_task_wake(&w->task);
}

void worker_finish(struct worker *w, uint64_t deadline_ms)
{
    uv_mutex_lock(&w->inbox.lock);
    w->inbox.finish_deadline_ms = deadline_ms;
    uv_mutex_unlock(&w->inbox.lock);
    loop_task_wake(&w->task);
}

void worker_end_killed(struct worker *w)
{
    uv_mutex_lock(&w->inbox.lock);
    w->inbox.end_killed = true;
    uv_mutex_unlock(&w->inbox.lock);
    loop_task_wake(&w->task);
}

void worker_notify(struct worker *w)
{
    if (atomic_load(&w->listens) && atomic_exchange(&w->listens, false)) loop_task_wake(&w->task);
    if (wait_queue_claim_wakeup(&w->waits)) loop_task_wake(&w->task);
    if (connections_claim_wakeup(&w->connections)) loop_task_wake(&w->task);
}

const struct stats *worker_stats(const struct worker *w)
{
    return &w->stats;
}

const struct wait_times *worker_wait_times(const struct worker *w)
{
    return &w->waits.times;
}

void worker_merge_metrics(const struct worker *w, struct request_metrics *sum)
{
    durations_merge(&sum->resp_times, &w->connections.resp_times.durations);
    durations_merge(&sum->http_times, &w->connections.http_times.durations);
    response_counts_merge(&sum->responses, &w->responses);
}

uv_loop_t *worker_loop(struct worker *w)
{
    return &w->task.loop;
}

struct server *worker_server(struct worker *w)
{
    return w->server;
}

void *worker_verify(void *worker, verify_done *done, void *context)
{
    struct worker *w = worker;
    return verifier_request(&w->verifier, done, context);
}

void *worker_schedule(void *worker, void (*run_slice)(void *context), void *context)
{
    struct worker *w = worker;
    struct scheduler_task *task = NULL;
    return scheduler_add(&w->scheduler, run_slice, context, &task) == ERR_OK ? task : NULL;
}

void worker_set_exclusive(void *worker, bool is_exclusive)
{
    struct worker *w = worker;
    if (is_exclusive)
        big_reader_lock_upgrade(w->server->big_reader_lock, w->options.number);
    else
        big_reader_lock_downgrade(w->server->big_reader_lock, w->options.number);
}
