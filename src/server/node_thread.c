/* SPDX-License-Identifier: Apache-2.0 */
#include "server/node_thread.h"

#include "base/alloc.h"
#include "config/settings.h"
#include "net/links.h"
#include "net/names.h"
#include "node/admission.h"
#include "os/clock.h"
#include "os/log.h"
#include "os/loop.h"
#include "server/known_hosts.h"
#include "server/notices.h"
#include "server/shard_watch.h"
#include "server/views.h"
#include "server/wait_ledger.h"

#include <stdlib.h>
#include <sys/queue.h>
#include <unistd.h>

#define VIEW_PERIOD_MS 250
#define USAGE_PERIOD_MS 2000
#define INLINE_STEPS_MAX 4
#define INLINE_FRAMES_MAX 32u
#define INLINE_SEND_BYTES_MAX (16u << 10)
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
    atomic_uint peers_waiting; /* here, and among node_thread.posts */
    uint32_t shutdown;         /* each enum shutdown_step that has been requested */
    atomic_bool dirty, has_progress;
};

struct node_thread {
    struct node_thread_options options;
    struct node *node;
    struct writer *writer;
    struct inbox inbox;
    uv_loop_t loop;
    uv_async_t async;
    uv_timer_t wake, view_timer;
    uv_thread_t thread;
    bool is_started;
    /* The node thread only. */
    struct links *links;
    struct shard_watch *shard_watch; /* NULL without a shard table */
    struct names names;
    STAILQ_HEAD(, post) posts; /* taken from the inbox, not yet handled */
    bool is_stop_asked;
    uint64_t measure_at_ms;
    struct views views;
    atomic_bool is_lock_wanted; /* by the node thread */
    /* Under the node lock. */
    uv_mutex_t lock;
    bool is_inline;         /* a worker or the writer thread holds it */
    struct actions actions; /* not carried out yet */
    bool has_submitted;     /* a journal action, in this inline step */
    uint64_t wake_armed_ms, urgent_append;
    bool is_refusing;
    enum intake intake;
    uint64_t view_version;
    struct wait_ledger *wait_ledger;
    struct admission admission;
    uint64_t stepped_us; /* of the latest step; 0: the ledger has seen its result */
    bool had_waits;
};

static _Noreturn void node_thread_die(const char *what, enum err err)
{
    log_begin_fatal();
    log_event(LOG_ERROR, "fatal error, exiting: {operation}: {detail}", log_kind("fatal"), log_text("operation", what),
              log_text("detail", err_text(err)));
    _exit(1); /* all acknowledged writes are in the journal */
}

/* Actions and events */

static void on_links_stopped(void *context)
{
    struct node_thread *nt = context;
    nt->options.stopped(nt->options.context);
}

static void complete_request(const struct action *a)
{
    const uint64_t ticket = a->kind == ACTION_ADMIN_REPLY ? a->as.admin_reply.ticket : a->as.acked.ticket;
    struct node_request *request = (struct node_request *)(uintptr_t)ticket;
    request->done(request, a);
}

static enum err carry_out(struct node_thread *nt, struct action *a)
{
    switch (a->kind) {
    case ACTION_APPEND:
    case ACTION_ROTATE:
    case ACTION_SNAPSHOT:
        flush_submit(writer_queue(nt->writer), a);
        nt->has_submitted = true;
        if (!nt->is_inline) writer_wake(nt->writer); /* (3) */
        return ERR_OK;
    case ACTION_CONNECT:
        return links_connect(nt->links, a->as.link.link, a->as.link.address);
    case ACTION_SEND: {
        struct shared *bytes = a->as.link.bytes;
        a->as.link.bytes = NULL;
        return links_send(nt->links, a->as.link.link, bytes);
    }
    case ACTION_CLOSE:
        links_close(nt->links, a->as.link.link);
        return ERR_OK;
    case ACTION_PAUSE:
    case ACTION_RESUME:
        links_set_paused(nt->links, a->as.link.link, a->kind == ACTION_PAUSE);
        return ERR_OK;
    case ACTION_NOTICE:
        notice_log(&a->as.notice);
        return ERR_OK;
    case ACTION_ADMIN_REPLY:
    case ACTION_ACKED:
        complete_request(a);
        return ERR_OK;
    case ACTION_STOPPED:
        links_flush(nt->links);
        links_stop(nt->links, on_links_stopped);
        return ERR_OK;
    }
    return ERR_OK;
}

