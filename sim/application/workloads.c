/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/workloads.h"

#include "keyspace/format_gate.h"
#include "node/counters.h"
#include "sim/application/client_history.h"
#include "sim/application/sequential.h"
#include "sim/application/timeouts.h"
#include "sim/application/typed.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define SESSIONS_ACTIVE 6u
#define SESSIONS_MAX 96u
#define LONG_TTL_MS 600000u
#define FINAL_TTL_MS 1000u
#define INTERVAL_MS_MAX 2000u

struct session {
    enum workload kind;
    uint32_t home; /* the node that most requests go to */
    uint64_t next_ms, home_ms;
    struct client_history history; /* holds the key, for all kinds */
    struct sequential sequential;  /* WORKLOAD_SEQUENTIAL */
};

struct workloads {
    struct client *client;
    struct random random;
    workload_set kinds;
    struct session sessions[SESSIONS_MAX], *active[SESSIONS_ACTIVE];
    uint32_t sessions_count;
    struct timeouts timeouts;
};

static uint32_t draw(struct workloads *w, uint32_t below)
{
    return (uint32_t)random_below(&w->random, below);
}

static void retry(void *context, void *session, uint32_t node);

struct workloads *workloads_new(struct client *client, workload_set kinds, uint64_t seed)
{
    struct workloads *w = calloc(1, sizeof *w);
    REQUIRE(w && kinds != 0);
    w->client = client;
    w->kinds = kinds;
    random_init(&w->random, seed);
    w->timeouts = (struct timeouts){ .client = client, .retry = retry, .context = w };
    random_init(&w->timeouts.random, ~seed);
    return w;
}

void workloads_free(struct workloads *w)
{
    free(w);
}

/* Transactions */

struct transaction {
    struct workloads *w;
    struct client_history *h;
    struct operation_report report;
};

static struct key_view read_key(struct transaction *t)
{
    return client_read(t->w->client, &t->report.request, &t->h->key);
}

static struct transaction begin(struct workloads *w, struct session *s, uint32_t node)
{
    struct transaction t = { .w = w, .h = &s->history, .report.request = client_begin(w->client, node) };
    t.report.before = read_key(&t);
    client_history_check(t.h, node, &t.report.before);
    return t;
}

/* Returns whether it was done. */
static bool send_command(struct transaction *t, const struct client_command *command)
{
    bool is_done = false;
    const enum err err = client_write(t->w->client, &t->report.request, &t->h->key, command, &is_done);
    if (err == ERR_WRONG_TYPE)
        oracle_fail(t->w->client->sim, t->report.request.node, "EXISTS", "%s has the wrong type", t->h->key.name);
    return is_done;
}

/* Reports the commands since the last report. */
static void report(struct transaction *t, enum operation_kind kind)
{
    t->report.kind = kind;
    t->report.after = read_key(t);
    client_history_report(t->h, &t->report);
    t->report.before = t->report.after;
    t->report.ttl_ms = 0;
}

static bool expire(struct transaction *t, uint32_t ttl_ms, uint32_t conditions)
{
    const struct change change = {
        .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ttl_ms, .conditions = conditions
    };
    const bool is_done = send_command(t, &(struct client_command){ .change = change });
    t->report.ttl_ms = is_done ? ttl_ms : 0;
    return is_done;
}

/* The last field of a hash is assigned once, by the key's first write. */
static bool add(struct transaction *t, bool is_negative)
{
    struct client_history *h = t->h;
    struct client_command command = { .change.kind = CHANGE_ADD, .is_on_field = h->is_hash };
    if (h->is_hash) command.field = draw(t->w, h->writes_count == 0 ? KEY_FIELDS : KEY_FIELDS - 1);
    if (command.field == KEY_FIELDS - 1) command.change.kind = CHANGE_SET;
    t->report.write = client_history_new_write(h, command.field, is_negative);
    command.change.amount = client_history_amount(h, t->report.write);
    return send_command(t, &command);
}

static bool set(struct transaction *t, uint32_t ttl_ms, uint32_t conditions)
{
    t->report.write = client_history_new_write(t->h, 0, false);
    const struct change change = { .kind = CHANGE_SET,
                                   .amount = client_history_amount(t->h, t->report.write),
                                   .ttl = ttl_ms > 0 ? TTL_CHANGE_AFTER : TTL_CHANGE_PERSIST,
                                   .at_ms = ttl_ms,
                                   .conditions = conditions };
    const bool is_done = send_command(t, &(struct client_command){ .change = change });
    t->report.ttl_ms = is_done ? ttl_ms : 0;
    return is_done;
}

