/* SPDX-License-Identifier: Apache-2.0 */
#include "server/shard_watch.h"

#include "base/alloc.h"
#include "net/sniff.h"
#include "node/peers/refusal.h"
#include "os/log.h"
#include "server/shard_message.h"

#include <stdio.h>
#include <sys/queue.h>

#define POLL_MS 200
#define SILENT_MS 700       /* without a report from the source, the search for another begins */
#define DIAL_MS 400         /* between the rounds of a search */
#define UNREACHABLE_MS 2000 /* without any usable report, the primary is unknown */
#define IDLE_MS 5000        /* a link that has received nothing for so long is closed */

struct poll_link {
    LIST_ENTRY(poll_link) entry;
    link_id id;
    struct watched_line *line;       /* NULL: an incoming link, which is polled */
    char address[ADDRESS_BYTES_MAX]; /* that was dialled, or the remote one */
    bool is_up;
    uint64_t heard_ms;
    uint64_t unsent_bytes;
    struct buffer input;
};

/* What a line's nodes have said about the file. A later state replaces an earlier one. */
enum agreement { LINE_SILENT, LINE_DISAGREES, LINE_AGREES };

struct watched_line {
    enum agreement agreement;
    uint32_t index;           /* in the table */
    struct poll_link *source; /* NULL: there is none */
    enum primary_state state; /* of the source's last report */
    uint64_t reported_ms;     /* when a report was last adopted, or the watch began */
    uint64_t dial_at_ms;
    bool is_unreachable, has_warned_of_mismatch; /* since reported_ms */
    char error[ADDRESS_BYTES_MAX + LINK_ERROR_BYTES];
};

struct shard_watch {
    struct shard_watch_options options;
    struct links *links;
    uv_timer_t timer;
    LIST_HEAD(, poll_link) all;
    link_id next_id; /* odd */
    uint64_t started_ms;
    bool is_empty, is_stepping_down; /* this node */
    bool has_new_primary;            /* which the polling nodes have yet to be told */
    struct watched_line lines[];
};

static uint64_t now_ms(const struct shard_watch *w)
{
    return uv_now(w->options.links.loop);
}

/* Links */

static struct poll_link *link_add(struct shard_watch *w, link_id id)
{
    struct poll_link *k = mem_alloc_zero(1, sizeof *k);
    if (!k) return NULL;
    k->id = id;
    LIST_INSERT_HEAD(&w->all, k, entry);
    return k;
}

/* Frees k; later events of its link are ignored. reason may be NULL. */
static void link_end(struct shard_watch *w, struct poll_link *k, const char *reason)
{
    struct watched_line *line = k->line;
    if (line && reason) (void)snprintf(line->error, sizeof line->error, "%s: %s", k->address, reason);
    if (line && line->source == k) line->source = NULL;
    links_close(w->links, k->id);
    LIST_REMOVE(k, entry);
    buffer_release(&k->input);
    mem_free(k);
}

/* Skips the message while an earlier one is unsent, or without memory. The next poll makes up for it. */
static void link_send(struct shard_watch *w, struct poll_link *k, struct bytes message)
{
    struct shared *bytes = k->unsent_bytes == 0 ? shared_copy(message) : NULL;
    if (bytes && links_send(w->links, k->id, bytes) == ERR_OK) k->unsent_bytes = message.len;
    links_flush(w->links);
}

static void send_poll(struct shard_watch *w, struct poll_link *k)
{
    link_send(w, k, bytes_of_text("?"));
}

static void send_report(struct shard_watch *w, struct poll_link *k)
{
    struct buffer message = { 0 };
    const struct shard_report *report = shard_table_report(w->options.table, w->options.table->own);
    shard_message_write(&message, w->options.cluster, report);
    shard_report_drop(report);
    if (!message.failed) link_send(w, k, buffer_view(&message));
    buffer_release(&message);
}

/* Readiness: rules (4) and (5) */

static const char *why_unready(const struct shard_watch *w)
{
    if (w->is_stepping_down) return "not ready: shutting down";
    const char *why = NULL;
    for (uint32_t i = 0; w->is_empty && i < w->options.table->count; i++) {
        if (w->lines[i].agreement == LINE_DISAGREES)
            return "not ready: this node is empty, and another shard contradicts its --shards-file; see the log";
        if (w->lines[i].agreement == LINE_SILENT && now_ms(w) - w->started_ms < SILENT_MS)
            why = "not ready: checking --shards-file with the other shards";
    }
    return why;
}