static bool is_for_journal(const struct action *a)
{
    return a->kind == ACTION_APPEND || a->kind == ACTION_ROTATE || a->kind == ACTION_SNAPSHOT;
}

/* An inline step runs only the journal actions here, and leaves the rest to send_inline or the node thread. */
static void carry_out_all(struct node_thread *nt)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < nt->actions.count; i++) {
        struct action *a = &nt->actions.items[i];
        if (nt->is_inline && !is_for_journal(a)) {
            nt->actions.items[left++] = *a;
            continue;
        }
        enum err err = carry_out(nt, a);
        if (err != ERR_OK) node_thread_die("cannot execute an action", err);
        action_release(a);
    }
    nt->actions.count = left;
    /* The node accepts writes again when disk space returns, so the refusal is renewed while the process drains. */
    struct keyspace *keyspace = node_keyspace(nt->node);
    if (nt->is_refusing && keyspace_writes_refused(keyspace) != ERR_CLOSED)
        keyspace_refuse_writes(keyspace, ERR_CLOSED);
}

static void step(struct node_thread *nt, struct event *event)
{
    event->now_us = clock_us();
    event->now_ms = event->now_us / 1000;
    event->wall_ms = clock_wall_us() / 1000;
    enum err err = node_step(nt->node, event, &nt->actions);
    if (err != ERR_OK) node_thread_die("cannot process an event", err);
    nt->stepped_us = event->now_us;
    carry_out_all(nt);
}

/* Call before releasing the node lock. */
static void observe_waits(struct node_thread *nt)
{
    if (nt->stepped_us == 0) return;
    struct bottleneck bottlenecks[WAIT_TARGETS];
    const uint32_t pending = node_bottlenecks(nt->node, &nt->admission, bottlenecks);
    if (pending != 0 || nt->had_waits) wait_ledger_observe(nt->wait_ledger, pending, bottlenecks, nt->stepped_us);
    nt->had_waits = pending != 0;
    nt->stepped_us = 0;
}

/* Views */

static void report_usage(struct node_thread *nt)
{
    if (clock_ms() < nt->measure_at_ms) return;
    nt->measure_at_ms = clock_ms() + USAGE_PERIOD_MS;
    struct member_usage usage;
    nt->options.measure(nt->options.context, &usage);
    node_report_usage(nt->node, &usage);
}

static enum err report_waits(struct node_thread *nt, const struct view *unshared)
{
    observe_waits(nt);
    const uint64_t now_us = clock_us();
    struct wait_readings readings = { .disk = writer_io_times(nt->writer, now_us) };
    nt->options.read_waits(nt->options.context, now_us, readings.clients);
    return wait_ledger_report(nt->wait_ledger, &readings, now_us, (struct view *)unshared);
}

static void publish_view(struct node_thread *nt)
{
    report_usage(nt);
    const struct view *latest = NULL;
    uint64_t version = node_view_version(nt->node), ticket = views_pending_ticket(&nt->views);
    if (node_view(nt->node, clock_ms(), &latest) != ERR_OK || report_waits(nt, latest) != ERR_OK) {
        view_drop(latest);
        log_line(LOG_WARN, "cannot update the cluster status: out of memory");
        return;
    }
    if (nt->shard_watch) shard_watch_observe(nt->shard_watch, latest);
    views_replace(&nt->views, latest, ticket);
    nt->options.published(nt->options.context, latest);
    nt->view_version = version;
}

static void node_lock(struct node_thread *nt);
static void node_unlock(struct node_thread *nt);

/* Ages, lags and vectors change without a new version. */
static void on_view_timer(uv_timer_t *timer)
{
    node_lock(timer->data);
    publish_view(timer->data);
    node_unlock(timer->data);
}

const struct view *node_thread_view(struct node_thread *nt)
{
    return views_hold(&nt->views);
}

void node_thread_refresh_view(struct node_thread *nt)
{
    views_refresh(&nt->views, &nt->async);
}

