/* SPDX-License-Identifier: Apache-2.0 */
/* The main thread opens everything, accepts connections, handles signals, and shuts down in this order:
 *
 *     RUNNING    until SIGTERM, SIGINT, SHUTDOWN or a completed leave; then connections and writes are refused
 *     FINISHING  each worker answers the requests it has received and closes its connections (10 s at most)
 *     STOPPING   the node notifies its peers and syncs the journal; the links are flushed and closed
 *     ENDING     the writer stops, then the workers and the node loop, both of which it wakes
 *
 * Threads report by updating an atomic and waking the main loop. The first signal moves signal handling out of that
 * loop, so that a second one ends the process even if the main thread is blocked. SHUTDOWN and leave do not count as a
 * first signal, because service managers send one right after their stop command.
 *
 * A node of a shard postpones the first signal while it steps down (step_down.h). Another signal ends that early. */
#include "server/serve.h"

#include "base/alloc.h"
#include "command/shard_table.h"
#include "net/discovery.h"
#include "net/listener.h"
#include "node/region_table.h"
#include "os/address_space.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/log.h"
#include "os/loop.h"
#include "os/notify.h"
#include "os/task_pool.h"
#include "resp/executor.h"
#include "resp/shared.h"
#include "server/boot.h"
#include "server/memory_limit.h"
#include "server/reload.h"
#include "server/scaling.h"
#include "server/service.h"
#include "server/startup.h"
#include "server/step_down.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#define FINISH_MS 10000
#define STOP_MS 10000
#define END_MS 2000
#define HOUSEKEEPING_MS 5000
#define ACCEPT_DELAY_MS 200 /* a live peer reports its clock within tens of ms */
/* libuv's default of 4 is too few: hanging DNS lookups can take half and logins two (LOGINS_AT_ONCE), and other work
 * must always find a free thread. */
#define POOL_THREADS "16"
/* Descriptors that clients may not use: for journal files, backups, loops and lookups; per worker; and for peer links,
 * more than most clusters need. */
#define DESCRIPTORS_OWN 60
#define DESCRIPTORS_OF_WORKER 4
#define DESCRIPTORS_OF_PEERS 256
#define DESCRIPTORS_OF_PEERS_PART 8 /* an eighth of all, if that is less */

enum serve_phase { SERVE_RUNNING, SERVE_FINISHING, SERVE_STOPPING, SERVE_ENDING };

struct serve {
    struct server server;
    const struct guards *guards;
    struct boot boot;
    struct listener *listener;
    struct startup *startup; /* serves the port until the node has started */
    struct discovery *discovery;
    struct scaling scaling;
    uv_loop_t loop;
    uv_async_t report;
    uv_signal_t sigterm, sigint, sighup;
    uv_timer_t housekeeping, deadline;
    struct step_down step_down;
    enum serve_phase phase;
    int postponed_signal; /* while the node steps down */
    bool handles_sighup;
    uint32_t worker_next;
    uint64_t delay_until_ms; /* accepting may be delayed until then */
    int status;
    /* Reported by other threads. */
    atomic_uint workers_finished;
    atomic_bool node_has_stopped;
};

/* Callbacks from other threads */

static void report_worker_finished(void *context)
{
    struct serve *s = context;
    atomic_fetch_add(&s->workers_finished, 1);
    loop_wake(&s->report);
}

static void report_worker_drained(void *context)
{
    struct serve *s = context;
    atomic_fetch_add(&s->step_down.workers_drained, 1);
    loop_wake(&s->report);
}

static void report_node_stopped(void *context)
{
    struct serve *s = context;
    atomic_store(&s->node_has_stopped, true);
    loop_wake(&s->report);
}

/* Called by any thread that has added to the change feed. */
static void wake_subscribers(void *context)
{
    struct serve *s = context;
    for (uint32_t i = 0; i < s->server.workers_count; i++) worker_notify(s->server.workers[i]);
}

