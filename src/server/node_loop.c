/* SPDX-License-Identifier: Apache-2.0 */
#include "server/node_loop.h"

#include "base/alloc.h"
#include "config/settings.h"
#include "net/links.h"
#include "net/names.h"
#include "node/admission.h"
#include "os/clock.h"
#include "os/log.h"
#include "os/loop_task.h"
#include "server/known_hosts.h"
#include "server/notices.h"
#include "server/shard_watch.h"
#include "server/task_ranks.h"
#include "server/views.h"
#include "server/wait_ledger.h"

#include <stdlib.h>
#include <sys/queue.h>
#include <unistd.h>

#define VIEW_PERIOD_MS 250
#define USAGE_PERIOD_MS 2000
#define WORKER_RUNS_MAX 4 /* in one node_loop_commit; another thread takes over if work keeps arriving */
/* Peer connections accepted per loop iteration. Each may evict an earlier one (links.c), which should get a read first,
 * and a flood of connections must not starve heartbeats and commits. */
#define PEERS_PER_ITERATION_MAX 32
#define PEERS_WAITING_MAX 1024 /* each has an open file */

/* An inbox message that cannot be coalesced: a seed, a peer connection, an admin request or a wait for peers. */
struct post {
    STAILQ_ENTRY(post) entry;
    int fd;             /* -1: no peer */
    struct tls *tls;    /* of a peer; NULL: none */
    struct event event; /* unless it is a peer; its text is in `address` */
    char address[ADDRESS_BYTES_MAX];
    size_t first_bytes;
    uint8_t first[];
};

/* Input from other threads. Guarded by `lock`, except for the atomics. */
struct inbox {
    uv_mutex_t lock;
    STAILQ_HEAD(, post) posts;
    atomic_uint peers_waiting; /* here, and among node_loop.posts */
    uint32_t shutdown;         /* each enum shutdown_step that has been requested */
    bool has_pods;             /* the next field is yet to be reported */
    uint64_t pods;
    atomic_bool dirty, has_progress;
};

struct node_loop {
    struct node_loop_options options;
    struct node *node;
    struct writer *writer;
    struct inbox inbox;
    struct loop_task task;
    uv_timer_t wake, view_timer;
    bool has_quit;
    /* On the loop only. */
    struct links *links;
    struct shard_watch *shard_watch; /* NULL without a shard table */
    struct names names;
    STAILQ_HEAD(, post) posts; /* taken from the inbox, not yet handled */
    bool is_stop_asked;
    uint64_t measure_at_ms;
    struct views views;
    struct actions actions; /* empty between steps */
    uint64_t wake_armed_ms;
    bool is_sending; /* finish_steps is in progress, and covers the events that sending reports */
    bool is_refusing;
    uint64_t view_version;
    struct wait_ledger *wait_ledger;
    struct admission admission;
    uint64_t stepped_us; /* of the latest step; 0: the ledger has seen its result */
    bool had_waits;
};

static _Noreturn void node_loop_die(const char *what, enum err err)
{
    log_begin_fatal();
    log_event(LOG_ERROR, "fatal error, exiting: {operation}: {detail}", log_kind("fatal"), log_text("operation", what),
              log_text("detail", err_text(err)));
    _exit(1); /* all acknowledged writes are in the journal */
}

/* Actions and events */

static void on_links_stopped(void *context)
{
    struct node_loop *nl = context;
    nl->options.stopped(nl->options.context);
}

static void complete_request(const struct action *a)
{
    const uint64_t ticket = a->kind == ACTION_ADMIN_REPLY ? a->as.admin_reply.ticket : a->as.acked.ticket;
    struct node_request *request = (struct node_request *)(uintptr_t)ticket;
    request->done(request, a);
}