/* Applications */

static void add_and_expire(struct transaction *t, bool is_negative, uint32_t conditions)
{
    if (!add(t, is_negative)) return;
    if (!expire(t, t->h->ttl_ms, conditions) && conditions == 0)
        oracle_fail(t->w->client->sim, t->report.request.node, "EXISTS", "EXPIRE misses %s", t->h->key.name);
    report(t, OPERATION_ADD);
}

/* An EXPIRE that misses its key promises nothing, but may extend the TTL of one that has not arrived. */
static void refresh(struct transaction *t)
{
    const struct change change = { .kind = CHANGE_TTL,
                                   .ttl = TTL_CHANGE_AFTER,
                                   .at_ms = t->h->ttl_ms,
                                   .may_lack_writes = true,
                                   .may_miss_version = t->h->client->sim->options.seed % 2 == 0 };
    if (!send_command(t, &(struct client_command){ .change = change }) && t->report.before.exists) return;
    t->report.ttl_ms = t->h->ttl_ms;
    report(t, OPERATION_REFRESH);
}

static void slide(struct transaction *t)
{
    if (draw(t->w, 8) > 0)
        add_and_expire(t, false, 0);
    else
        refresh(t);
}

/* Decrements do not extend the TTL. */
static void move_gauge(struct transaction *t, bool is_home)
{
    const bool is_negative = !is_home && draw(t->w, 4) > 0;
    add_and_expire(t, is_negative, is_negative ? IF_NO_TTL : 0);
}

/* GETDEL of a counter, and otherwise a read and DEL. */
static void collect(struct transaction *t)
{
    const struct client_history *h = t->h;
    struct buffer text = { 0 };
    struct client_command command = { .change = { .kind = CHANGE_DELETE, .may_lack_writes = true } };
    if (!h->is_hash && h->key.encoding != ENCODING_MEMBERS) command.change.text_before = &text;
    const struct keyspace *k = node_keyspace(sim_node(h->client->sim, t->report.request.node));
    t->report.spares_ended = command.change.text_before && keyspace_may_use_format_8(k);
    if (send_command(t, &command)) report(t, OPERATION_DELETE);
    buffer_release(&text);
}

static void count_or_collect(struct transaction *t, bool is_home)
{
    if (!is_home || draw(t->w, 3) > 0)
        add_and_expire(t, false, draw(t->w, 2) == 0 ? IF_NO_TTL : 0);
    else
        collect(t);
}

static void add_with_id(struct transaction *t, uint64_t first_id)
{
    struct client_history *h = t->h;
    uint32_t write = h->writes_count > 0 ? h->writes_count - 1 - draw(t->w, 1 + draw(t->w, h->writes_count)) : 0;
    if (h->writes_count == 0 || h->writes[write].copies == ID_COPIES_MAX || draw(t->w, 2) == 0)
        write = client_history_new_write(h, 0, false);
    const struct change change = { .kind = CHANGE_ADD, .amount = client_history_amount(h, write) };
    const bool is_new = send_command(t, &(struct client_command){ .change = change, .id = first_id + write });
    t->report.write = write;
    if (expire(t, h->ttl_ms, 0) || is_new) report(t, is_new ? OPERATION_ADD : OPERATION_REFRESH);
}

static void seed_and_add(struct transaction *t)
{
    if (set(t, t->h->ttl_ms, IF_ABSENT)) report(t, OPERATION_CREATE);
    if (add(t, false)) report(t, OPERATION_ADD);
}

static void hit_or_ban(struct transaction *t)
{
    if (t->h->replacing != 0 || draw(t->w, 6) > 0)
        seed_and_add(t);
    else if (set(t, LONG_TTL_MS, 0))
        report(t, OPERATION_REPLACE);
}

static void run_transaction(struct workloads *w, struct session *s, uint32_t node)
{
    struct transaction t = begin(w, s, node);
    switch (s->kind) {
    case WORKLOAD_SLIDING:
        slide(&t);
        break;
    case WORKLOAD_FIXED:
        add_and_expire(&t, false, IF_NO_TTL);
        break;
    case WORKLOAD_GAUGE:
        move_gauge(&t, node == s->home);
        break;
    case WORKLOAD_COLLECTOR:
        count_or_collect(&t, node == s->home);
        break;
    case WORKLOAD_IDS:
        add_with_id(&t, 1 + (uint64_t)(s - w->sessions) * CLIENT_HISTORY_WRITES_MAX);
        break;
    case WORKLOAD_SEEDING:
        seed_and_add(&t);
        break;
    case WORKLOAD_BAN:
        hit_or_ban(&t);
        break;
    case WORKLOAD_SEQUENTIAL:
    case WORKLOAD_COUNT:
        REQUIRE(false);
    }
    client_end(w->client, &t.report.request);
}