static void read_waits(void *context, uint64_t now_us, uint64_t sums[WAIT_TARGETS])
{
    const struct server *server = &((struct serve *)context)->server;
    for (uint32_t i = 0; i < server->workers_count; i++) {
        for (enum wait_target target = 0; target < WAIT_TARGETS; target++)
            sums[target] += wait_times_read(worker_wait_times(server->workers[i]), target, now_us);
    }
}

static void measure_usage(void *context, struct member_usage *ret_usage)
{
    const struct serve *s = context;
    server_usage(&s->server, ret_usage);
}

static void report_view(void *context, const struct view *view)
{
    struct serve *s = context;
    failover_observe(&s->server.resp->failover, view, clock_ms());
    if (step_down_is_active(&s->step_down)) loop_wake(&s->report);
}

/* Connections */

/* Workers close silent connections to make room, but accepting can outpace them. */
static bool has_room(void *context)
{
    struct serve *s = context;
    /* EXPIRE is refused until a peer has confirmed the clock, so INCR then EXPIRE would leave a key without TTL. */
    if (uv_now(&s->loop) < s->delay_until_ms && keyspace_ttls_refused(s->server.keyspace)) return false;
    return atomic_load(&s->server.traffic.open) < s->server.traffic.open_max;
}

/* Round robin, skipping workers in a long script: the client may be a health probe or send SCRIPT KILL. */
static struct worker *next_worker(struct serve *s)
{
    const struct server *server = &s->server;
    for (uint32_t skipped = 0;; skipped++) {
        struct worker *w = server->workers[s->worker_next++ % server->workers_count];
        if (skipped == server->workers_count || !scripting_is_busy(&server->resp->scripting, w)) return w;
    }
}

static void on_accepted(void *context, int fd, const struct sockaddr_storage *from)
{
    struct serve *s = context;
    struct server *server = &s->server;
    atomic_fetch_add(&server->traffic.open, 1);
    if (worker_take(next_worker(s), fd, from) == ERR_OK) return;
    atomic_fetch_sub(&server->traffic.open, 1);
    stats_add(&server->main_stats, STAT_connections_refused, 1);
    (void)close(fd);
}

static void on_found(void *context, const char *node)
{
    struct serve *s = context;
    if (node_loop_seed(s->server.node_loop, node, true) != ERR_OK)
        log_line(LOG_WARN, "cannot contact discovered node %s: out of memory", node);
}

/* Shutdown */

static _Noreturn void serve_die(const char *why)
{
    log_report_suppressed();
    log_begin_fatal();
    log_event(LOG_ERROR, "{detail}", log_kind("fatal"), log_text("detail", why));
    _exit(1);
}

static void on_deadline(uv_timer_t *timer)
{
    (void)timer;
    serve_die("shutdown timed out before all writes were durable");
}

static void deadline_set(struct serve *s, uint64_t ms)
{
    uv_update_time(&s->loop);
    REQUIRE(uv_timer_start(&s->deadline, on_deadline, ms, 0) == 0);
}

static void finish(struct serve *s, const char *cause)
{
    struct server *server = &s->server;
    log_event(LOG_INFO, "{detail}: stopping", log_kind("stopping"), log_text("detail", cause));
    s->phase = SERVE_FINISHING;
    notify_service_manager("STOPPING=1");
    scaling_end(&s->scaling);
    listener_stop(s->listener);
    discovery_stop(s->discovery);
    s->discovery = NULL;
    keyspace_refuse_writes(node_keyspace(s->boot.node), ERR_CLOSED);
    node_loop_shut_down(server->node_loop, SHUTDOWN_REFUSE_WRITES); /* keeps the refusal in force */
    for (uint32_t i = 0; i < server->workers_count; i++) worker_finish(server->workers[i], clock_ms() + FINISH_MS);
    deadline_set(s, FINISH_MS + STOP_MS); /* a worker may wait for a disk */
}

static volatile sig_atomic_t status_at_end;

static void on_alarm(int signal_number)
{
    (void)signal_number;
    _exit(status_at_end);
}

/* All acknowledged writes are durable by now. A thread may still be blocked on the disk, for example in a snapshot's
 * sync, or in a DNS lookup. The loop's timers cannot fire while this thread waits for it, hence the alarm. */