static enum err carry_out(struct node_loop *nl, struct action *a)
{
    switch (a->kind) {
    case ACTION_APPEND:
    case ACTION_ROTATE:
    case ACTION_SNAPSHOT:
        flush_submit(writer_queue(nl->writer), a);
        writer_wake(nl->writer);
        return ERR_OK;
    case ACTION_CONNECT:
        return links_connect(nl->links, a->as.link.link, a->as.link.address);
    case ACTION_SEND: {
        struct shared *bytes = a->as.link.bytes;
        a->as.link.bytes = NULL;
        return links_send(nl->links, a->as.link.link, bytes);
    }
    case ACTION_CLOSE:
        links_close(nl->links, a->as.link.link);
        return ERR_OK;
    case ACTION_PAUSE:
    case ACTION_RESUME:
        links_set_paused(nl->links, a->as.link.link, a->kind == ACTION_PAUSE);
        return ERR_OK;
    case ACTION_NOTICE:
        notice_log(&a->as.notice);
        return ERR_OK;
    case ACTION_ADMIN_REPLY:
    case ACTION_ACKED:
        complete_request(a);
        return ERR_OK;
    case ACTION_STOPPED:
        links_flush(nl->links);
        links_stop(nl->links, on_links_stopped);
        return ERR_OK;
    }
    return ERR_OK;
}

static void carry_out_all(struct node_loop *nl)
{
    for (uint32_t i = 0; i < nl->actions.count; i++) {
        struct action *a = &nl->actions.items[i];
        enum err err = carry_out(nl, a);
        if (err != ERR_OK) node_loop_die("cannot execute an action", err);
        action_release(a);
    }
    nl->actions.count = 0;
    /* The node accepts writes again when disk space returns, so the refusal is renewed while the process drains. */
    struct keyspace *keyspace = node_keyspace(nl->node);
    if (nl->is_refusing && keyspace_writes_refused(keyspace) != ERR_CLOSED)
        keyspace_refuse_writes(keyspace, ERR_CLOSED);
}

static void step(struct node_loop *nl, struct event *event)
{
    event->now_us = clock_us();
    task_hand_off_if_late(event->now_us);
    event->now_ms = event->now_us / 1000;
    event->wall_ms = clock_wall_us() / 1000;
    enum err err = node_step(nl->node, event, &nl->actions);
    if (err != ERR_OK) node_loop_die("cannot process an event", err);
    nl->stepped_us = event->now_us;
    carry_out_all(nl);
}

static void observe_waits(struct node_loop *nl)
{
    if (nl->stepped_us == 0) return;
    struct bottleneck bottlenecks[WAIT_TARGETS];
    const uint32_t pending = node_bottlenecks(nl->node, &nl->admission, bottlenecks);
    if (pending != 0 || nl->had_waits) wait_ledger_observe(nl->wait_ledger, pending, bottlenecks, nl->stepped_us);
    nl->had_waits = pending != 0;
    nl->stepped_us = 0;
}

/* Views */

static void report_usage(struct node_loop *nl)
{
    if (clock_ms() < nl->measure_at_ms) return;
    nl->measure_at_ms = clock_ms() + USAGE_PERIOD_MS;
    struct member_usage usage;
    nl->options.measure(nl->options.context, &usage);
    node_report_usage(nl->node, &usage);
}

static enum err report_waits(struct node_loop *nl, const struct view *unshared)
{
    observe_waits(nl);
    const uint64_t now_us = clock_us();
    struct wait_readings readings = { .disk = writer_io_times(nl->writer, now_us) };
    nl->options.read_waits(nl->options.context, now_us, readings.clients);
    return wait_ledger_report(nl->wait_ledger, &readings, now_us, (struct view *)unshared);
}

static void publish_view(struct node_loop *nl)
{
    report_usage(nl);
    const struct view *latest = NULL;
    uint64_t version = node_view_version(nl->node), ticket = views_pending_ticket(&nl->views);
    if (node_view(nl->node, clock_ms(), &latest) != ERR_OK || report_waits(nl, latest) != ERR_OK) {
        view_drop(latest);
        log_line(LOG_WARN, "cannot update the cluster status: out of memory");
        return;
    }
    if (nl->shard_watch) shard_watch_observe(nl->shard_watch, latest);
    views_replace(&nl->views, latest, ticket);
    nl->options.published(nl->options.context, latest);
    nl->view_version = version;
}

static void finish_steps(struct node_loop *nl);

/* Ages, lags and vectors change without a new version. */
static void on_view_timer(uv_timer_t *timer)
{
    publish_view(timer->data);
    finish_steps(timer->data);
}