static void review_readiness(struct shard_watch *w)
{
    const char *why = why_unready(w), *before = atomic_exchange(&w->options.table->unready, why);
    if (!why != !before) w->options.force_unready(w->options.context, why != NULL);
}

/* Reports */

static bool has_source(const struct shard_watch *w, const struct watched_line *line)
{
    return line->source && now_ms(w) - line->reported_ms <= SILENT_MS;
}

static bool is_settled(const struct shard_watch *w, const struct watched_line *line)
{
    return has_source(w, line) && line->state == PRIMARY_CONFIRMED;
}

/* Rule (3). */
static void consider_report(struct shard_watch *w, struct poll_link *k, const struct shard_report *report)
{
    struct watched_line *line = k->line;
    if (report->state == PRIMARY_UNKNOWN) {
        (void)snprintf(line->error, sizeof line->error, "%s: it is not ready", k->address);
        if (line->source == k) line->source = NULL;
        return;
    }
    if (line->source != k && has_source(w, line) && report->state <= line->state) return;
    const struct shard_report *old = shard_table_report(w->options.table, line->index);
    if (old->state == PRIMARY_UNKNOWN || strcmp(shard_report_primary(old), shard_report_primary(report)) != 0)
        log_line(LOG_INFO, "shard %u-%u: the primary is %s", report->slots.first, report->slots.last,
                 shard_report_primary(report));
    shard_report_drop(old);
    shard_table_replace(w->options.table, line->index, shard_report_hold(report));
    *line = (struct watched_line){ .agreement = line->agreement,
                                   .index = line->index,
                                   .source = k,
                                   .state = report->state,
                                   .reported_ms = now_ms(w),
                                   .error = "no answer" };
}

/* Logs why the link's node is ignored, once until a report is adopted. Returns the reason. */
static void warn_of_mismatch(const struct shard_watch *w, const struct poll_link *k, const char *reason)
{
    const struct slot_range slots = w->options.table->lines[k->line->index].slots;
    if (!k->line->has_warned_of_mismatch)
        log_line(LOG_WARN, "shard %u-%u: ignoring %s: %s", slots.first, slots.last, k->address, reason);
    k->line->has_warned_of_mismatch = true;
}

/* Why the message is not about the link's shard, or NULL. */
static const char *check_sender(struct shard_watch *w, const struct poll_link *k, const struct shard_message *message)
{
    const struct slot_range wanted = w->options.table->lines[k->line->index].slots, got = message->report->slots;
    const char *mismatch = NULL;
    if (got.first != wanted.first || got.last != wanted.last)
        mismatch = "it owns other slots; give all nodes the same ranges in --shards-file";
    if (!bytes_equal(message->cluster, bytes_of_text(w->options.cluster)))
        mismatch = "it belongs to another cluster; check --cluster";
    if (mismatch) warn_of_mismatch(w, k, mismatch);
    if (mismatch && k->line->agreement == LINE_SILENT && w->is_empty)
        log_line(LOG_WARN, "this node is empty, so it serves no keys until shard %u-%u agrees with its --shards-file",
                 wanted.first, wanted.last);
    if (k->line->agreement != LINE_AGREES) k->line->agreement = mismatch ? LINE_DISAGREES : LINE_AGREES;
    return mismatch;
}

/* Returns why the link must end, or NULL. */
static const char *receive_reports(struct shard_watch *w, struct poll_link *k, struct bytes received)
{
    buffer_bytes(&k->input, received);
    for (;;) {
        struct shard_message message;
        const enum err err = k->input.failed ? ERR_NOMEM : shard_message_read(buffer_view(&k->input), &message);
        if (err == ERR_PARTIAL) return NULL;
        if (err != ERR_OK) return err == ERR_NOMEM ? err_text(err) : "it is not a Quipu node with --shards-file";
        const char *mismatch = check_sender(w, k, &message);
        if (!mismatch) consider_report(w, k, message.report);
        shard_report_drop(message.report);
        if (mismatch) return mismatch;
        buffer_drop(&k->input, message.bytes);
    }
}