static void end(struct serve *s)
{
    struct server *server = &s->server;
    s->phase = SERVE_ENDING;
    status_at_end = s->status;
    (void)signal(SIGALRM, on_alarm); /* cannot fail */
    (void)alarm(END_MS / 1000);
    if (!writer_quit(server->writer)) {
        log_event(LOG_ERROR, "shutdown could not make all writes durable", log_kind("fatal"));
        status_at_end = s->status = 1;
    }
    for (uint32_t i = 0; i < server->workers_count; i++) worker_quit(server->workers[i]);
    log_report_suppressed();
    (void)alarm(END_MS / 1000);
    node_loop_quit(server->node_loop);
    (void)alarm(0);
}

static void on_second_signal(int signal_number)
{
    _exit(128 + signal_number);
}

/* Makes the next signal end the process even if this thread is blocked. The default action would not do that for PID 1
 * of a container. */
static void arm_second_signal(struct serve *s)
{
    (void)uv_signal_stop(&s->sigterm); /* always 0 */
    (void)uv_signal_stop(&s->sigint);
    (void)signal(SIGTERM, on_second_signal); /* these two cannot fail */
    (void)signal(SIGINT, on_second_signal);
}

static void handles_close(struct serve *s)
{
    uv_close((uv_handle_t *)&s->report, NULL);
    uv_close((uv_handle_t *)&s->sigterm, NULL);
    uv_close((uv_handle_t *)&s->sigint, NULL);
    uv_close((uv_handle_t *)&s->sighup, NULL);
    uv_close((uv_handle_t *)&s->housekeeping, NULL);
    uv_close((uv_handle_t *)&s->deadline, NULL);
    step_down_close(&s->step_down);
}

static void finish_after_sigterm(void *context)
{
    finish(context, "SIGTERM");
}

static void obey_signal(struct serve *s, int number)
{
    arm_second_signal(s);
    if (s->phase != SERVE_RUNNING) return;
    if (number == SIGTERM)
        scaling_terminate(&s->scaling);
    else
        finish(s, "SIGINT");
}

static void obey_postponed_signal(void *context)
{
    struct serve *s = context;
    obey_signal(s, s->postponed_signal);
}

static void on_signal(uv_signal_t *signal, int number)
{
    struct serve *s = signal->data;
    if (step_down_is_active(&s->step_down))
        step_down_end(&s->step_down);
    else if (s->phase == SERVE_RUNNING && step_down_begin(&s->step_down))
        s->postponed_signal = number;
    else
        obey_signal(s, number);
}

static void on_report(uv_async_t *async)
{
    struct serve *s = async->data;
    const bool has_left = atomic_load(&s->node_has_stopped);
    if (s->phase == SERVE_RUNNING && (has_left || atomic_load(&s->server.is_stop_asked))) {
        finish(s, has_left ? "this node has left the cluster" : "SHUTDOWN");
        step_down_end(&s->step_down);
    }
    step_down_review(&s->step_down);
    if (s->phase == SERVE_FINISHING && atomic_load(&s->workers_finished) == s->server.workers_count) {
        s->phase = SERVE_STOPPING;
        node_loop_shut_down(s->server.node_loop, SHUTDOWN_STOP);
        deadline_set(s, STOP_MS);
    }
    if (s->phase == SERVE_STOPPING && atomic_load(&s->node_has_stopped)) {
        end(s);
        handles_close(s);
    }
}

static void check_certificates(const struct serve *s)
{
    if (s->server.tls) tls_context_check(s->server.tls, (time_t)(clock_wall_us() / 1000000));
}

static void on_sighup(uv_signal_t *signal, int number)
{
    (void)number;
    struct serve *s = signal->data;
    if (s->phase != SERVE_RUNNING) return;
    if (reload_files(s->server.settings, s->guards)) server_service_ops.end_killed(&s->server);
    check_certificates(s);
}

static void on_housekeeping(uv_timer_t *timer)
{
    struct serve *s = timer->data;
    reload_changed_certificates(s->guards);
    check_certificates(s);
    scaling_tick(&s->scaling);
    log_report_suppressed();
}