const struct view *node_loop_view(struct node_loop *nl)
{
    return views_hold(&nl->views);
}

void node_loop_refresh_view(struct node_loop *nl)
{
    views_refresh(&nl->views, &nl->task);
}

/* Pending work: journal progress and dirty counters */

static void step_pending(struct node_loop *nl)
{
    struct event events[FLUSH_EVENTS_MAX];
    const bool is_dirty = atomic_exchange(&nl->inbox.dirty, false);
    const bool has_progress = atomic_exchange(&nl->inbox.has_progress, false);
    const uint32_t count = has_progress ? flush_events(writer_queue(nl->writer), events) : 0;
    for (uint32_t i = 0; i < count; i++) step(nl, &events[i]);
    if (is_dirty) step(nl, &(struct event){ .kind = EVENT_DIRTY });
}

/* Timers and events */

static void on_wake(uv_timer_t *timer);

static void arm_wake(struct node_loop *nl)
{
    uint64_t wake_ms = node_wake_at_ms(nl->node), now_ms = clock_ms();
    const bool is_due = wake_ms <= now_ms && nl->wake_armed_ms <= now_ms; /* a busy loop must not keep postponing it */
    if ((is_due || wake_ms == nl->wake_armed_ms) && uv_is_active((uv_handle_t *)&nl->wake)) return;
    nl->wake_armed_ms = wake_ms;
    uv_update_time(&nl->task.loop);
    REQUIRE(uv_timer_start(&nl->wake, on_wake, wake_ms > now_ms ? wake_ms - now_ms : 1, 0) == 0);
}

/* Call after each batch of steps. */
static void finish_steps(struct node_loop *nl)
{
    nl->is_sending = true;
    links_flush_now(nl->links);
    nl->is_sending = false;
    observe_waits(nl);
    nl->options.changed(nl->options.context);
    if (node_view_version(nl->node) != nl->view_version || views_pending_ticket(&nl->views) > 0) publish_view(nl);
    arm_wake(nl);
    writer_hurry(nl->writer, node_awaits_snapshot(nl->node));
    if (flush_expedite(writer_queue(nl->writer), node_urgent_append(nl->node)) || node_journal_is_paused(nl->node))
        writer_wake(nl->writer);
    links_set_intake(nl->links, node_intake(nl->node));
}

static void on_event(void *context, struct event *event)
{
    struct node_loop *nl = context;
    step(nl, event);
    if (!nl->is_sending) finish_steps(nl);
}

static void on_wake(uv_timer_t *timer)
{
    on_event(timer->data, &(struct event){ .kind = EVENT_TICK });
}

static void on_resolved(void *context, const char *address)
{
    struct event event = { .kind = EVENT_SEED };
    event.as.seed.address = address;
    event.as.seed.from_discovery = event.as.seed.from_dns = true;
    on_event(context, &event);
}

/* The inbox */

static void accept_link(struct node_loop *nl, const struct post *post)
{
    const struct bytes first = bytes_of(post->first, post->first_bytes), rest = bytes_after(first, LINK_GREETING_BYTES);
    if (bytes_starts_with(first, LINK_GREETING)) {
        links_accept(nl->links, post->fd, post->tls, rest, post->address);
    } else if (nl->shard_watch) {
        shard_watch_accept(nl->shard_watch, post->fd, post->tls, rest, post->address);
    } else {
        log_event(LOG_WARN, "link from {peer} refused: {detail}", log_kind("link_refused"),
                  log_text("peer", post->address),
                  log_text("detail", "it takes this node for a shard, but this node has no --shards-file"));
        (void)close(post->fd);
        tls_free(post->tls);
    }
}

static void take_posts(struct node_loop *nl, bool takes_all)
{
    for (uint32_t peers = 0; !STAILQ_EMPTY(&nl->posts) && (takes_all || peers < PEERS_PER_ITERATION_MAX);) {
        struct post *post = STAILQ_FIRST(&nl->posts);
        const bool is_peer = post->fd >= 0;
        STAILQ_REMOVE_HEAD(&nl->posts, entry);
        if (is_peer)
            accept_link(nl, post);
        else
            step(nl, &post->event);
        mem_free(post);
        peers += is_peer;
        if (is_peer) atomic_fetch_sub(&nl->inbox.peers_waiting, 1);
    }
    if (!STAILQ_EMPTY(&nl->posts)) loop_task_wake(&nl->task);
}