/* Pending work: journal progress and dirty counters */

static void step_pending(struct node_thread *nt)
{
    struct event events[FLUSH_EVENTS_MAX];
    const bool is_dirty = atomic_exchange(&nt->inbox.dirty, false);
    const bool has_progress = atomic_exchange(&nt->inbox.has_progress, false);
    const uint32_t count = has_progress ? flush_events(writer_queue(nt->writer), events) : 0;
    for (uint32_t i = 0; i < count; i++) step(nt, &events[i]);
    if (is_dirty) step(nt, &(struct event){ .kind = EVENT_DIRTY });
}

/* After releasing the node lock, and after setting a flag: (2). */
static bool has_pending(struct node_thread *nt)
{
    atomic_thread_fence(memory_order_seq_cst);
    const struct inbox *in = &nt->inbox;
    return atomic_load(&in->dirty) || atomic_load(&in->has_progress);
}

/* Under the node lock. True: the sync thread has to be woken. */
static bool expedite(struct node_thread *nt)
{
    nt->urgent_append = node_urgent_append(nt->node);
    return flush_expedite(writer_queue(nt->writer), nt->urgent_append);
}

static bool has_only_short_frames(const struct actions *actions)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < actions->count; i++) {
        if (actions->items[i].kind != ACTION_SEND) return false;
        bytes += actions->items[i].as.link.bytes->len;
    }
    return actions->count <= INLINE_FRAMES_MAX && bytes <= INLINE_SEND_BYTES_MAX;
}

/* Writes the link's frames, and removes what was written from the actions. Returns the number of bytes. */
static size_t send_frames(struct node_thread *nt, link_id link)
{
    struct action *const first = nt->actions.items, *const end = first + nt->actions.count;
    struct iovec parts[INLINE_FRAMES_MAX];
    uint32_t count = 0;
    for (const struct action *a = first; a < end; a++) {
        if (a->as.link.link == link) parts[count++] = (struct iovec){ a->as.link.bytes->ptr, a->as.link.bytes->len };
    }
    const size_t sent = links_try_send(nt->links, link, parts, count);
    size_t left = sent;
    nt->actions.count = 0;
    for (struct action *a = first; a < end; a++) {
        struct shared *frame = a->as.link.bytes;
        const size_t taken = a->as.link.link == link ? lesser(left, frame->len) : 0;
        left -= taken;
        if (taken > 0 && taken < frame->len) {
            a->as.link.bytes = shared_copy(bytes_of(frame->ptr + taken, frame->len - taken));
            if (!a->as.link.bytes) node_thread_die("cannot execute an action", ERR_NOMEM);
        }
        if (taken < frame->len) first[nt->actions.count++] = *a;
        if (taken > 0) shared_drop(frame);
    }
    return sent;
}

/* (1). It stops at the first link that takes nothing. */
static void send_inline(struct node_thread *nt)
{
    struct event events[INLINE_FRAMES_MAX];
    uint32_t count = 0;
    if (!has_only_short_frames(&nt->actions)) return;
    while (nt->actions.count > 0 && count < INLINE_FRAMES_MAX) {
        const link_id link = nt->actions.items[0].as.link.link;
        const size_t sent = send_frames(nt, link);
        if (sent == 0) break;
        events[count++] = (struct event){ .kind = EVENT_LINK_SENT, .as.link = { .link = link, .sent = sent } };
    }
    for (uint32_t i = 0; i < count; i++) step(nt, &events[i]);
}

/* Steps the node on the calling thread. The node thread has priority, and takes over if work keeps arriving. */
static void step_inline(struct node_thread *nt, enum flush_role role)
{
    for (uint32_t i = 0; has_pending(nt); i++) {
        if (i == INLINE_STEPS_MAX) {
            loop_wake(&nt->async);
            return;
        }
        if (atomic_load(&nt->is_lock_wanted) || uv_mutex_trylock(&nt->lock) != 0) return;
        nt->is_inline = true;
        nt->has_submitted = false;
        step_pending(nt);
        send_inline(nt);
        observe_waits(nt);
        nt->is_inline = false;
        const bool has_submitted = nt->has_submitted;
        const bool is_thread_wanted = nt->actions.count > 0 || node_wake_at_ms(nt->node) < nt->wake_armed_ms ||
                                      node_view_version(nt->node) != nt->view_version ||
                                      node_intake(nt->node) != nt->intake;
        const bool is_urgent = node_urgent_append(nt->node) != nt->urgent_append && expedite(nt);
        uv_mutex_unlock(&nt->lock);
        if (is_urgent || node_journal_is_paused(nt->node)) writer_wake(nt->writer);
        if (is_thread_wanted) loop_wake(&nt->async);
        if (has_submitted) writer_try_flush(nt->writer, i == 0 ? role : FLUSH_WORKER);
        nt->options.changed(nt->options.context);
    }
}

