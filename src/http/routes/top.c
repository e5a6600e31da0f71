/* SPDX-License-Identifier: Apache-2.0 */
/* GET /v1/top: the first keys in some order. A request first fills its ranking, from the samples of all nodes or from a
 * scan of the keys, and then writes the rows. Scanning and writing yield to other clients between slices. */
#include "base/alloc.h"
#include "command/activity.h"
#include "command/budget/ownership.h"
#include "command/connection.h"
#include "command/key_ranking.h"
#include "http/key_json.h"
#include "http/limit_json.h"
#include "http/query.h"
#include "http/routes/explain.h"

#include <inttypes.h>

#define ROWS_DEFAULT 100
#define PREFIXES_SHOWN_MAX 20u
#define NODE_ROWS_MIN 200u /* a key that is busy overall may be well down the list of each node */
#define SLICE_BYTES (256u << 10)
#define SLICES_PER_CHECK 16u    /* the dashboard abandons a scan whenever its filter changes */
#define ROW_BYTES 512u          /* the cost of a key lookup, in bytes of value */
#define LIMIT_BYTES (16u << 10) /* likewise, of reading a hash as a rate limit */

static const struct sort {
    const char *name;
    enum { FROM_SAMPLES, FROM_SCAN } source;
    enum sample_kind kind; /* of the samples */
    enum key_order order;  /* of the scan */
} sorts[] = {
    { "requests", FROM_SAMPLES, .kind = SAMPLE_REQUESTS }, { "rejections", FROM_SAMPLES, .kind = SAMPLE_REJECTIONS },
    { "largest", FROM_SCAN, .order = KEYS_LARGEST },       { "smallest", FROM_SCAN, .order = KEYS_SMALLEST },
    { "name", FROM_SCAN, .order = KEYS_BY_NAME },          { "ttl", FROM_SCAN, .order = KEYS_BY_TTL },
    { "undrained", FROM_SCAN, .order = KEYS_UNDRAINED },
};

struct top {
    const struct sort *sort;
    uint32_t limit;
    data_types types;
    struct glob_set match;
    struct name globs[GLOB_SET_MAX];
    struct query_wait query;
    struct key_ranking scan;
    struct ranking ranking;
    bool counts_prefixes, omits_budgets;
    uint64_t omitted, scan_us;
    struct known_budgets budgets;
    struct name parent;
    struct prefix_counts prefixes;
    uint32_t slices, next_row, rows_written;
};

static void top_free(void *state)
{
    struct top *t = state;
    buffer_release(&t->query.answers);
    ranking_release(&t->ranking);
    prefix_counts_release(&t->prefixes);
    known_budgets_release(&t->budgets);
    mem_free(t);
}

/* Parameters. These return false once they have answered with an error. */

static bool read_sort(struct exchange *x, struct top *t)
{
    const struct query_value value = exchange_parameter(x, "sort");
    for (size_t i = 0; i < sizeof sorts / sizeof *sorts && value.times <= 1; i++) {
        t->sort = &sorts[i];
        if (value.text.len == 0 || bytes_equal(value.text, bytes_of_text(t->sort->name))) return true;
    }
    return exchange_refuse(
        x, "sort must be given once, as requests, rejections, largest, smallest, name, ttl or undrained");
}

static bool read_limit(struct exchange *x, struct top *t)
{
    int64_t limit = ROWS_DEFAULT;
    const struct query_value value = exchange_parameter(x, "limit");
    if (value.times > 1 || (value.text.len > 0 && !query_integer(value, 1, RANKING_ROWS_MAX, &limit)))
        return exchange_refuse(x, "limit must be one integer from 1 to 1,000");
    t->limit = (uint32_t)limit;
    return true;
}

static bool read_globs(struct exchange *x, struct top *t)
{
    struct bytes query = x->request->query;
    for (struct parameter p; query_next(&query, &p);) {
        if (!bytes_equal(p.name, bytes_of_text("match")) || p.value.len == 0) continue;
        if (t->match.count == GLOB_SET_MAX) return exchange_refuse(x, "match can be given at most 32 times");
        struct name *glob = &t->globs[t->match.count];
        if (!exchange_decode(x, p.value, true, glob))
            return exchange_refuse(x, "match must be a percent-encoded glob pattern of at most 1,024 bytes");
        t->match.globs[t->match.count++] = name_view(glob);
    }
    return true;
}

static bool read_parent(struct exchange *x, struct top *t)
{
    const struct query_value value = exchange_parameter(x, "prefixes_under");
    if (value.times == 0) return true;
    if (t->sort->source != FROM_SCAN)
        return exchange_refuse(x, "prefixes_under needs another sort than requests or rejections");
    if (value.times > 1 || (value.text.len > 0 && !exchange_decode(x, value.text, true, &t->parent)))
        return exchange_refuse(x, "prefixes_under must be one percent-encoded prefix of at most 1,024 bytes");
    t->counts_prefixes = true;
    t->prefixes.parent = name_view(&t->parent);
    return true;
}

