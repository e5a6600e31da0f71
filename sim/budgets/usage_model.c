/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/usage_model.h"

#include <stdlib.h>

struct model_use {
    uint32_t key;
    int64_t cost, end_ms;
};

static int64_t used_of(const struct usage_model *m, uint32_t key, int64_t now_ms)
{
    int64_t used = 0;
    for (uint32_t i = 0; i < m->uses_count; i++) {
        if (m->uses[i].key == key && m->uses[i].end_ms > now_ms) used += m->uses[i].cost;
    }
    return used;
}

int64_t usage_model_wait_ms(const struct usage_model *m, const struct budget_step_sent *step, int64_t now_ms)
{
    int64_t at_ms = now_ms;
    for (uint32_t i = 0; i < step->limits_count; i++) {
        const uint32_t key = step_limit_key(step, i);
        const int64_t cost = step->limit_costs[i];
        for (uint32_t u = 0; u < m->uses_count && cost > 0; u++) {
            const struct model_use *use = &m->uses[u];
            if (use->key == key && use->end_ms > at_ms && used_of(m, key, at_ms) + cost > step_limits[i].limit)
                at_ms = use->end_ms;
        }
    }
    return at_ms - now_ms;
}

/* A negative cost comes out of the newest requests. */
static void count_use(struct usage_model *m, struct model_use added)
{
    for (uint32_t i = m->uses_count; added.cost < 0 && i-- > 0;) {
        if (m->uses[i].key != added.key) continue;
        const int64_t sum = m->uses[i].cost + added.cost;
        m->uses[i].cost = sum > 0 ? sum : 0;
        added.cost = sum - m->uses[i].cost;
    }
    if (added.cost <= 0) return;
    m->uses = sim_grow(m->uses, &m->uses_cap, m->uses_count, sizeof *m->uses);
    m->uses[m->uses_count++] = added;
}

static decimal in_minute_of(const struct model_meter *meter, int64_t now_ms)
{
    return meter->minute == now_ms / (int64_t)MINUTE_MS ? meter->in_minute : 0;
}

void usage_model_count(struct usage_model *m, const struct budget_step_sent *step, bool was_reserved, int64_t now_ms)
{
    const decimal amount = step->action == BUDGET_REFUND ? -step->metered : step->metered;
    for (uint32_t i = 0; i < step->limits_count; i++) {
        const struct model_use use = { step_limit_key(step, i), step->limit_costs[i],
                                       now_ms + step_limits[i].window_ms };
        if (use.cost > 0 || was_reserved) count_use(m, use);
    }
    for (uint32_t i = 0; i < step->meters_count; i++) {
        struct model_meter *meter = &m->meters[step->budgets[i]];
        *meter = (struct model_meter){ meter->total + amount, in_minute_of(meter, now_ms) + amount,
                                       now_ms / (int64_t)MINUTE_MS };
    }
}

void usage_model_report(const struct usage_model *m, const struct budget_step_sent *step, int64_t now_ms,
                        struct buffer *reply)
{
    for (uint32_t i = 0; i < STEP_LIMITS; i++)
        reply_add_amount(reply, "used", DECIMAL_ONE * used_of(m, step_limit_key(step, i), now_ms));
    for (uint32_t i = 0; i < MODEL_BUDGETS; i++) {
        reply_add_amount(reply, "meter", m->meters[i].total);
        reply_add_amount(reply, "minute", in_minute_of(&m->meters[i], now_ms));
    }
}

void usage_model_release(struct usage_model *m)
{
    free(m->uses);
}