/* Startup */

/* Recovery is safe to interrupt and nothing is acknowledged yet, so a signal during startup is a clean exit. */
static void on_early_signal(int signal_number)
{
    (void)signal_number;
    _exit(0);
}

/* SIGHUP must not end a service: systemd does not count that as a failure and would not restart it. Closing the
 * terminal still ends a node that has no files to reload. */
static bool should_handle_sighup(const struct guards *guards)
{
    const int terminal = reload_has_files(guards) ? -1 : open("/dev/tty", O_RDONLY | O_NOCTTY | O_CLOEXEC);
    if (terminal >= 0) (void)close(terminal);
    return terminal < 0;
}

/* Defers a SIGHUP during startup until it can be handled, since certificate renewal may send one at any time. */
static void sighup_hold(bool holds)
{
    sigset_t hangup;
    REQUIRE(sigemptyset(&hangup) == 0 && sigaddset(&hangup, SIGHUP) == 0);
    REQUIRE(pthread_sigmask(holds ? SIG_BLOCK : SIG_UNBLOCK, &hangup, NULL) == 0);
}

/* An unknown flag is fatal, but an unknown variable only gets a warning: Kubernetes sets some of its own. */
static void warn_unknown_variables(void)
{
    for (char **at = environ; at && *at; at++) {
        const char *suggestion = settings_suggest_variable(*at);
        if (suggestion)
            log_line(LOG_WARN, "ignoring unknown variable %.*s; did you mean %s?", (int)strcspn(*at, "="), *at,
                     suggestion);
    }
}

static void process_setup(void)
{
    (void)signal(SIGTERM, on_early_signal); /* until the main loop takes over; these two cannot fail */
    (void)signal(SIGINT, on_early_signal);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN);                      /* the file size limit acts as a full disk */
    (void)setenv("UV_THREADPOOL_SIZE", POOL_THREADS, 0); /* on failure the pool is just smaller */
}

/* Raises the open file limit to the hard limit, and returns it. */
static uint64_t raise_descriptors(void)
{
    struct rlimit limit, raised;
    REQUIRE(getrlimit(RLIMIT_NOFILE, &limit) == 0); /* fails only for invalid arguments */
    raised = limit;
    raised.rlim_cur = raised.rlim_max;
    if (setrlimit(RLIMIT_NOFILE, &raised) == 0) return raised.rlim_cur;
    log_line(LOG_WARN, "cannot raise the open file limit");
    return limit.rlim_cur;
}

/* Otherwise clients could use up the descriptor for the next journal file, and writes would be refused. */
static void limit_clients(struct server *server, uint64_t descriptors)
{
    const uint64_t part = descriptors / DESCRIPTORS_OF_PEERS_PART;
    const uint64_t kept = DESCRIPTORS_OWN + DESCRIPTORS_OF_WORKER * server->settings->workers +
                          (part < DESCRIPTORS_OF_PEERS ? part : DESCRIPTORS_OF_PEERS);
    server->traffic.memory.bytes_max = server->settings->max_client_memory;
    traffic_limit(&server->traffic, descriptors > kept + CONNECTIONS_MIN ? descriptors - kept : CONNECTIONS_MIN);
    if (server->traffic.clients_max == CLIENTS_MAX) return;
    log_event(LOG_WARN,
              "the open file limit of {files} allows {clients} clients instead of {clients_wanted}; raise it with "
              "ulimit -n or LimitNOFILE",
              log_kind("file_limit_low"), log_number("files", (int64_t)descriptors),
              log_number("clients", (int64_t)server->traffic.clients_max),
              log_number("clients_wanted", (int64_t)CLIENTS_MAX));
}