static void handles_close(struct node_loop *nl)
{
    uv_close((uv_handle_t *)&nl->wake, NULL);
    uv_close((uv_handle_t *)&nl->view_timer, NULL);
    names_stop(&nl->names);
    shard_watch_stop(nl->shard_watch);
    loop_task_close(&nl->task);
}

static void handle_shutdown(struct node_loop *nl, bool refuse_writes, bool stop)
{
    if (refuse_writes && !nl->is_refusing) {
        nl->is_refusing = true;
        keyspace_refuse_writes(node_keyspace(nl->node), ERR_CLOSED);
    }
    if (!stop || nl->is_stop_asked) return;
    nl->is_stop_asked = true;
    shard_watch_stop(nl->shard_watch);
    struct event event = { .kind = EVENT_STOP };
    step(nl, &event);
}

/* Returns each enum shutdown_step that has been requested. */
static uint32_t take_inbox(struct node_loop *nl)
{
    struct inbox *in = &nl->inbox;
    uv_mutex_lock(&in->lock);
    STAILQ_CONCAT(&nl->posts, &in->posts);
    if (in->has_pods) node_report_pods(nl->node, in->pods);
    in->has_pods = false;
    const uint32_t requested = in->shutdown;
    uv_mutex_unlock(&in->lock);
    return requested;
}

static void on_woken(void *context)
{
    struct node_loop *nl = context;
    const uint32_t requested = take_inbox(nl);
    if (requested & SHUTDOWN_STEP_DOWN && !(requested & SHUTDOWN_STOP)) shard_watch_step_down(nl->shard_watch);
    step_pending(nl);
    take_posts(nl, false);
    handle_shutdown(nl, requested & SHUTDOWN_REFUSE_WRITES, requested & SHUTDOWN_STOP);
    finish_steps(nl);
}

/* Starting and stopping */

static enum err loop_init(struct node_loop *nl)
{
    const struct loop_task_options options = {
        .pool = nl->options.pool, .rank = RANK_NODE, .is_quick = true, .on_wake = on_woken, .context = nl
    };
    uv_loop_t *loop = &nl->task.loop;
    if (loop_task_open(&nl->task, &options) != ERR_OK) return ERR_NOMEM;
    REQUIRE(uv_timer_init(loop, &nl->wake) == 0);
    REQUIRE(uv_timer_init(loop, &nl->view_timer) == 0);
    REQUIRE(uv_timer_start(&nl->view_timer, on_view_timer, VIEW_PERIOD_MS, VIEW_PERIOD_MS) == 0);
    names_start(&nl->names, loop, nl->options.settings->peers, nl->options.settings->peers_count, on_resolved, nl);
    nl->wake.data = nl;
    nl->view_timer.data = nl;
    return ERR_OK;
}

static bool certificate_names(void *tls, const char *host)
{
    return tls_names_host(tls, host);
}

static bool names_known_host(void *context, struct tls *tls)
{
    struct node_loop *nl = context;
    const struct known_hosts known = { views_hold(&nl->views), &nl->names, nl->options.settings->shard_table };
    const bool is_named = known_hosts_match(&known, certificate_names, tls);
    view_drop(known.view);
    return is_named;
}

static struct links_options links_options_of(struct node_loop *nl)
{
    return (struct links_options){
        .loop = &nl->task.loop,
        .greeting = LINK_GREETING,
        .event = on_event,
        .context = nl,
        .random_seed = nl->options.random_seed,
        .tls = nl->options.tls,
        .secrets = nl->options.secrets,
        .names_known_host = names_known_host,
        .hosts_context = nl,
    };
}

static enum err parts_init(struct node_loop *nl)
{
    const struct links_options links = links_options_of(nl);
    enum err err = links_new(&links, &nl->links);
    if (err != ERR_OK) return err;
    const struct view *first = NULL;
    err = node_view(nl->node, clock_ms(), &first);
    if (err != ERR_OK) goto failed_links;
    views_init(&nl->views, first);
    err = wait_ledger_new(first->node, clock_us(), &nl->wait_ledger);
    if (err == ERR_OK) err = loop_init(nl);
    if (err == ERR_OK) return ERR_OK;
    wait_ledger_free(nl->wait_ledger);
    views_release(&nl->views);
failed_links:
    links_free(nl->links);
    return err;
}