/* On the node thread */

static void on_wake(uv_timer_t *timer);

static void arm_wake(struct node_thread *nt)
{
    uint64_t wake_ms = node_wake_at_ms(nt->node), now_ms = clock_ms();
    const bool is_due = wake_ms <= now_ms && nt->wake_armed_ms <= now_ms; /* a busy loop must not keep postponing it */
    if ((is_due || wake_ms == nt->wake_armed_ms) && uv_is_active((uv_handle_t *)&nt->wake)) return;
    nt->wake_armed_ms = wake_ms;
    uv_update_time(&nt->loop);
    REQUIRE(uv_timer_start(&nt->wake, on_wake, wake_ms > now_ms ? wake_ms - now_ms : 1, 0) == 0);
}

/* Recursive, because accepting a peer reports an event at once. */
static void node_lock(struct node_thread *nt)
{
    atomic_store(&nt->is_lock_wanted, true); /* a mutex is not fair, and heartbeats must not wait */
    uv_mutex_lock(&nt->lock);
    atomic_store(&nt->is_lock_wanted, false);
    carry_out_all(nt); /* actions left by inline steps */
}

static void node_unlock(struct node_thread *nt)
{
    observe_waits(nt);
    nt->options.changed(nt->options.context);
    if (node_view_version(nt->node) != nt->view_version || views_pending_ticket(&nt->views) > 0) publish_view(nt);
    arm_wake(nt);
    writer_hurry(nt->writer, node_awaits_snapshot(nt->node));
    if (expedite(nt) || node_journal_is_paused(nt->node)) writer_wake(nt->writer);
    const enum intake intake = nt->intake = node_intake(nt->node);
    uv_mutex_unlock(&nt->lock);
    links_flush(nt->links);
    links_set_intake(nt->links, intake);
    if (has_pending(nt)) loop_wake(&nt->async); /* via the loop, so that links and timers are not starved */
}

static void on_wake(uv_timer_t *timer)
{
    struct node_thread *nt = timer->data;
    struct event event = { .kind = EVENT_TICK };
    node_lock(nt);
    step(nt, &event);
    node_unlock(nt);
}

static void on_event(void *context, struct event *event)
{
    struct node_thread *nt = context;
    node_lock(nt);
    step(nt, event);
    node_unlock(nt);
}

static void on_resolved(void *context, const char *address)
{
    struct event event = { .kind = EVENT_SEED };
    event.as.seed.address = address;
    event.as.seed.from_discovery = event.as.seed.from_dns = true;
    on_event(context, &event);
}

/* The inbox */

static void accept_link(struct node_thread *nt, const struct post *post)
{
    const struct bytes first = bytes_of(post->first, post->first_bytes), rest = bytes_after(first, LINK_GREETING_BYTES);
    if (bytes_starts_with(first, LINK_GREETING)) {
        links_accept(nt->links, post->fd, post->tls, rest, post->address);
    } else if (nt->shard_watch) {
        shard_watch_accept(nt->shard_watch, post->fd, post->tls, rest, post->address);
    } else {
        log_event(LOG_WARN, "link from {peer} refused: {detail}", log_kind("link_refused"),
                  log_text("peer", post->address),
                  log_text("detail", "it takes this node for a shard, but this node has no --shards-file"));
        (void)close(post->fd);
        tls_free(post->tls);
    }
}

