/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/commands/meters.h"

#include "base/alloc.h"
#include "command/bucket_text.h"
#include "command/memory_report.h"
#include "command/meter/meters.h"
#include "command/meter/peer_ack.h"
#include "resp/commands/counter.h"
#include "resp/commands/scan.h"
#include "resp/consistency.h"

#include <stdio.h>

#define BUCKETS_PER_SLICE 2048u

/* These three reply with the error, and then return false. */
static bool meter_succeeded(struct resp_session *s, enum err err, const char *detail)
{
    if (err != ERR_STALE && err != ERR_SKEWED) return succeeded(s, err);
    reply_errorf(&s->reply, "%s %s", err == ERR_STALE ? "ERR" : "NOREPLICAS", detail);
    return false;
}

static bool read_decimal_amount(struct resp_session *s, struct bytes text, decimal *ret_amount)
{
    if (decimal_parse(text, ret_amount) == ERR_OK) return true;
    reply_error(&s->reply, "ERR the amount must be " AMOUNT_ALLOWED);
    return false;
}

struct valued_option {
    const char *name;
    struct bytes *value; /* keeps a NULL `ptr` if the option is absent */
    bool is_flag;        /* no value follows, so it gets its own name */
};

/* Reads the options from argument `first` on. `options` ends with a NULL name. */
static bool read_options(struct resp_session *s, const struct request *q, uint32_t first,
                         const struct valued_option *options)
{
    for (uint32_t i = first; i < q->argc; i++) {
        const struct valued_option *option = options;
        while (option->name && !arg_is(request_arg(q, i), option->name)) option++;
        struct bytes *value = option->value;
        if (!option->is_flag) i++;
        if (!value || value->ptr || i == q->argc) {
            reply_syntax_error(s);
            return false;
        }
        *value = request_arg(q, i);
    }
    return true;
}

/* QUIPU.RECORD name amount [AT time] [ID id | DATEDID id] [NOWAIT] */
void quipu_record(struct resp_session *s, const struct request *q)
{
    struct meter_event event = { .at_ms = METER_NOW };
    struct bytes at = { 0 }, id = { 0 }, dated_id = { 0 }, no_wait = { 0 };
    const struct valued_option options[] = {
        { "at", &at, false }, { "id", &id, false }, { "datedid", &dated_id, false }, { "nowait", &no_wait, true }, { 0 }
    };
    if (!read_decimal_amount(s, request_arg(q, 2), &event.amount) || !read_options(s, q, 3, options)) return;
    const char *error = NULL;
    bool lacks_offset = false;
    if (at.ptr && !meter_time_parse(at, &event.at_ms, &lacks_offset)) error = "ERR AT must be " TIME_ALLOWED;
    event.is_dated = dated_id.ptr != NULL;
    if (event.is_dated && (!at.ptr || id.ptr)) error = "ERR DATEDID needs AT, and takes the place of ID";
    if (event.is_dated) id = dated_id;
    if (id.ptr && !id_is_valid(id)) error = "ERR an id has 1 to 255 bytes";
    if (error) {
        reply_error(&s->reply, error);
        return;
    }
    const char *denial = event_denial(&s->context, &event);
    if (denial) {
        reply_errorf(&s->reply, "NOPERM %s", denial);
        return;
    }
    event.has_id = id.ptr != NULL;
    if (event.has_id) event.id = request_id_of(id);
    struct record_result result;
    const enum err err = command_record(&s->context, request_key(q), &event, &result);
    if (err == ERR_OK && !no_wait.ptr) command_await_peer(&s->context);
    if (err == ERR_OK && lacks_offset) stats_add(s->service->stats, STAT_times_without_offset, 1);
    const char *no_memory = record_memory_detail(&s->context, err);
    if (no_memory)
        reply_errorf(&s->reply, "OOM %s", memory_report_refusal(s->service, no_memory));
    else if (meter_succeeded(s, err, result.detail))
        reply_integer(&s->reply, !result.is_replay);
}

/* Writes the sum twice: as an integer if it is one, otherwise as a string; and then always as a string. */
static void put_sum(struct reply *r, const char *name, const char *string_name, decimal sum)
{
    struct sum_text room;
    const struct bytes text = sum_format(sum, &room);
    reply_bulk_text(r, name);
    if (sum >= DECIMAL_MIN && sum <= DECIMAL_MAX && decimal_fraction(sum) == 0)
        reply_integer(r, decimal_whole(sum));
    else
        reply_bulk(r, text);
    reply_bulk_text(r, string_name);
    reply_bulk(r, text);
}

