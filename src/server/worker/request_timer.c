/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/request_timer.h"

void request_sampler_begin_period(struct request_sampler *s)
{
    s->countdown = 0;
    s->skips = s->samples = 0;
}

void request_timer_start(struct request_timer *t, uint64_t started_us, size_t input_left, struct random *random)
{
    struct request_sampler *s = t->sampler;
    if (t->weight == 0) *t = (struct request_timer){ s, .started_us = started_us, .input_left = input_left };
    t->weight += s->skips + 1;
    /* About sqrt(2n) samples of n requests. Fixed gaps could keep missing one step of a periodic workload. */
    if (++s->samples >= SAMPLER_EXACT) s->skips = (uint32_t)random_below(random, 2 * (s->samples - SAMPLER_EXACT + 1));
    s->countdown = (int32_t)s->skips;
}

bool request_timer_is_released(struct request_timer *t, const struct outbox *out, struct reply_point released)
{
    const bool is_known = t->point.commit > 0 || t->point.round > 0;
    if (!is_known && out->marks_count > 0) t->point = out->marks[out->marks_count - 1].point;
    return reply_point_is_reached(t->point, released);
}

void request_timer_stop(struct request_timer *t, uint64_t now_us)
{
    durations_add(&t->sampler->durations, now_us - t->started_us, t->weight);
    t->weight = 0;
    t->point = (struct reply_point){ 0 };
}