static bool read_omit(struct exchange *x, struct top *t)
{
    const struct query_value value = exchange_parameter(x, "omit");
    t->omits_budgets = value.times == 1 && bytes_equal(value.text, bytes_of_text("budgets"));
    return value.times == 0 || t->omits_budgets || exchange_refuse(x, "omit must be given once, as budgets");
}

/* Rows */

/* Returns the work done, in bytes. If the key cannot be read as a rate limit, the row describes a plain hash. */
static size_t write_limits(struct exchange *x, const struct ranked *row)
{
    if (row->reading.type != KEY_HASH || row->reading.expires_ms == 0) return 0;
    const enum err err = limits_write_usage(x->context, &x->answer->body, command_lock_key(x->context, row->name));
    if (err == ERR_NOMEM) x->answer->body.failed = true;
    return LIMIT_BYTES;
}

/* Returns the work done, in bytes. A key in the samples need not exist, and then has no type, unless it is the name
 * of a budget. A budget with rejections is never omitted, because nothing else reports them. */
static size_t write_row(struct exchange *x, struct top *t, struct ranked *row)
{
    struct buffer *body = &x->answer->body;
    const bool is_sampled = t->sort->source == FROM_SAMPLES;
    if (is_sampled && command_peek(x->context, command_lock_key(x->context, row->name), &row->reading) != ERR_OK)
        return ROW_BYTES; /* the user has just lost access */
    command_depend_on(x->context, row->reading.commit);
    if (t->types != DATA_TYPES_ALL &&
        !(row->reading.exists && data_types_have(t->types, data_type_of_key(&row->reading))))
        return ROW_BYTES;
    const bool is_budget = !row->reading.exists && budget_exists(x->context, row->name);
    const bool is_refusing = is_budget && row->counts[SAMPLE_REJECTIONS] > 0;
    if (is_sampled && t->omits_budgets && !is_refusing && budget_owns_key(x->context, row->name, &row->reading)) {
        t->omitted++;
        return ROW_BYTES;
    }
    size_t bytes = ROW_BYTES;
    buffer_text(body, t->rows_written++ > 0 ? ",{" : "{");
    if (row->reading.exists) {
        bytes += key_write_summary(x->context, body, row->name, &row->reading);
        if (is_sampled) bytes += write_limits(x, row);
    } else {
        json_write_name(body, row->name);
        buffer_text(body, is_budget ? ",\"type\":\"budget\"" : ",\"exists\":false");
    }
    if (is_sampled) {
        buffer_printf(body, ",\"requests\":%" PRIu64 ",\"rejections\":%" PRIu64, row->counts[SAMPLE_REQUESTS],
                      row->counts[SAMPLE_REJECTIONS]);
    } else if (t->sort->order == KEYS_UNDRAINED) {
        buffer_text(body, ",\"undrained\":");
        amount_write(body, (struct amount){ .whole = row->score });
    }
    buffer_u8(body, '}');
    return bytes;
}

static void write_rows(struct exchange *x)
{
    struct top *t = x->task->state;
    for (size_t bytes = 0; t->next_row < t->ranking.count && t->rows_written < t->limit; t->next_row++) {
        if (bytes >= SLICE_BYTES) {
            exchange_yield(x, write_rows);
            return;
        }
        bytes += write_row(x, t, t->ranking.rows[t->next_row]);
    }
    buffer_u8(&x->answer->body, ']');
    if (t->omits_budgets) buffer_printf(&x->answer->body, ",\"omitted\":%" PRIu64, t->omitted);
    exchange_write_shard(x);
    buffer_u8(&x->answer->body, '}');
}

/* From a scan */

static void write_prefixes(struct buffer *body, struct prefix_counts *counts)
{
    prefix_counts_sort(counts);
    buffer_text(body, "\"prefixes\":[");
    for (uint32_t i = 0; i < counts->count && i < PREFIXES_SHOWN_MAX; i++) {
        const struct prefix_count *p = counts->prefixes[i];
        buffer_text(body, i > 0 ? ",{" : "{");
        json_write_name(body, bytes_of(p->text, p->len));
        buffer_printf(body, ",\"keys\":%" PRIu64 ",\"exact\":%s}", p->keys, p->is_exact ? "true" : "false");
    }
    buffer_text(body, "],");
}

