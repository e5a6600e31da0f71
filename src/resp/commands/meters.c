/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/commands/meters.h"

#include "command/bucket_text.h"
#include "command/meter/meters.h"
#include "resp/commands/counter.h"
#include "resp/consistency.h"

/* These three reply with the error, and then return false. */
static bool meter_succeeded(struct resp_session *s, enum err err, const char *detail)
{
    if (err != ERR_STALE) return succeeded(s, err);
    reply_errorf(&s->reply, "ERR %s", detail);
    return false;
}

static bool read_decimal_amount(struct resp_session *s, struct bytes text, decimal *ret_amount)
{
    if (decimal_parse(text, ret_amount) == ERR_OK) return true;
    reply_error(&s->reply, "ERR the amount must be " AMOUNT_ALLOWED);
    return false;
}

/* Two options with a value each, from this argument on. An absent one keeps a NULL `ptr`. */
static bool read_options(struct resp_session *s, const struct request *q, uint32_t first, const char *name_a,
                         struct bytes *a, const char *name_b, struct bytes *b)
{
    for (uint32_t i = first; i < q->argc; i += 2) {
        struct bytes *value = arg_is(request_arg(q, i), name_a) ? a : arg_is(request_arg(q, i), name_b) ? b : NULL;
        if (!value || value->ptr || i + 1 == q->argc) {
            reply_syntax_error(s);
            return false;
        }
        *value = request_arg(q, i + 1);
    }
    return true;
}

/* QUIPU.RECORD name amount [AT time] [ID id] */
void quipu_record(struct resp_session *s, const struct request *q)
{
    struct meter_event event = { .at_ms = METER_NOW };
    struct bytes at = { 0 }, id = { 0 };
    if (!read_decimal_amount(s, request_arg(q, 2), &event.amount) || !read_options(s, q, 3, "at", &at, "id", &id))
        return;
    const char *wrong = NULL;
    if (at.ptr && !meter_time_parse(at, &event.at_ms)) wrong = "ERR AT must be " TIME_ALLOWED;
    if (id.ptr && !id_is_valid(id)) wrong = "ERR an id has 1 to 255 bytes";
    if (wrong) {
        reply_error(&s->reply, wrong);
        return;
    }
    event.has_id = id.ptr != NULL;
    if (event.has_id) event.id = request_id_of(id);
    struct record_result result;
    const enum err err = command_record(&s->context, request_key(q), &event, &result);
    const char *no_memory = record_memory_detail(&s->context, err);
    if (no_memory)
        reply_errorf(&s->reply, "OOM %s", no_memory);
    else if (meter_succeeded(s, err, result.detail))
        reply_integer(&s->reply, !result.is_replay);
}

/* An integer if it is one, and otherwise text; then always text. */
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

static void put_integer(struct reply *r, const char *name, uint64_t value)
{
    reply_bulk_text(r, name);
    reply_integer(r, (int64_t)value);
}

static void put_text(struct reply *r, const char *name, const char *text)
{
    reply_bulk_text(r, name);
    reply_bulk_text(r, text);
}

static void put_usage(struct resp_session *s, struct bytes name, const struct usage_range *range, decimal total,
                      enum completeness completeness)
{
    struct reply *r = &s->reply;
    const uint32_t count = range->step == STEP_NONE ? 0 : range->count;
    reply_map(r, completeness == COMPLETE ? 8 : 10);
    reply_bulk_text(r, "name");
    reply_bulk(r, name);
    put_integer(r, "from", range->bounds_ms[0]);
    put_integer(r, "to", usage_range_end_ms(range));
    put_text(r, "step", usage_step_name(range->step));
    put_sum(r, "total", "total_string", total);
    reply_bulk_text(r, "buckets");
    reply_array(r, count);
    for (uint32_t i = 0; i < count; i++) {
        reply_map(r, 3);
        put_integer(r, "start", range->bounds_ms[i]);
        put_sum(r, "value", "value_string", range->sums[i]);
    }
    put_integer(r, "complete", completeness == COMPLETE);
    if (completeness == COMPLETE) return;
    char detail[METER_DETAIL_BYTES];
    incompleteness_describe(&s->context, completeness, detail);
    put_text(r, "reason", incompleteness_reason(completeness));
    put_text(r, "detail", detail);
}

/* QUIPU.USAGE name from to [STEP step] [TZ zone] */
void quipu_usage(struct resp_session *s, const struct request *q)
{
    struct range_words words = { .from = request_arg(q, 2), .to = request_arg(q, 3) };
    struct usage_range range;
    struct usage usage;
    enum completeness completeness;
    char detail[METER_DETAIL_BYTES];
    if (!read_options(s, q, 4, "step", &words.step, "tz", &words.zone)) return;
    enum err err = command_read_range(&s->context, &words, &range, detail);
    if (!meter_succeeded(s, err == ERR_INVALID ? ERR_STALE : err, detail)) return;
    err = command_confirm_range(&s->context, &range, &completeness);
    if (err == ERR_OK) err = command_usage(&s->context, request_key(q), &range, &completeness, &usage, detail);
    if (err == ERR_PARTIAL)
        consistency_repeat_later(s);
    else if (meter_succeeded(s, err, detail))
        put_usage(s, request_arg(q, 1), &range, usage.total, completeness);
    usage_range_release(&range);
}

/* QUIPU.BUCKETS name cursor [COUNT count]. It has the form of HSCAN, but the first page holds everything. */
void quipu_buckets(struct resp_session *s, const struct request *q)
{
    struct bytes count = { 0 };
    int64_t number;
    if (!read_options(s, q, 3, "count", &count, "count", &count) || (count.ptr && !read_integer(s, count, &number)))
        return;
    if (!bytes_equal(request_arg(q, 2), bytes_of_text("0"))) {
        reply_error(&s->reply, "ERR invalid cursor");
        return;
    }
    struct buffer leaves = { 0 };
    if (succeeded(s, command_list_buckets(&s->context, request_key(q), &leaves))) {
        const struct bucket_amount *leaf = (void *)leaves.ptr;
        reply_array(&s->reply, 2);
        reply_bulk_text(&s->reply, "0");
        reply_array(&s->reply, 2 * (leaves.len / sizeof *leaf));
        for (size_t i = 0; i < leaves.len / sizeof *leaf; i++) {
            struct sum_text room;
            reply_bulk_text(&s->reply, bucket_text_of(leaf[i].bucket).text);
            reply_bulk(&s->reply, sum_format(leaf[i].amount, &room));
        }
    }
    buffer_release(&leaves);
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
    if (meter_succeeded(s, err, detail)) reply_integer(&s->reply, is_set);
}