static void on_refused(struct shard_watch *w, struct poll_link *k, struct bytes text)
{
    char reason[LINK_ERROR_BYTES];
    (void)snprintf(reason, sizeof reason, "%.*s", (int)lesser(text.len, sizeof reason), (const char *)text.ptr);
    if (k->line) {
        (void)warn_of_mismatch(w, k, reason);
        if (k->line->agreement == LINE_SILENT) k->line->agreement = LINE_DISAGREES;
    } else {
        log_event(LOG_WARN, "link with {peer} refused: {detail}", log_kind("link_refused"),
                  log_text("peer", k->address), log_text("detail", reason));
    }
    link_end(w, k, reason);
}

static void on_received(struct shard_watch *w, struct poll_link *k, struct bytes received)
{
    struct bytes reason;
    k->heard_ms = now_ms(w);
    if (k->input.len == 0 && refusal_read(received, &reason)) {
        on_refused(w, k, reason);
        return;
    }
    if (!k->line) {
        send_report(w, k);
        return;
    }
    const char *error = receive_reports(w, k, received);
    if (error) link_end(w, k, error);
    review_readiness(w);
}

static void on_event(void *context, struct event *event)
{
    struct shard_watch *w = context;
    const link_id id = event->as.link.link;
    struct poll_link *k = LIST_FIRST(&w->all);
    while (k && k->id != id) k = LIST_NEXT(k, entry);
    if (event->kind == EVENT_LINK_UP && event->as.link.address) k = link_add(w, id);
    if (!k) {
        links_close(w->links, id);
    } else if (event->kind == EVENT_LINK_UP) {
        k->is_up = true;
        k->heard_ms = now_ms(w);
        if (k->line)
            send_poll(w, k);
        else
            (void)snprintf(k->address, sizeof k->address, "%s", event->as.link.address);
    } else if (event->kind == EVENT_LINK_BYTES) {
        on_received(w, k, event->as.link.bytes);
    } else if (event->kind == EVENT_LINK_SENT) {
        k->unsent_bytes -= event->as.link.sent;
    } else {
        const bool is_refused = event->as.link.failure == LINK_FAILURE_CLOSED /* as by a node without shards */ ||
                                event->as.link.failure == LINK_FAILURE_RESET ||
                                event->as.link.failure == LINK_FAILURE_LOADING;
        if (k->line && k->line->agreement == LINE_SILENT && is_refused) k->line->agreement = LINE_DISAGREES;
        if (k->line && event->as.link.failure == LINK_FAILURE_REJECTED && event->as.link.reason)
            (void)warn_of_mismatch(w, k, event->as.link.reason);
        link_end(w, k, event->as.link.reason);
    }
}

/* The search: rule (2) */

static void dial(struct shard_watch *w, struct watched_line *line, const char address[ADDRESS_BYTES_MAX])
{
    for (const struct poll_link *k = LIST_FIRST(&w->all); k; k = LIST_NEXT(k, entry)) {
        if (k->line == line && strcmp(k->address, address) == 0) return;
    }
    struct poll_link *k = link_add(w, w->next_id);
    if (!k) return; /* the next round tries again */
    w->next_id += 2;
    k->line = line;
    memcpy(k->address, address, sizeof k->address);
    const enum err err = links_connect(w->links, k->id, address);
    if (err != ERR_OK) link_end(w, k, err_text(err));
}

/* The nodes stay in the report, as the best guess for redirects and for the search. */
static void mark_unreachable(struct shard_watch *w, struct watched_line *line, const struct shard_report *last)
{
    struct shard_report *report = shard_report_new(last->slots, last->count);
    if (!report) return; /* the next round tries again */
    report->primary = last->primary;
    for (uint32_t i = 0; i < last->count; i++) memcpy(report->nodes[i].id, last->nodes[i].id, ADDRESS_BYTES_MAX);
    shard_table_replace(w->options.table, line->index, report);
    line->is_unreachable = true;
    log_line(LOG_WARN, "shard %u-%u is unreachable: %s", last->slots.first, last->slots.last, line->error);
}

static void search(struct shard_watch *w, struct watched_line *line)
{
    const struct shard_report *listed = w->options.table->lines[line->index].listed;
    const struct shard_report *last = shard_table_report(w->options.table, line->index);
    for (uint32_t i = 0; i < last->count; i++) dial(w, line, last->nodes[i].id);
    for (uint32_t i = 0; i < listed->count; i++) dial(w, line, listed->nodes[i].id);
    line->dial_at_ms = now_ms(w) + DIAL_MS;
    if (!line->is_unreachable && now_ms(w) - line->reported_ms > UNREACHABLE_MS) mark_unreachable(w, line, last);
    shard_report_drop(last);
}