static enum err loop_init(struct serve *s)
{
    if (!loop_open(&s->loop, &s->report, on_report, s)) return ERR_NOMEM;
    REQUIRE(uv_signal_init(&s->loop, &s->sigterm) == 0);
    REQUIRE(uv_signal_init(&s->loop, &s->sigint) == 0);
    REQUIRE(uv_signal_init(&s->loop, &s->sighup) == 0);
    REQUIRE(uv_timer_init(&s->loop, &s->housekeeping) == 0);
    REQUIRE(uv_timer_init(&s->loop, &s->deadline) == 0);
    step_down_init(&s->step_down, &s->loop, &s->server, obey_postponed_signal, s);
    s->server.report = &s->report;
    s->sigterm.data = s->sigint.data = s->sighup.data = s->housekeeping.data = s->deadline.data = s;
    return ERR_OK;
}

static enum err make_node_loop_and_writer(struct serve *s)
{
    struct server *server = &s->server;
    server->keyspace = node_keyspace(s->boot.node);
    server->is_loading = node_loading_flag(s->boot.node);
    server->regions = node_region_table(s->boot.node);
    server->admission = node_admission(s->boot.node);
    server->strict_gate = node_strict_gate(s->boot.node);
    server_run_steps(server, s->boot.node, entropy_u64());
    server->files = s->boot.files;
    struct node_loop_options node_loop = {
        .pool = server->pool,
        .node = s->boot.node,
        .tls = server->tls,
        .secrets = server->secrets,
        .random_seed = entropy_u64(),
        .settings = server->settings,
        .stopped = report_node_stopped,
        .measure = measure_usage,
        .read_waits = read_waits,
        .published = report_view,
        .changed = wake_subscribers,
        .context = s,
    };
    enum err err = node_loop_new(&node_loop, &server->node_loop);
    if (err != ERR_OK) return err;
    struct writer_options writer = {
        .pool = server->pool,
        .flush = { .journal = s->boot.journal,
                   .storage = s->boot.storage,
                   .keyspace = node_keyspace(s->boot.node),
                   .replicas = node_replicas(s->boot.node),
                   .pause = node_journal_pause(s->boot.node),
                   .durability_sync = server->settings->durability_sync },
        .files = s->boot.files,
        .latency = &server->resp->latency,
        .directory = s->boot.files ? server->settings->data_dir : NULL,
        .watermark = &server->watermark,
        .progress = node_loop_note_progress,
        .context = server->node_loop,
    };
    return writer_new(&writer, &server->writer);
}

static struct site site_of(const struct settings *settings, const struct access *access)
{
    return (struct site){
        .access = access,
        .executor = &resp_executor,
        .own = { settings->node.host, settings->listen.host },
        .hosts = settings->allow_host,
        .origins = settings->allow_origin,
        .is_shared = !endpoint_is_loopback(&settings->listen),
    };
}

static enum err make_worker(struct serve *s, uint32_t number)
{
    struct server *server = &s->server;
    struct worker_options options = {
        .ops = &server_service_ops,
        .server = server,
        .number = number,
        .random_seed = entropy_u64(),
        .changed = wake_subscribers,
        .drained = report_worker_drained,
        .finished = report_worker_finished,
        .context = s,
    };
    return worker_new(&options, &server->workers[number]);
}

static enum err make_threads(struct serve *s)
{
    struct server *server = &s->server;
    uint32_t wanted = server->settings->workers;
    const struct users *users = server->access.users;
    const struct access *access = users ? &server->access : NULL;
    balance_init(&server->balance, wanted, clock_us());
    server->site = site_of(server->settings, access);
    enum err err = resp_shared_new(&server->resp);
    if (err == ERR_OK) {
        server->resp->access = access;
        server->resp->is_cluster_mode = server->settings->is_cluster_mode;
        server->resp->has_slot_map = server->settings->has_slot_map;
        server->resp->failover.name = server->settings->sentinel[0] ? server->settings->sentinel : NULL;
        server->resp->scripting.is_disabled = !server->settings->runs_scripts;
        server->resp->scripting.timeout_ms = server->settings->script_timeout_ms;
        server->resp->scripting.is_shared = server->settings->runs_scripts;
        if (server->settings->runs_scripts) node_share_scripts(s->boot.node, &server->resp->scripting.cache);
    }
    key_claims_init(&server->claims);
    if (err == ERR_OK) err = sample_init(&server->sample);
    if (err == ERR_OK) node_answer_queries(s->boot.node, server_answer_query, server);
    if (err == ERR_OK && users) err = logins_new(users, &server->logins);
    if (err == ERR_OK) err = big_reader_lock_new(wanted, &server->big_reader_lock);
    if (err == ERR_OK) err = task_pool_new(&server->pool);
    if (err == ERR_OK) err = make_node_loop_and_writer(s);
    server->workers = mem_alloc_zero(wanted, sizeof(struct worker *));
    server->watermark.waiters =
        aligned_alloc(_Alignof(struct watermark_waiter), wanted * sizeof(struct watermark_waiter));
    if (!server->workers || !server->watermark.waiters) err = ERR_NOMEM;
    while (err == ERR_OK && server->workers_count < wanted) {
        err = make_worker(s, server->workers_count);
        if (err == ERR_OK) server->workers_count++;
    }
    server->watermark.waiters_count = server->workers_count;
    return err;
}