static void put_usage(struct resp_session *s, struct bytes name, const struct usage_range *range, decimal total,
                      enum completeness completeness)
{
    struct reply *r = &s->reply;
    const uint32_t count = range->step == STEP_NONE ? 0 : range->count;
    reply_map(r, (completeness == COMPLETE ? 8u : 10u) + (range->round != STEP_NONE));
    reply_bulk_text(r, "name");
    reply_bulk(r, name);
    reply_pair_integer(r, "from", (int64_t)range->bounds_ms[0]);
    reply_pair_integer(r, "to", (int64_t)usage_range_end_ms(range));
    reply_pair_text(r, "step", usage_step_name(range->step));
    if (range->round != STEP_NONE) reply_pair_text(r, "round", usage_step_name(range->round));
    put_sum(r, "total", "total_string", total);
    reply_bulk_text(r, "buckets");
    reply_array(r, count);
    for (uint32_t i = 0; i < count; i++) {
        reply_map(r, 3);
        reply_pair_integer(r, "start", (int64_t)range->bounds_ms[i]);
        put_sum(r, "value", "value_string", range->sums[i]);
    }
    reply_pair_integer(r, "complete", completeness == COMPLETE);
    if (completeness == COMPLETE) return;
    char detail[METER_DETAIL_BYTES];
    incompleteness_describe(&s->context, completeness, detail);
    reply_pair_text(r, "reason", incompleteness_reason(completeness));
    reply_pair_text(r, "detail", detail);
}

/* Reading. A large meter takes several slices, so its name is kept in s->incremental.listing. */

/* `state` is NULL if it could not be allocated. */
static void begin_reading(struct resp_session *s, const struct request *q, incremental_slice *slice, void *state,
                          void (*free_state)(void *state))
{
    if (!state)
        reply_refused(s, ERR_NOMEM);
    else if (incremental_set_key(s, request_key(q)))
        incremental_run(s, slice, state, free_state);
    else
        free_state(state);
}

static void query_free(void *state)
{
    struct meter_query *query = state;
    usage_range_release(&query->range);
    mem_free(query);
}

static bool usage_slice(struct resp_session *s)
{
    struct meter_query *query = s->incremental.state;
    const enum err err = command_usage(&s->context, incremental_key(s), query);
    if (err == ERR_PARTIAL) return false;
    if (meter_succeeded(s, err, query->detail))
        put_usage(s, incremental_key(s).name, &query->range, query->usage.total, query->completeness);
    return true;
}

/* QUIPU.USAGE name from to [STEP step] [TZ zone] [ROUND unit] */
void quipu_usage(struct resp_session *s, const struct request *q)
{
    struct range_words words = { .from = request_arg(q, 2), .to = request_arg(q, 3) };
    const struct valued_option options[] = {
        { "step", &words.step, false }, { "tz", &words.zone, false }, { "round", &words.round, false }, { 0 }
    };
    if (!read_options(s, q, 4, options)) return;
    struct meter_query *query = mem_alloc_zero(1, sizeof *query);
    if (!query) {
        reply_refused(s, ERR_NOMEM);
        return;
    }
    const enum err err = command_begin_usage(&s->context, &words, query);
    if (err == ERR_PARTIAL) {
        consistency_repeat_later(s);
    } else if (meter_succeeded(s, err == ERR_INVALID ? ERR_STALE : err, query->detail)) {
        begin_reading(s, q, usage_slice, query, query_free);
        return;
    }
    query_free(query);
}

struct bucket_list {
    struct meter_scan scan;
    struct buffer leaves;
    struct id_page page;
    struct cursor from;
    bool with_ids, is_read;
    size_t written; /* buckets in the reply so far */
};

static void bucket_list_free(void *state)
{
    struct bucket_list *list = state;
    buffer_release(&list->leaves);
    buffer_release(&list->page.ids);
    mem_free(list);
}

static size_t count_id_fields(const struct id_page *page)
{
    const struct stored_id *ids = (void *)page->ids.ptr;
    size_t fields = 0;
    for (size_t at = 0, count = page->ids.len / sizeof *ids; at < count; at += ids_in_field(ids + at, count - at))
        fields++;
    return fields;
}

static void put_ids(struct reply *r, const struct id_page *page)
{
    const struct stored_id *ids = (void *)page->ids.ptr;
    char text[IDS_TEXT_BYTES_MAX];
    for (size_t at = 0, count = page->ids.len / sizeof *ids, length; at < count; at += length) {
        length = ids_in_field(ids + at, count - at);
        reply_bulk_text(r, ids_field_of(ids[at]).text);
        reply_bulk(r, ids_text_of(ids + at, length, text));
    }
}