static void take_posts(struct node_thread *nt, bool takes_all)
{
    for (uint32_t peers = 0; !STAILQ_EMPTY(&nt->posts) && (takes_all || peers < PEERS_PER_ITERATION_MAX);) {
        struct post *post = STAILQ_FIRST(&nt->posts);
        const bool is_peer = post->fd >= 0;
        STAILQ_REMOVE_HEAD(&nt->posts, entry);
        if (is_peer)
            accept_link(nt, post);
        else
            step(nt, &post->event);
        mem_free(post);
        peers += is_peer;
        if (is_peer) atomic_fetch_sub(&nt->inbox.peers_waiting, 1);
    }
    if (!STAILQ_EMPTY(&nt->posts)) loop_wake(&nt->async);
}

static void handles_close(struct node_thread *nt)
{
    uv_close((uv_handle_t *)&nt->async, NULL);
    uv_close((uv_handle_t *)&nt->wake, NULL);
    uv_close((uv_handle_t *)&nt->view_timer, NULL);
    names_stop(&nt->names);
    shard_watch_stop(nt->shard_watch);
}

static void handle_shutdown(struct node_thread *nt, bool refuse_writes, bool stop)
{
    if (refuse_writes && !nt->is_refusing) {
        nt->is_refusing = true;
        keyspace_refuse_writes(node_keyspace(nt->node), ERR_CLOSED);
    }
    if (!stop || nt->is_stop_asked) return;
    nt->is_stop_asked = true;
    shard_watch_stop(nt->shard_watch);
    struct event event = { .kind = EVENT_STOP };
    step(nt, &event);
}

static void on_async(uv_async_t *async)
{
    struct node_thread *nt = async->data;
    struct inbox *in = &nt->inbox;
    uv_mutex_lock(&in->lock);
    STAILQ_CONCAT(&nt->posts, &in->posts);
    const uint32_t requested = in->shutdown;
    uv_mutex_unlock(&in->lock);
    if (requested & SHUTDOWN_STEP_DOWN && !(requested & SHUTDOWN_STOP)) shard_watch_step_down(nt->shard_watch);
    node_lock(nt);
    step_pending(nt);
    take_posts(nt, requested & SHUTDOWN_QUIT);
    handle_shutdown(nt, requested & SHUTDOWN_REFUSE_WRITES, requested & SHUTDOWN_STOP);
    if (requested & SHUTDOWN_QUIT) {
        handles_close(nt);
        uv_mutex_unlock(&nt->lock);
    } else {
        node_unlock(nt);
    }
}

/* Starting and stopping */

static void run(void *context)
{
    struct node_thread *nt = context;
    (void)uv_run(&nt->loop, UV_RUN_DEFAULT);
    nt->options.ended(nt->options.context);
}

static enum err loop_init(struct node_thread *nt)
{
    if (!loop_open(&nt->loop, &nt->async, on_async, nt)) return ERR_NOMEM;
    REQUIRE(uv_timer_init(&nt->loop, &nt->wake) == 0);
    REQUIRE(uv_timer_init(&nt->loop, &nt->view_timer) == 0);
    REQUIRE(uv_timer_start(&nt->view_timer, on_view_timer, VIEW_PERIOD_MS, VIEW_PERIOD_MS) == 0);
    names_start(&nt->names, &nt->loop, nt->options.settings->peers, nt->options.settings->peers_count, on_resolved, nt);
    nt->wake.data = nt;
    nt->view_timer.data = nt;
    return ERR_OK;
}

static bool certificate_names(void *tls, const char *host)
{
    return tls_names_host(tls, host);
}

static bool names_known_host(void *context, struct tls *tls)
{
    struct node_thread *nt = context;
    const struct known_hosts known = { views_hold(&nt->views), &nt->names, nt->options.settings->shard_table };
    const bool is_named = known_hosts_match(&known, certificate_names, tls);
    view_drop(known.view);
    return is_named;
}

static struct links_options links_options_of(struct node_thread *nt)
{
    return (struct links_options){
        .loop = &nt->loop,
        .greeting = LINK_GREETING,
        .event = on_event,
        .context = nt,
        .random_seed = nt->options.random_seed,
        .tls = nt->options.tls,
        .secrets = nt->options.secrets,
        .names_known_host = names_known_host,
        .hosts_context = nt,
    };
}