/* Sessions */

static uint32_t draw_ttl(struct workloads *w, enum workload kind)
{
    const uint32_t short_ms = 2000u << draw(w, 3);
    if (kind == WORKLOAD_SEEDING) return (uint32_t[]){ 0, LONG_TTL_MS, short_ms }[draw(w, 3)];
    if (kind == WORKLOAD_IDS && draw(w, 2) == 0) return LONG_TTL_MS;
    if (kind == WORKLOAD_COLLECTOR && draw(w, 2) == 0) return WORKLOAD_TTL_MS_MAX;
    return short_ms;
}

/* The lowest digits are fractions. Some whole amounts come before them, so that entries change their unit. */
static void draw_encoding(struct workloads *w, struct session *s)
{
    static const enum key_type types[] = { KEY_SORTED_SET, KEY_SET, KEY_HASH, KEY_HYPERLOGLOG };
    struct client_history *h = &s->history;
    const bool may_have_members =
        s->kind == WORKLOAD_SLIDING || s->kind == WORKLOAD_FIXED || s->kind == WORKLOAD_COLLECTOR;
    if (may_have_members && draw(w, 3) > 0) {
        /* A PFADD that is concurrent with a DEL can bring elements back. */
        h->key.type = types[draw(w, s->kind == WORKLOAD_COLLECTOR ? 3 : 4)];
        h->key.encoding = ENCODING_MEMBERS;
        h->is_hash = false;
        return;
    }
    const bool may_have_fields = h->is_hash || s->kind == WORKLOAD_SEQUENTIAL;
    h->key.type = may_have_fields && draw(w, 2) == 0 ? KEY_SORTED_SET : KEY_HASH;
    h->key.encoding = ENCODING_DECIMALS;
    h->key.quanta_per_unit = s->kind == WORKLOAD_SEQUENTIAL ? 1 << (QUANTUM_BITS - 1) : 1;
    h->lowest_write = draw(w, 16);
}

static struct session *start_session(struct workloads *w)
{
    static const char *const names[WORKLOAD_COUNT] = { "sliding", "fixed",   "gauge", "collector",
                                                       "ids",     "seeding", "ban",   "sequential" };
    if (w->sessions_count == SESSIONS_MAX) return NULL;
    struct session *s = &w->sessions[w->sessions_count++];
    do s->kind = (enum workload)draw(w, WORKLOAD_COUNT);
    while (!(w->kinds >> s->kind & 1));
    s->home = draw(w, w->client->nodes_count);
    s->next_ms = w->client->now_ms + draw(w, INTERVAL_MS_MAX);
    struct client_history *h = &s->history;
    h->client = w->client;
    h->key.db = draw(w, 2);
    snprintf(h->key.name, sizeof h->key.name, "%s:%u", names[s->kind], w->sessions_count);
    h->ttl_ms = draw_ttl(w, s->kind);
    h->is_hash = s->kind <= WORKLOAD_COLLECTOR && draw(w, 2) == 0;
    h->has_ids = s->kind == WORKLOAD_IDS;
    if (w->kinds & WORKLOADS_TYPED) draw_encoding(w, s);
    s->sequential = (struct sequential){ .client = w->client, .key = h->key };
    return s;
}

static bool is_finished(const struct session *s)
{
    return !client_history_has_room(&s->history) || s->sequential.last_write.outcome == OUTCOME_UNKNOWN;
}

/* Other clients start after the first write by every clock, which rule (2) of client_history.h relies on. */
static bool is_starting(const struct session *s)
{
    const struct client_history *h = &s->history;
    return h->operations_count > 0 && h->client->now_ms <= h->operations[0].request.sent_ms + h->client->margin_ms;
}

static void write_session(struct workloads *w, struct session *s, uint32_t node)
{
    if (is_finished(s) || is_starting(s)) return;
    timeouts_send(&w->timeouts, node, &s->history.key, s);
    if (!client_can_reach(w->client, node)) return;
    if (s->history.operations_count == 0) s->home = node;
    if (node == s->home) s->home_ms = w->client->now_ms;
    if (s->kind == WORKLOAD_SEQUENTIAL)
        sequential_write(&s->sequential, node, &w->random);
    else
        run_transaction(w, s, node);
}