/* Under a cap, a node without a memory limit would store until its own allocations fail. Half of the room is left for
 * the growth of existing keys, and for clients. */
static void apply_address_space_cap(const struct settings *settings, struct keyspace *keyspace)
{
    if (!address_space_watch()) return;
    keyspace_cap_memory(keyspace, address_space_has_room);
    const uint64_t limit = keyspace_bytes_limit(keyspace);
    const uint64_t mib = 1 + ((address_space_room() + keyspace_bytes(keyspace)) >> 21);
    if (limit > 0 && (!settings->is_max_memory_default || limit <= mib << 20)) return;
    keyspace_limit_bytes(keyspace, mib << 20);
    log_line(LOG_INFO, "the address space is limited (ulimit -v), so --max-memory defaults to %llumb",
             (unsigned long long)mib);
}

/* Nothing was accepted yet, so a failure here may simply end the process. */
static enum err start_threads(struct serve *s)
{
    struct server *server = &s->server;
    writer_start(server->writer);
    const enum err err = node_loop_start(server->node_loop, server->writer);
    startup_end(s->startup); /* only now, because starting the node may visit every key */
    s->startup = NULL;
    for (uint32_t i = 0; err == ERR_OK && i < server->workers_count; i++) worker_start(server->workers[i]);
    if (err == ERR_OK) apply_address_space_cap(server->settings, server->keyspace);
    return err;
}

static void start_discovery(struct serve *s)
{
    const struct settings *settings = s->server.settings;
    if (settings->discover == DISCOVER_OFF) return;
    struct discovery_options options = {
        .node = settings->node.text,
        .cluster = settings->cluster_label,
        .secrets = s->server.secrets,
        .lan = settings->discover == DISCOVER_LAN ? settings->listen.host : NULL,
        .port = settings->discover_port,
        .incarnation_id = s->boot.incarnation_id,
        .random_seed = entropy_u64(),
    };
    if (discovery_start(&s->loop, &options, on_found, s, &s->discovery) != ERR_OK)
        log_line(LOG_WARN, "discovery is unavailable; use --peers or quipu join to connect nodes");
}

static void log_started(const struct settings *settings)
{
    const char *durability = settings->durability_sync ? "sync" : "async";
    log_event(LOG_INFO, "started", log_kind("configured"), log_text("version", QUIPU_VERSION),
              log_text("node", settings->node.text), log_text("cluster", settings->cluster),
              log_text("durability", settings->data_dir_none ? "none" : durability),
              log_number("workers", settings->workers),
              log_text("data_dir", settings->data_dir_none ? "none" : settings->data_dir));
    const struct shard_table *table = settings->shard_table;
    if (table) log_line(LOG_INFO, "this node's shard owns slots %u-%u", table->own_slots.first, table->own_slots.last);
}