enum err node_loop_new(const struct node_loop_options *options, struct node_loop **ret_loop)
{
    struct node_loop *nl = aligned_alloc(_Alignof(struct node_loop), sizeof *nl);
    if (!nl) return ERR_NOMEM;
    memset(nl, 0, sizeof *nl);
    nl->options = *options;
    nl->node = options->node;
    nl->admission = node_admission(nl->node);
    STAILQ_INIT(&nl->inbox.posts);
    STAILQ_INIT(&nl->posts);
    if (parts_init(nl) != ERR_OK) {
        free(nl);
        return ERR_NOMEM;
    }
    REQUIRE(uv_mutex_init(&nl->inbox.lock) == 0);
    *ret_loop = nl;
    return ERR_OK;
}

static void on_force_unready(void *context, bool is_forced)
{
    struct node_loop *nl = context;
    node_force_unready(nl->node, is_forced);
    on_event(nl, &(struct event){ .kind = EVENT_TICK });
}

static enum err watch_shard_table(struct node_loop *nl)
{
    if (!nl->options.settings->shard_table) return ERR_OK;
    const struct shard_watch_options options = {
        .links = links_options_of(nl),
        .table = nl->options.settings->shard_table,
        .cluster = nl->options.settings->cluster,
        .view = views_hold(&nl->views),
        .force_unready = on_force_unready,
        .context = nl,
    };
    const enum err err = shard_watch_new(&options, &nl->shard_watch);
    view_drop(options.view);
    node_force_unready(nl->node, atomic_load(&options.table->unready) != NULL);
    return err;
}

enum err node_loop_start(struct node_loop *nl, struct writer *writer)
{
    nl->writer = writer;
    enum err err = watch_shard_table(nl);
    if (err == ERR_OK) err = node_start(nl->node, clock_ms(), clock_wall_us() / 1000, &nl->actions);
    if (err != ERR_OK) return err;
    atomic_store(&nl->inbox.has_progress, true); /* the disk may be full from the start */
    carry_out_all(nl);
    step_pending(nl);
    finish_steps(nl);
    loop_task_start(&nl->task);
    return ERR_OK;
}

void node_loop_quit(struct node_loop *nl)
{
    loop_task_stop(&nl->task);
    (void)take_inbox(nl);
    take_posts(nl, true);
    handles_close(nl);
    nl->has_quit = true;
}

static void posts_free(struct post *post)
{
    while (post) {
        struct post *next = STAILQ_NEXT(post, entry);
        if (post->fd >= 0) (void)close(post->fd);
        tls_free(post->tls);
        mem_free(post);
        post = next;
    }
}

void node_loop_free(struct node_loop *nl)
{
    if (!nl) return;
    if (!nl->has_quit) handles_close(nl);
    links_free(nl->links);
    shard_watch_free(nl->shard_watch);
    actions_release(&nl->actions);
    posts_free(STAILQ_FIRST(&nl->inbox.posts));
    views_release(&nl->views);
    wait_ledger_free(nl->wait_ledger);
    uv_mutex_destroy(&nl->inbox.lock);
    free(nl);
}

/* From other threads */

void node_loop_note_dirty(struct node_loop *nl)
{
    atomic_store(&nl->inbox.dirty, true);
    loop_task_wake(&nl->task);
}

/* The node has to learn of each write before it can begin the next append. */
void node_loop_commit(struct node_loop *nl)
{
    atomic_store(&nl->inbox.dirty, true);
    for (uint32_t runs = 0; runs < WORKER_RUNS_MAX; runs++) {
        if (!loop_task_run_here(&nl->task) || !writer_try_write(nl->writer)) return;
    }
}

void node_loop_note_progress(void *node_loop)
{
    struct node_loop *nl = node_loop;
    atomic_store(&nl->inbox.has_progress, true);
    loop_task_wake(&nl->task);
}