static void retry(void *context, void *session, uint32_t node)
{
    write_session(context, session, node);
}

void workloads_advance(struct workloads *w)
{
    for (struct session *s = w->sessions; s < w->sessions + w->sessions_count; s++) {
        client_history_advance(&s->history);
        sequential_advance(&s->sequential);
    }
    timeouts_advance(&w->timeouts);
}

void workloads_write(struct workloads *w)
{
    const uint64_t now_ms = w->client->now_ms;
    for (uint32_t i = 0; i < SESSIONS_ACTIVE; i++) {
        if (!w->active[i] || is_finished(w->active[i])) w->active[i] = start_session(w);
        struct session *s = w->active[i];
        if (!s || now_ms < s->next_ms) continue;
        const uint32_t ttl_ms = s->history.ttl_ms;
        const bool is_short = ttl_ms > 0 && ttl_ms < WORKLOAD_TTL_MS_MAX && s->kind != WORKLOAD_SEQUENTIAL;
        const bool needs_refresh = is_short && now_ms - s->home_ms > ttl_ms / 3;
        const bool goes_home = needs_refresh && client_can_reach(w->client, s->home);
        write_session(w, s, goes_home ? s->home : draw(w, w->client->nodes_count));
        const bool idles = is_short && draw(w, 60) == 0; /* so that the key expires */
        s->next_ms = now_ms + (idles ? ttl_ms + draw(w, ttl_ms) : draw(w, is_short ? ttl_ms / 4 : INTERVAL_MS_MAX / 2));
    }
}

void workloads_write_to(struct workloads *w, uint32_t node)
{
    for (uint32_t i = 0; i < SESSIONS_ACTIVE; i++) {
        if (w->active[i]) write_session(w, w->active[i], node);
    }
}

void workloads_read(struct workloads *w)
{
    const uint32_t node = draw(w, w->client->nodes_count);
    if (w->sessions_count == 0 || !client_can_reach(w->client, node)) return;
    for (uint32_t i = 0; i <= SESSIONS_ACTIVE; i++) {
        struct session *s = i < SESSIONS_ACTIVE ? w->active[i] : &w->sessions[draw(w, w->sessions_count)];
        if (s && s->kind == WORKLOAD_SEQUENTIAL)
            sequential_read(&s->sequential, node);
        else if (s)
            (void)begin(w, s, node);
    }
}

/* The end of a run */

static struct key_view read_session(struct workloads *w, const struct session *s, uint32_t node)
{
    struct request request = client_begin(w->client, node);
    return client_read(w->client, &request, &s->history.key);
}

static void check_final(struct workloads *w, struct session *s)
{
    const struct key_view first = read_session(w, s, 0);
    for (uint32_t node = 0; node < w->client->nodes_count; node++) {
        const struct key_view view = read_session(w, s, node);
        if (s->kind == WORKLOAD_SEQUENTIAL)
            sequential_read(&s->sequential, node);
        else
            client_history_check_final(&s->history, node, &view);
        if (key_view_equal(&view, &first)) continue;
        key_view_print("n0", &first);
        key_view_print("this node", &view);
        oracle_fail(w->client->sim, node, "CONVERGED", "nodes disagree on %s", s->history.key.name);
    }
}

static bool may_remain(const struct session *s)
{
    const struct client_history *h = &s->history;
    return s->kind == WORKLOAD_SEQUENTIAL || h->ttl_ms == 0 || h->ttl_ms == LONG_TTL_MS || h->replacing != 0 ||
           h->may_lack_ttl;
}

void workloads_finish(struct workloads *w)
{
    for (struct session *s = w->sessions; s < w->sessions + w->sessions_count; s++) {
        check_final(w, s);
        if (!may_remain(s)) continue;
        const uint32_t node = draw(w, w->client->nodes_count);
        struct transaction t = { .w = w, .h = &s->history, .report.request = client_begin(w->client, node) };
        (void)expire(&t, FINAL_TTL_MS, 0);
        client_end(w->client, &t.report.request);
    }
}

void workloads_expect_no_keys(struct workloads *w)
{
    for (const struct session *s = w->sessions; s < w->sessions + w->sessions_count; s++) {
        for (uint32_t node = 0; node < w->client->nodes_count; node++) {
            const struct key_view view = read_session(w, s, node);
            client_history_check_expired(&s->history, node, &view);
        }
    }
}
