/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/meter_sums.h"

#include "base/alloc.h"
#include "cli/shard_set.h"
#include "command/bucket_text.h"
#include "command/meter/calendar.h"
#include "command/meter/meters.h"

#include <stdlib.h>

/* A batch must fit the socket's buffer, because the node stops reading while its replies are not read. */
#define BATCH_BYTES (16u << 10)
#define COMMAND_BYTES 96u /* without the name */

/* The file */

struct summed_meter *meter_sums_find(struct meter_sums *s, struct bytes name)
{
    s->lacks_memory = s->lacks_memory || mem_reserve(&s->items, &s->capacity, s->count + 1, sizeof *s->items) != ERR_OK;
    if (s->lacks_memory) return NULL;
    struct seen_entry entry = seen_add(&s->by_name, seen_hash(name, s->seed), 1, s->count);
    if (entry.line == 0) {
        entry.value = s->count;
        s->items[s->count] = (struct summed_meter){ 0 };
        buffer_bytes(&s->items[s->count].name, name);
        s->lacks_memory = s->items[s->count++].name.failed;
    }
    return s->lacks_memory ? NULL : &s->items[entry.value];
}

struct summed_meter *meter_sums_add(struct meter_sums *s, const struct event_row *row, enum sum_kind kind,
                                    uint64_t id_hash)
{
    struct minute_sum sum = { 0, id_hash, (uint32_t)((uint64_t)row->at_ms / MINUTE_MS), kind };
    struct summed_meter *m = meter_sums_find(s, row->name);
    if (!m || m->magnitude > DECIMAL_MAX) return m;
    if (decimal_parse(row->amount, &sum.amount) != ERR_OK) sum.amount = DECIMAL_MAX + 1;
    m->magnitude += sum.amount < 0 ? -sum.amount : sum.amount;
    struct minute_sum *last = m->minutes.len > 0 ? (void *)(m->minutes.ptr + m->minutes.len - sizeof sum) : NULL;
    if (last && id_hash == 0 && last->minute == sum.minute && last->kind == kind)
        last->amount += sum.amount;
    else
        buffer_bytes(&m->minutes, bytes_of(&sum, sizeof sum));
    s->lacks_memory = m->minutes.failed;
    return s->lacks_memory ? NULL : m;
}

static int by_minute(const void *left, const void *right)
{
    const struct minute_sum *a = left, *b = right;
    return (a->minute > b->minute) - (a->minute < b->minute);
}

void meter_sums_sort(struct buffer *minutes)
{
    const size_t size = sizeof(struct minute_sum);
    if (minutes->len > 0) qsort(minutes->ptr, minutes->len / size, size, by_minute);
}

void meter_sums_release(struct meter_sums *s)
{
    for (uint32_t i = 0; i < s->count; i++) {
        buffer_release(&s->items[i].name);
        buffer_release(&s->items[i].minutes);
    }
    mem_free(s->items);
    seen_release(&s->by_name);
    buffer_release(&s->merged);
    buffer_release(&s->periods);
}

/* The node */

bool meter_sums_exchange(struct meter_sums *s, uint32_t *next, meter_step *ask, meter_step *take, void *context)
{
    const uint32_t first = *next;
    for (size_t bytes = 0; *next < s->count && bytes < BATCH_BYTES && !s->sender->node.failed; ++*next) {
        if (!s->items[*next].is_pending) continue;
        ask(context, &s->items[*next]);
        bytes += s->items[*next].name.len + COMMAND_BYTES;
    }
    for (uint32_t i = first; i < *next && !s->sender->node.failed; i++)
        if (s->items[i].is_pending) take(context, &s->items[i]);
    return *next > first && !s->sender->node.failed;
}

void meter_sums_reject(struct meter_sums *s, struct bytes subject, const redisReply *reply)
{
    const char *refusal = event_sender_refusal(reply);
    s->is_refused = refusal != NULL;
    if (refusal) pipeline_fail(&s->sender->node, "%.*s: %s", (int)subject.len, (const char *)subject.ptr, refusal);
    pipeline_reject(&s->sender->node, "a command for a meter", reply);
}

const redisReply *meter_sums_take(struct meter_sums *s, struct bytes subject, int type)
{
    const redisReply *reply = pipeline_read(&s->sender->node);
    if (!reply || reply->type == type) return reply;
    meter_sums_reject(s, subject, reply);
    return NULL;
}

static void ask_range(struct pipeline *node, const struct summed_meter *m, uint64_t from_ms, uint64_t to_ms)
{
    pipeline_key_command(node, "QUIPU.USAGE", 5, buffer_view(&m->name));
    pipeline_integer(node, (int64_t)from_ms);
    pipeline_integer(node, (int64_t)to_ms);
    pipeline_text(node, "STEP");
    pipeline_text(node, "none");
}

void meter_sums_ask_usage(struct meter_sums *s, const struct summed_meter *m)
{
    ask_range(&s->sender->node, m, m->from_ms, m->to_ms);
}