static void on_timer(uv_timer_t *timer)
{
    struct shard_watch *w = timer->data;
    struct poll_link *next;
    for (struct poll_link *k = LIST_FIRST(&w->all); k; k = next) {
        next = LIST_NEXT(k, entry);
        if (k->is_up && now_ms(w) - k->heard_ms > IDLE_MS)
            link_end(w, k, "no answer");
        else if (k->line && k->line->source != k && is_settled(w, k->line))
            link_end(w, k, NULL);
        else if (k->line && k->is_up)
            send_poll(w, k);
        else if (!k->line && w->has_new_primary)
            send_report(w, k);
    }
    w->has_new_primary = false;
    for (uint32_t i = 0; i < w->options.table->count; i++) {
        struct watched_line *line = &w->lines[i];
        if (i != w->options.table->own && !is_settled(w, line) && now_ms(w) >= line->dial_at_ms) search(w, line);
    }
    review_readiness(w);
}

/* Rule (1). The timer sends the reports, because the caller holds the node's lock. */
static void report_new_primary(struct shard_watch *w)
{
    if (!uv_is_active((uv_handle_t *)&w->timer)) return; /* not started yet, or stopped */
    w->has_new_primary = true;
    REQUIRE(uv_timer_start(&w->timer, on_timer, 0, POLL_MS) == 0);
}

/* The interface */

enum err shard_watch_new(const struct shard_watch_options *options, struct shard_watch **ret_watch)
{
    struct shard_watch *w = mem_alloc_zero(1, sizeof *w + options->table->count * sizeof *w->lines);
    if (!w) return ERR_NOMEM;
    struct links_options links = options->links;
    links.greeting = SHARD_GREETING;
    links.event = on_event;
    links.context = w;
    const enum err err = links_new(&links, &w->links);
    if (err != ERR_OK) {
        mem_free(w);
        return err;
    }
    w->options = *options;
    w->next_id = 1;
    uv_update_time(links.loop);
    w->started_ms = now_ms(w);
    for (uint32_t i = 0; i < options->table->count; i++)
        w->lines[i] = (struct watched_line){ .index = i, .reported_ms = now_ms(w), .error = "no answer" };
    w->lines[options->table->own].agreement = LINE_AGREES;
    shard_watch_observe(w, options->view);
    atomic_store(&options->table->unready, why_unready(w));
    REQUIRE(uv_timer_init(links.loop, &w->timer) == 0);
    REQUIRE(uv_timer_start(&w->timer, on_timer, 0, POLL_MS) == 0);
    w->timer.data = w;
    *ret_watch = w;
    return ERR_OK;
}

void shard_watch_accept(struct shard_watch *w, int fd, struct tls *tls, struct bytes first, const char *address)
{
    links_accept(w->links, fd, tls, first, address);
}

void shard_watch_observe(struct shard_watch *w, const struct view *view)
{
    struct shard_table *table = w->options.table;
    w->is_empty = view->replicas_count == 0;
    const struct shard_report *before = shard_table_report(table, table->own);
    shard_table_observe(table, view, w->is_stepping_down);
    const struct shard_report *after = shard_table_report(table, table->own);
    if (strcmp(shard_report_primary(before), shard_report_primary(after)) != 0) report_new_primary(w);
    shard_report_drop(before);
    shard_report_drop(after);
}

void shard_watch_step_down(struct shard_watch *w)
{
    w->is_stepping_down = true;
    review_readiness(w);
}

static void on_links_stopped(void *context)
{
    (void)context; /* the loop ends when its last handle has closed */
}

void shard_watch_stop(struct shard_watch *w)
{
    if (!w || uv_is_closing((uv_handle_t *)&w->timer)) return;
    uv_close((uv_handle_t *)&w->timer, NULL);
    links_stop(w->links, on_links_stopped);
}

void shard_watch_free(struct shard_watch *w)
{
    if (!w) return;
    REQUIRE(LIST_EMPTY(&w->all));
    links_free(w->links);
    mem_free(w);
}
