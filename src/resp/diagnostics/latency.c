/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/diagnostics/latency.h"

#include "resp/handler.h"
#include "resp/shared.h"

static const char *const event_names[LATENCY_EVENT_COUNT] = {
    [LATENCY_COMMAND] = "command",
    [LATENCY_FSYNC] = "aof-fsync-always",
    [LATENCY_BACKGROUND_FSYNC] = "aof-fsync-background",
};

static struct latency_sample *newest(struct latency_series *series)
{
    return &series->samples[(series->count - 1) % LATENCY_SAMPLES_MAX];
}

void latency_record(struct latency *l, enum latency_event event, uint64_t wall_us, uint64_t us)
{
    const struct latency_sample sample = { wall_us / 1000000, us / 1000 };
    struct latency_series *series = &l->series[event];
    spinlock_take(&l->lock);
    const bool is_new_second = series->count == 0 || newest(series)->at_s != sample.at_s;
    series->count += is_new_second;
    if (is_new_second || sample.ms > newest(series)->ms) *newest(series) = sample;
    if (sample.ms > series->max_ms) series->max_ms = sample.ms;
    spinlock_give(&l->lock);
}

static struct latency_series copy_series(struct latency *l, uint32_t event)
{
    spinlock_take(&l->lock);
    const struct latency_series copy = l->series[event];
    spinlock_give(&l->lock);
    return copy;
}

static void put_sample(struct reply *r, const struct latency_sample *sample)
{
    reply_integer(r, (int64_t)sample->at_s);
    reply_integer(r, (int64_t)sample->ms);
}

void latency_latest(struct resp_session *s, const struct request *q)
{
    (void)q;
    struct latency_series all[LATENCY_EVENT_COUNT];
    uint32_t count = 0;
    for (uint32_t event = 0; event < LATENCY_EVENT_COUNT; event++) {
        all[event] = copy_series(&s->service->resp->latency, event);
        count += all[event].count > 0;
    }
    reply_array(&s->reply, count);
    for (uint32_t event = 0; event < LATENCY_EVENT_COUNT; event++) {
        if (all[event].count == 0) continue;
        reply_array(&s->reply, 4);
        reply_bulk_text(&s->reply, event_names[event]);
        put_sample(&s->reply, newest(&all[event]));
        reply_integer(&s->reply, (int64_t)all[event].max_ms);
    }
}

void latency_history(struct resp_session *s, const struct request *q)
{
    struct latency_series series = { 0 };
    for (uint32_t event = 0; event < LATENCY_EVENT_COUNT; event++) {
        if (request_has_word(q, event_names[event])) series = copy_series(&s->service->resp->latency, event);
    }
    const uint64_t kept = series.count < LATENCY_SAMPLES_MAX ? series.count : LATENCY_SAMPLES_MAX;
    reply_array(&s->reply, kept);
    for (uint64_t i = series.count - kept; i < series.count; i++) {
        reply_array(&s->reply, 2);
        put_sample(&s->reply, &series.samples[i % LATENCY_SAMPLES_MAX]);
    }
}

void latency_reset(struct resp_session *s, const struct request *q)
{
    struct latency *l = &s->service->resp->latency;
    int64_t count = 0;
    for (uint32_t event = 0; event < LATENCY_EVENT_COUNT; event++) {
        if (q->argc > 2 && !request_has_word(q, event_names[event])) continue;
        spinlock_take(&l->lock);
        count += l->series[event].count > 0;
        l->series[event].count = l->series[event].max_ms = 0;
        spinlock_give(&l->lock);
    }
    reply_integer(&s->reply, count);
}