static void inbox_post(struct node_loop *nl, struct post *post)
{
    uv_mutex_lock(&nl->inbox.lock);
    STAILQ_INSERT_TAIL(&nl->inbox.posts, post, entry);
    uv_mutex_unlock(&nl->inbox.lock);
    loop_task_wake(&nl->task);
}

static struct post *post_new(const char *address, struct bytes first)
{
    struct post *post = mem_alloc_zero(1, sizeof *post + first.len);
    size_t len = strlen(address);
    if (!post || len >= sizeof post->address) {
        mem_free(post);
        return NULL;
    }
    memcpy(post->address, address, len);
    post->fd = -1;
    post->first_bytes = first.len;
    if (first.len > 0) memcpy(post->first, first.ptr, first.len);
    return post;
}

void node_loop_take_peer(void *node_loop, int fd, struct tls *tls, struct bytes first, const char *address)
{
    struct node_loop *nl = node_loop;
    const bool has_room = atomic_fetch_add(&nl->inbox.peers_waiting, 1) < PEERS_WAITING_MAX;
    struct post *post = has_room ? post_new(address, first) : NULL;
    if (!post) {
        log_event(LOG_WARN, "link from {peer} refused: {detail}", log_kind("link_refused"), log_text("peer", address),
                  log_text("detail", has_room ? err_text(ERR_NOMEM) : "too many pending connections"));
        atomic_fetch_sub(&nl->inbox.peers_waiting, 1);
        (void)close(fd);
        tls_free(tls);
        return;
    }
    post->fd = fd;
    post->tls = tls;
    inbox_post(nl, post);
}

enum err node_loop_seed(struct node_loop *nl, const char *address, bool from_discovery)
{
    struct post *post = post_new(address, bytes_of(NULL, 0));
    if (!post) return ERR_NOMEM;
    post->event =
        (struct event){ .kind = EVENT_SEED, .as.seed = { .address = post->address, .from_discovery = from_discovery } };
    inbox_post(nl, post);
    return ERR_OK;
}

void node_loop_report_pods(struct node_loop *nl, uint64_t count)
{
    uv_mutex_lock(&nl->inbox.lock);
    nl->inbox.has_pods = true;
    nl->inbox.pods = count;
    uv_mutex_unlock(&nl->inbox.lock);
    node_loop_note_dirty(nl);
}

enum err node_loop_admin_request(struct node_loop *nl, enum admin_request_kind kind, struct bytes name,
                                 struct node_request *request)
{
    /* A name that is too long or contains a NUL cannot be a member's. */
    const bool is_name = name.len > 0 && name.len < ADDRESS_BYTES_MAX && !memchr(name.ptr, '\0', name.len);
    struct post *post =
        post_new("", is_name || kind == ADMIN_QUERY || kind == ADMIN_QUERY_ONE ? name : bytes_of(NULL, 0));
    if (!post) return ERR_NOMEM;
    const struct bytes copy = bytes_of(post->first, post->first_bytes);
    post->event = (struct event){ .kind = EVENT_ADMIN_REQUEST, .as.admin = { kind, (uintptr_t)request, copy } };
    inbox_post(nl, post);
    return ERR_OK;
}

/* The inbox is ordered, so a late cancellation arrives before any new request that reuses the address. */
enum err node_loop_ack(struct node_loop *nl, const struct ack_wanted *wanted, struct node_request *request)
{
    struct post *post = post_new("", bytes_of(NULL, 0));
    if (!post) return ERR_NOMEM;
    post->event = (struct event){ .kind = wanted ? EVENT_ACK : EVENT_ACK_CANCEL, .as.ack.ticket = (uintptr_t)request };
    if (wanted) post->event.as.ack.wanted = *wanted;
    inbox_post(nl, post);
    return ERR_OK;
}

void node_loop_shut_down(struct node_loop *nl, enum shutdown_step requested)
{
    REQUIRE(requested != SHUTDOWN_STEP_DOWN || nl->options.settings->shard_table);
    uv_mutex_lock(&nl->inbox.lock);
    nl->inbox.shutdown |= requested;
    uv_mutex_unlock(&nl->inbox.lock);
    loop_task_wake(&nl->task);
}