static enum err parts_init(struct node_thread *nt)
{
    const struct links_options links = links_options_of(nt);
    enum err err = links_new(&links, &nt->links);
    if (err != ERR_OK) return err;
    const struct view *first = NULL;
    err = node_view(nt->node, clock_ms(), &first);
    if (err != ERR_OK) goto failed_links;
    views_init(&nt->views, first);
    err = wait_ledger_new(first->node, clock_us(), &nt->wait_ledger);
    if (err == ERR_OK) err = loop_init(nt);
    if (err == ERR_OK) return ERR_OK;
    wait_ledger_free(nt->wait_ledger);
    views_release(&nt->views);
failed_links:
    links_free(nt->links);
    return err;
}

enum err node_thread_new(const struct node_thread_options *options, struct node_thread **ret_thread)
{
    struct node_thread *nt = aligned_alloc(_Alignof(struct node_thread), sizeof *nt);
    if (!nt) return ERR_NOMEM;
    memset(nt, 0, sizeof *nt);
    nt->options = *options;
    nt->node = options->node;
    nt->admission = node_admission(nt->node);
    atomic_init(&nt->is_lock_wanted, true); /* the writer may report before node_thread_start, and must not step */
    STAILQ_INIT(&nt->inbox.posts);
    STAILQ_INIT(&nt->posts);
    if (parts_init(nt) != ERR_OK) {
        free(nt);
        return ERR_NOMEM;
    }
    REQUIRE(uv_mutex_init(&nt->inbox.lock) == 0 && uv_mutex_init_recursive(&nt->lock) == 0);
    *ret_thread = nt;
    return ERR_OK;
}

static void on_force_unready(void *context, bool is_forced)
{
    struct node_thread *nt = context;
    node_lock(nt);
    node_force_unready(nt->node, is_forced);
    step(nt, &(struct event){ .kind = EVENT_TICK });
    node_unlock(nt);
}

static enum err watch_shard_table(struct node_thread *nt)
{
    if (!nt->options.settings->shard_table) return ERR_OK;
    const struct shard_watch_options options = {
        .links = links_options_of(nt),
        .table = nt->options.settings->shard_table,
        .cluster = nt->options.settings->cluster,
        .view = views_hold(&nt->views),
        .force_unready = on_force_unready,
        .context = nt,
    };
    const enum err err = shard_watch_new(&options, &nt->shard_watch);
    view_drop(options.view);
    node_force_unready(nt->node, atomic_load(&options.table->unready) != NULL);
    return err;
}