bool meter_sums_total_is(const redisReply *usage, decimal sum)
{
    struct sum_text room;
    return bytes_equal(redis_reply_bytes(redis_reply_field(usage, "total_string")), sum_format(sum, &room));
}

/* A query in a transaction polls no member. */
void meter_sums_ask_local_total(struct meter_sums *s, const struct summed_meter *m)
{
    struct pipeline *node = &s->sender->node;
    const size_t shard = node->shards ? shard_of_key(node->cluster, buffer_view(&m->name)) : 0;
    pipeline_shard_command(node, shard, "MULTI", 0);
    meter_sums_ask_usage(s, m);
    pipeline_shard_command(node, shard, "EXEC", 0);
}

bool meter_sums_take_local_total(struct meter_sums *s, decimal expected)
{
    for (int i = 0; i < 2; i++) (void)pipeline_read(&s->sender->node); /* an error recurs in EXEC's reply */
    const redisReply *results = pipeline_read(&s->sender->node);
    return results && results->elements == 1 && meter_sums_total_is(results->element[0], expected);
}

/* Only the error for a range that needs freed buckets lists them. This range has not ended, so it polls no member. */
void meter_sums_ask_floors(struct meter_sums *s, const struct summed_meter *m)
{
    ask_range(&s->sender->node, m, MINUTE_MS, METER_TIME_MAX - MINUTE_MS);
}

struct meter_times meter_sums_take_floors(struct meter_sums *s, const struct summed_meter *m)
{
    static const char *const labels[RESOLUTIONS] = { "minutes from ", "hours from ", "days from " };
    struct meter_times floors = { 0 };
    const redisReply *reply = pipeline_read(&s->sender->node);
    for (enum resolution r = 0; r < RESOLUTIONS && redis_reply_is_error(reply, ""); r++) {
        const char *label = strstr(reply->str, labels[r]), *text = label ? label + strlen(labels[r]) : "";
        struct parsed_time time = { 0 };
        if (!calendar_parse(bytes_of(text, strcspn(text, ",;")), &time))
            meter_sums_reject(s, buffer_view(&m->name), reply);
        floors.ms[r] = (uint64_t)time.ms;
    }
    return floors;
}

/* Floors only rise, so those that are read last cover all the buckets. */
void meter_sums_ask_periods(struct meter_sums *s, const struct summed_meter *m)
{
    pipeline_key_command(&s->sender->node, "QUIPU.BUCKETS", 2, buffer_view(&m->name));
    pipeline_integer(&s->sender->node, 0);
    meter_sums_ask_floors(s, m);
}

static void take_buckets(struct meter_sums *s, const struct summed_meter *m)
{
    const redisReply *page = meter_sums_take(s, buffer_view(&m->name), REDIS_REPLY_ARRAY);
    bool is_valid = redis_reply_is_page(page);
    for (size_t i = 0; is_valid && i + 1 < page->element[1]->elements; i += 2) {
        redisReply *const *pair = page->element[1]->element + i;
        struct minute_sum sum = { .kind = SUM_ON_NODE };
        struct bucket b = { 0 };
        is_valid = bucket_text_parse(redis_reply_bytes(pair[0]), &b) &&
                   decimal_parse(redis_reply_bytes(pair[1]), &sum.amount) == ERR_OK;
        sum.minute = (uint32_t)(bucket_start_ms(b) / MINUTE_MS);
        buffer_bytes(&s->merged, bytes_of(&sum, sizeof sum));
    }
    if (page && !is_valid) meter_sums_reject(s, buffer_view(&m->name), page);
}

size_t meter_sums_take_periods(struct meter_sums *s, const struct summed_meter *m)
{
    buffer_clear(&s->merged);
    buffer_clear(&s->periods);
    buffer_bytes(&s->merged, buffer_view(&m->minutes));
    take_buckets(s, m);
    const struct meter_times floors = meter_sums_take_floors(s, m);
    meter_sums_sort(&s->merged);
    const struct minute_sum *sums = (const void *)s->merged.ptr;
    struct period_sum *last = NULL;
    for (size_t i = 0; i < s->merged.len / sizeof *sums; i++) {
        const uint64_t ms = sums[i].minute * MINUTE_MS;
        const struct period_sum period = { .start_ms = bucket_start_ms(bucket_at(floors_finest(&floors, ms), ms)) };
        if (period.start_ms < m->from_ms || period.start_ms >= m->to_ms) continue;
        if (!last || last->start_ms != period.start_ms) buffer_bytes(&s->periods, bytes_of(&period, sizeof period));
        if (s->periods.failed) break;
        last = (void *)(s->periods.ptr + s->periods.len - sizeof period);
        last->amounts[sums[i].kind] += sums[i].amount;
        last->was_added |= sums[i].kind == SUM_ADDED;
    }
    if (s->merged.failed || s->periods.failed) pipeline_fail(&s->sender->node, "%s", err_text(ERR_NOMEM));
    return s->sender->node.failed ? 0 : s->periods.len / sizeof *last;
}