/* ERR_PARTIAL if there are more. */
static enum err put_buckets(const struct command_context *c, struct reply *r, struct bucket_list *list)
{
    const struct bucket_amount *leaves = (void *)list->leaves.ptr;
    const size_t count = list->leaves.len / sizeof *leaves, end = list->written + BUCKETS_PER_SLICE;
    if (list->written == 0) {
        reply_array(r, 2);
        reply_bulk_text(r, cursor_format(cursor_next(c, list->from, list->page.cursor)).text);
        reply_array(r, 2 * (count + count_id_fields(&list->page)));
    }
    for (; list->written < count && list->written < end; list->written++) {
        struct sum_text room;
        reply_bulk_text(r, bucket_text_of(leaves[list->written].bucket).text);
        reply_bulk(r, sum_format(leaves[list->written].amount, &room));
    }
    if (list->written < count) return ERR_PARTIAL;
    put_ids(r, &list->page);
    return buffer_end(r->out);
}

static bool buckets_slice(struct resp_session *s)
{
    struct bucket_list *list = s->incremental.state;
    enum err err = list->is_read ? ERR_OK
                                 : command_list_buckets(&s->context, incremental_key(s), &list->scan, &list->leaves,
                                                        list->with_ids ? &list->page : NULL);
    list->is_read = err == ERR_OK;
    if (list->is_read)
        err = put_buckets(&s->context, &(struct reply){ .out = &s->incremental.reply, .version = s->reply.version },
                          list);
    return incremental_end_slice(s, err);
}

/* QUIPU.BUCKETS name cursor [COUNT count] [WITHIDS]. It has the form of HSCAN, but the first page holds all buckets. */
void quipu_buckets(struct resp_session *s, const struct request *q)
{
    const bool with_ids = q->argc % 2 == 0 && arg_is(request_arg(q, q->argc - 1), "withids");
    const bool has_count = q->argc - with_ids == 5 && arg_is(request_arg(q, 3), "count");
    int64_t number;
    struct cursor from;
    if (q->argc - with_ids > 3 && !has_count) {
        reply_syntax_error(s);
        return;
    }
    if (has_count && !read_integer(s, request_arg(q, 4), &number)) return;
    if (!cursor_parse(request_arg(q, 2), &from) || (from.tag != 0 && !with_ids)) {
        reply_error(&s->reply, "ERR invalid cursor");
        return;
    }
    struct bucket_list *list = mem_alloc(sizeof *list);
    if (list) *list = (struct bucket_list){ .from = from, .with_ids = with_ids };
    if (!list || scan_has_page(s, command_resume_ids(&s->context, request_key(q), from, &list->page, &list->is_read)))
        begin_reading(s, q, buckets_slice, list, bucket_list_free);
    else
        bucket_list_free(list);
}

/* QUIPU.ADDIDS name field ids, as QUIPU.BUCKETS lists them */
void quipu_addids(struct resp_session *s, const struct request *q)
{
    struct id_import import;
    uint64_t added;
    if (!ids_field_parse(request_arg(q, 2), &import)) {
        reply_error(&s->reply, "ERR the field is " IDS_PREFIX " and a bucket, as in ids:day:2026-12-01T00:00:00Z");
        return;
    }
    if (!ids_text_parse(request_arg(q, 3), &import)) {
        reply_error(&s->reply, "ERR the ids must be " IDS_ALLOWED);
        return;
    }
    const enum err err = command_add_ids(&s->context, request_key(q), &import, &added);
    if (meter_succeeded(s, err == ERR_TOO_LONG ? ERR_STALE : err, "the meter has no room for more ids of that period"))
        reply_integer(&s->reply, (int64_t)added);
}

/* QUIPU.SETBUCKET name bucket amount [DRYRUN] */
void quipu_setbucket(struct resp_session *s, const struct request *q)
{
    struct bucket_amount bucket;
    char detail[METER_DETAIL_BYTES];
    bool is_set;
    const bool is_dry_run = q->argc == 5 && arg_is(request_arg(q, 4), "dryrun");
    if (q->argc > 4 && !is_dry_run) {
        reply_syntax_error(s);
        return;
    }
    if (!bucket_text_parse(request_arg(q, 2), &bucket.bucket)) {
        reply_error(&s->reply,
                    "ERR a bucket is minute:, hour: or day: and its start in UTC, as in hour:2026-12-01T09:00:00Z");
        return;
    }
    if (!read_decimal_amount(s, request_arg(q, 3), &bucket.amount)) return;
    const enum err err = command_set_bucket(&s->context, request_key(q), bucket, is_dry_run, &is_set, detail);
    if (err == ERR_OK && is_set && !is_dry_run) command_await_peer(&s->context);
    if (meter_succeeded(s, err, detail)) reply_integer(&s->reply, is_set);
}