static enum err start(struct serve *s)
{
    REQUIRE(uv_signal_start(&s->sigterm, on_signal, SIGTERM) == 0);
    REQUIRE(uv_signal_start(&s->sigint, on_signal, SIGINT) == 0);
    if (s->handles_sighup) REQUIRE(uv_signal_start(&s->sighup, on_sighup, SIGHUP) == 0);
    if (s->handles_sighup) sighup_hold(false);
    REQUIRE(uv_timer_start(&s->housekeeping, on_housekeeping, 0, HOUSEKEEPING_MS) == 0);
    enum err err = start_threads(s);
    uv_update_time(&s->loop);
    s->delay_until_ms = uv_now(&s->loop) + ACCEPT_DELAY_MS;
    if (err == ERR_OK) err = listener_start(s->listener, &s->loop, has_room, on_accepted, s);
    if (err != ERR_OK) return err;
    start_discovery(s);
    scaling_start(&s->scaling, &s->loop, s->server.node_loop);
    listener_log_addresses(s->listener, &s->server.settings->listen, &s->server.settings->node);
    log_started(s->server.settings);
    log_event(LOG_INFO, "listening on {address}", log_kind("listening"),
              log_text("address", s->server.settings->listen.text));
    notify_service_manager("READY=1");
    return ERR_OK;
}

static void release(struct serve *s)
{
    struct server *server = &s->server;
    startup_end(s->startup);
    for (uint32_t i = 0; i < server->workers_count; i++) worker_free(server->workers[i]);
    mem_free(server->workers);
    logins_free(server->logins);
    resp_shared_free(server->resp);
    big_reader_lock_free(server->big_reader_lock);
    free(server->watermark.waiters);
    writer_free(server->writer);
    node_loop_free(server->node_loop);
    task_pool_free(server->pool);
    sample_release(&server->sample);
    boot_release(&s->boot);
    listener_free(s->listener);
}

/* Runs the server, once the port is bound and the node is recovered. */
static void run(struct serve *s)
{
    if (loop_init(s) != ERR_OK) {
        log_event(LOG_ERROR, "cannot start: {detail}", log_kind("fatal"), log_text("detail", err_text(ERR_NOMEM)));
        return;
    }
    if (make_threads(s) != ERR_OK) {
        log_event(LOG_ERROR, "cannot start: {detail}", log_kind("fatal"), log_text("detail", err_text(ERR_NOMEM)));
        handles_close(s);
    } else if (start(s) != ERR_OK) {
        serve_die("cannot start: out of threads or file descriptors");
    } else {
        s->status = 0;
    }
    (void)uv_run(&s->loop, UV_RUN_DEFAULT);
    REQUIRE(uv_loop_close(&s->loop) == 0);
}

int serve_run(const struct settings *settings, const struct guards *guards, const struct replica_source *replicas)
{
    struct serve s = { .server = { .settings = settings,
                                   .access = server_access(guards->users),
                                   .tls = guards->tls,
                                   .secrets = guards->secrets },
                       .guards = guards,
                       .scaling = { .source = replicas, .stop = finish_after_sigterm, .context = &s },
                       .status = 1 };
    s.server.started_ms = clock_ms();
    s.server.started_at_s = clock_wall_us() / 1000000;
    settings_warn_overridden(settings);
    warn_unknown_variables();
    process_setup();
    limit_clients(&s.server, raise_descriptors());
    s.handles_sighup = should_handle_sighup(guards);
    if (s.handles_sighup) sighup_hold(true);
    char error[BOOT_ERROR_BYTES];
    /* Bind first: a process that loses the port must not touch the data of the one that has it. */
    enum err err = listener_open(&settings->listen, &s.listener, error);
    if (err == ERR_OK) {
        s.startup = startup_begin(s.listener, s.server.tls, s.server.traffic.clients_max);
        err = boot_open(settings, &s.server.node_stats, &s.boot, error);
    }
    if (err != ERR_OK) {
        log_event(LOG_ERROR, "{detail}", log_kind("fatal"), log_text("detail", error));
    } else {
        memory_limit_settle(settings, &s.boot);
        run(&s);
    }
    release(&s);
    log_report_suppressed();
    if (err == ERR_OK && s.status == 0) log_event(LOG_INFO, "stopped", log_kind("stopped"));
    return s.status;
}