static void scan_slice(struct exchange *x)
{
    struct top *t = x->task->state;
    const uint64_t began_us = x->service->ops->wall_us(x->service->server);
    const enum err err = command_rank_keys(x->context, &t->scan);
    t->scan_us += greater(x->service->ops->wall_us(x->service->server), began_us) - began_us;
    if (err == ERR_PARTIAL && ++t->slices % SLICES_PER_CHECK == 0 && command_client_has_closed(x->context)) {
        answer_fail(x->answer, FAULT_CLOSING, "the scan was cancelled, because the client closed the connection");
    } else if (err == ERR_PARTIAL) {
        exchange_yield(x, scan_slice);
    } else if (exchange_succeeded(x, err) && exchange_succeeded(x, ranking_sort(&t->ranking))) {
        x->answer->scan_us = greater(t->scan_us, 1);
        buffer_printf(&x->answer->body, "{\"matched\":%" PRIu64 ",", t->ranking.offered);
        if (t->counts_prefixes) write_prefixes(&x->answer->body, &t->prefixes);
        buffer_text(&x->answer->body, "\"keys\":[");
        write_rows(x);
    }
}

static void begin_scan(struct exchange *x, struct top *t)
{
    t->ranking.limit = t->limit;
    t->scan = (struct key_ranking){ t->sort->order, t->types, &t->match, &t->ranking, .cursor = { 0 } };
    if (t->counts_prefixes) t->scan.prefixes = &t->prefixes;
    if (t->omits_budgets) {
        const uint64_t keys = keyspace_count_keys(x->service->keyspace, x->context->db).keys;
        if (!exchange_succeeded(x, known_budgets_init(&t->budgets, keys))) return;
        t->scan.omitted = &t->omitted;
        t->scan.budgets = &t->budgets;
    }
    exchange_yield(x, scan_slice);
}

/* From the samples */

static bool has_responded(struct bytes answers, const char *node)
{
    struct reader r = reader_of(answers);
    for (struct node_answer one; node_answer_next(&r, &one);) {
        if (bytes_equal(one.node, bytes_of_text(node))) return true;
    }
    return false;
}

static void write_missing_nodes(struct exchange *x, struct bytes answers)
{
    struct buffer *body = &x->answer->body;
    const struct view *view = x->service->ops->view(x->service->server);
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->ring_count; i++) {
        if (view->ring[i]->is_self || has_responded(answers, view->ring[i]->node)) continue;
        if (count++ > 0) buffer_u8(body, ',');
        json_write_text(body, bytes_of_text(view->ring[i]->node));
    }
    view_drop(view);
}

static void merge_answers(struct exchange *x)
{
    struct top *t = x->task->state;
    const struct bytes answers = buffer_view(&t->query.answers);
    enum err err = x->context->user ? buffer_end(&t->query.answers) : ERR_DENIED;
    if (err == ERR_OK) err = activity_merge(x->context->user, t->sort->kind, answers, &t->ranking);
    if (!exchange_succeeded(x, err) || !exchange_succeeded(x, ranking_sort(&t->ranking))) return;
    buffer_printf(&x->answer->body, "{\"window_ms\":%u,\"missing_nodes\":[", ACTIVITY_WINDOW_MS);
    write_missing_nodes(x, answers);
    buffer_text(&x->answer->body, "],\"keys\":[");
    write_rows(x);
}

/* The samples do not record types, so a filter by type or of budgets requests the maximum number of rows. */
static void begin_query(struct exchange *x, struct top *t)
{
    struct buffer question = { 0 }, answer = { 0 };
    t->ranking.limit = t->types == DATA_TYPES_ALL && !t->omits_budgets ? t->limit : RANKING_ROWS_MAX;
    const uint32_t rows = t->ranking.limit > NODE_ROWS_MIN ? RANKING_ROWS_MAX : NODE_ROWS_MIN;
    activity_write_question(x->context, &(struct activity_filter){ t->sort->kind, t->match, rows }, &question);
    enum err err = buffer_end(&question);
    if (err == ERR_OK) err = activity_answer(x->service->sample, buffer_view(&question), &answer);
    buffer_string(&t->query.answers, bytes_of_text(""));
    buffer_string(&t->query.answers, buffer_view(&answer));
    if (err == ERR_OK) err = command_query_peers(x->context, buffer_view(&question), &t->query);
    buffer_release(&question);
    buffer_release(&answer);
    exchange_block(x, err, merge_answers);
}

void route_top(struct exchange *x)
{
    if (!exchange_admit(x, true)) return;
    struct top *t = mem_alloc_zero(1, sizeof *t);
    if (!exchange_succeeded(x, t ? ERR_OK : ERR_NOMEM) || !t) return;
    *x->task = (struct task){ t, .release = top_free };
    if (!read_sort(x, t) || !read_limit(x, t) || !read_globs(x, t) || !exchange_read_types(x, &t->types)) return;
    if (!read_parent(x, t) || !read_omit(x, t)) return;
    if (t->types == 0) t->types = DATA_TYPES_ALL;
    if (t->sort->source == FROM_SAMPLES)
        begin_query(x, t);
    else
        begin_scan(x, t);
}