enum err node_thread_start(struct node_thread *nt, struct writer *writer)
{
    nt->writer = writer;
    enum err err = watch_shard_table(nt);
    if (err == ERR_OK) err = node_start(nt->node, clock_ms(), clock_wall_us() / 1000, &nt->actions);
    if (err != ERR_OK) return err;
    atomic_store(&nt->inbox.has_progress, true); /* the disk may be full from the start */
    node_lock(nt);
    step_pending(nt);
    node_unlock(nt);
    if (uv_thread_create(&nt->thread, run, nt) != 0) return ERR_NOMEM;
    nt->is_started = true;
    return ERR_OK;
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

void node_thread_free(struct node_thread *nt)
{
    if (!nt) return;
    if (!nt->is_started) {
        handles_close(nt);
        (void)uv_run(&nt->loop, UV_RUN_DEFAULT);
    }
    REQUIRE(uv_loop_close(&nt->loop) == 0);
    links_free(nt->links);
    shard_watch_free(nt->shard_watch);
    actions_release(&nt->actions);
    posts_free(STAILQ_FIRST(&nt->inbox.posts));
    views_release(&nt->views);
    wait_ledger_free(nt->wait_ledger);
    uv_mutex_destroy(&nt->lock);
    uv_mutex_destroy(&nt->inbox.lock);
    free(nt);
}

/* From other threads */

void node_thread_note_dirty(struct node_thread *nt)
{
    if (!atomic_exchange(&nt->inbox.dirty, true)) loop_wake(&nt->async);
}

void node_thread_commit(struct node_thread *nt, enum flush_role role)
{
    atomic_store(&nt->inbox.dirty, true);
    step_inline(nt, role);
}

void node_thread_note_progress(void *node_thread, enum writer_caller caller)
{
    struct node_thread *nt = node_thread;
    atomic_store(&nt->inbox.has_progress, true);
    if (caller == WRITER_CALLER_IDLE)
        step_inline(nt, FLUSH_WORKER);
    else if (caller == WRITER_CALLER_BUSY)
        loop_wake(&nt->async);
}

static void inbox_post(struct node_thread *nt, struct post *post)
{
    uv_mutex_lock(&nt->inbox.lock);
    STAILQ_INSERT_TAIL(&nt->inbox.posts, post, entry);
    uv_mutex_unlock(&nt->inbox.lock);
    loop_wake(&nt->async);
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

void node_thread_take_peer(void *node_thread, int fd, struct tls *tls, struct bytes first, const char *address)
{
    struct node_thread *nt = node_thread;
    const bool has_room = atomic_fetch_add(&nt->inbox.peers_waiting, 1) < PEERS_WAITING_MAX;
    struct post *post = has_room ? post_new(address, first) : NULL;
    if (!post) {
        log_event(LOG_WARN, "link from {peer} refused: {detail}", log_kind("link_refused"), log_text("peer", address),
                  log_text("detail", has_room ? err_text(ERR_NOMEM) : "too many pending connections"));
        atomic_fetch_sub(&nt->inbox.peers_waiting, 1);
        (void)close(fd);
        tls_free(tls);
        return;
    }
    post->fd = fd;
    post->tls = tls;
    inbox_post(nt, post);
}

enum err node_thread_seed(struct node_thread *nt, const char *address, bool from_discovery)
{
    struct post *post = post_new(address, bytes_of(NULL, 0));
    if (!post) return ERR_NOMEM;
    post->event =
        (struct event){ .kind = EVENT_SEED, .as.seed = { .address = post->address, .from_discovery = from_discovery } };
    inbox_post(nt, post);
    return ERR_OK;
}

void node_thread_report_pods(struct node_thread *nt, uint64_t count)
{
    uv_mutex_lock(&nt->lock);
    node_report_pods(nt->node, count);
    uv_mutex_unlock(&nt->lock);
    node_thread_note_dirty(nt);
}

enum err node_thread_admin_request(struct node_thread *nt, enum admin_request_kind kind, struct bytes name,
                                   struct node_request *request)
{
    /* A name that is too long or contains a NUL cannot be a member's. */
    const bool is_name = name.len > 0 && name.len < ADDRESS_BYTES_MAX && !memchr(name.ptr, '\0', name.len);
    struct post *post =
        post_new("", is_name || kind == ADMIN_QUERY || kind == ADMIN_QUERY_ONE ? name : bytes_of(NULL, 0));
    if (!post) return ERR_NOMEM;
    const struct bytes copy = bytes_of(post->first, post->first_bytes);
    post->event = (struct event){ .kind = EVENT_ADMIN_REQUEST, .as.admin = { kind, (uintptr_t)request, copy } };
    inbox_post(nt, post);
    return ERR_OK;
}

/* The inbox is ordered, so a late cancellation arrives before any new request that reuses the address. */
enum err node_thread_ack(struct node_thread *nt, const struct ack_wanted *wanted, struct node_request *request)
{
    struct post *post = post_new("", bytes_of(NULL, 0));
    if (!post) return ERR_NOMEM;
    post->event = (struct event){ .kind = wanted ? EVENT_ACK : EVENT_ACK_CANCEL, .as.ack.ticket = (uintptr_t)request };
    if (wanted) post->event.as.ack.wanted = *wanted;
    inbox_post(nt, post);
    return ERR_OK;
}

void node_thread_shut_down(struct node_thread *nt, enum shutdown_step requested)
{
    REQUIRE(requested != SHUTDOWN_STEP_DOWN || nt->options.settings->shard_table);
    uv_mutex_lock(&nt->inbox.lock);
    nt->inbox.shutdown |= requested;
    uv_mutex_unlock(&nt->inbox.lock);
    loop_wake(&nt->async);
}

void node_thread_join(struct node_thread *nt)
{
    REQUIRE(nt->is_started);
    (void)uv_thread_join(&nt->thread);
}
