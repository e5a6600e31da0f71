/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/credit_model.h"

static decimal least(decimal a, decimal b)
{
    return a < b ? a : b;
}

static decimal left_of(const struct model_grant *g)
{
    return g->amount - least(g->paid, g->amount);
}

static decimal purchased_left(const struct credit_model *m)
{
    return m->purchased - m->paid_recently - m->paid_earlier;
}

decimal credit_model_grants_left(const struct credit_model *m, bool of_allowance, int64_t *ret_end_ms)
{
    decimal left = 0;
    int64_t end_ms = 0;
    for (const struct model_grant *g = m->grants; g < m->grants + m->count; g++) {
        if (g->is_allowance != of_allowance) continue;
        if (left == 0 && left_of(g) > 0) end_ms = g->end_ms;
        left += left_of(g);
    }
    if (ret_end_ms) *ret_end_ms = end_ms;
    return left;
}

decimal credit_model_left(const struct credit_model *m)
{
    const decimal left =
        purchased_left(m) + credit_model_grants_left(m, true, NULL) + credit_model_grants_left(m, false, NULL);
    REQUIRE(m->granted == m->spent + left + m->lapsed);
    return left;
}

/* --- Costs and refunds --- */

/* Returns what they cannot pay. */
static decimal pay_from_grants(struct credit_model *m, decimal cost)
{
    for (struct model_grant *g = m->grants; g < m->grants + m->count; g++) {
        const decimal part = least(cost, left_of(g));
        g->paid += part;
        cost -= part;
    }
    return cost;
}

/* Lowers *paid by up to *amount, which keeps the rest. */
static void give_back(decimal *paid, decimal *amount)
{
    const decimal part = least(*amount, *paid > 0 ? *paid : 0);
    *paid -= part;
    *amount -= part;
}

static void pay_debt(struct credit_model *m)
{
    const decimal debt = -least(purchased_left(m), 0);
    decimal paid = debt - pay_from_grants(m, debt);
    give_back(&m->paid_recently, &paid);
    m->paid_earlier -= paid;
}

void credit_model_pay(struct credit_model *m, decimal cost)
{
    m->spent += cost;
    m->period.spent += cost;
    m->paid_recently += pay_from_grants(m, cost);
}

void credit_model_refund(struct credit_model *m, decimal amount)
{
    m->spent -= amount;
    m->period.spent -= least(amount, m->period.spent);
    give_back(&m->paid_recently, &amount);
    for (uint32_t i = m->count; i-- > 0;) {
        struct model_grant *g = &m->grants[i];
        m->lapsed += least(amount, g->paid - least(g->paid, g->amount)); /* paid before the allowance was lowered */
        give_back(&g->paid, &amount);
    }
    give_back(&m->paid_earlier, &amount);
    m->lapsed += amount;
    pay_debt(m);
}

/* --- Credit --- */

void credit_model_purchase(struct credit_model *m, decimal amount)
{
    m->granted += amount;
    m->purchased += amount;
    pay_debt(m);
}

/* Of two that end together, the older one pays first. */
static void add_grant(struct credit_model *m, struct model_grant g)
{
    uint32_t at = 0;
    REQUIRE(m->count < MODEL_GRANTS_MAX);
    while (at < m->count && m->grants[at].end_ms <= g.end_ms) at++;
    memmove(&m->grants[at + 1], &m->grants[at], (m->count++ - at) * sizeof g);
    m->grants[at] = g;
    m->granted += left_of(&g);
    pay_debt(m);
}

static struct model_grant end_grant(struct credit_model *m, uint32_t at)
{
    const struct model_grant g = m->grants[at];
    memmove(&m->grants[at], &m->grants[at + 1], (--m->count - at) * sizeof g);
    m->lapsed += left_of(&g);
    return g;
}

static void note_beginning(struct credit_model *m)
{
    m->paid_earlier += m->paid_recently;
    m->paid_recently = 0;
}

void credit_model_grant(struct credit_model *m, decimal amount, int64_t end_ms)
{
    note_beginning(m);
    add_grant(m, (struct model_grant){ end_ms, amount, 0, false });
}

/* Gives the current period the plan's amount and end. */
static void apply_plan(struct credit_model *m, decimal paid)
{
    const struct model_plan *plan = &m->plan;
    const bool has_started = m->now_ms >= plan->start_ms;
    const int64_t start_ms = m->now_ms - (m->now_ms - plan->start_ms) % plan->period_ms;
    if (has_started && m->period.start_ms == 0) m->period.start_ms = start_ms;
    m->period.end_ms = has_started ? start_ms + plan->period_ms : plan->start_ms;
    m->period.allowance = has_started ? plan->amount : 0;
    add_grant(m, (struct model_grant){ m->period.end_ms, m->period.allowance, paid, true });
}

static void begin_period(struct credit_model *m)
{
    if (m->period.start_ms > 0 && m->period.spent > 0) m->past[m->past_count++ % MODEL_PERIODS_MAX] = m->period;
    m->period = (struct model_period){ 0 };
    note_beginning(m);
    apply_plan(m, 0);
}

void credit_model_set_plan(struct credit_model *m, struct model_plan plan)
{
    uint32_t at = 0;
    while (at < m->count && !m->grants[at].is_allowance) at++;
    m->plan = plan;
    if (at < m->count)
        apply_plan(m, end_grant(m, at).paid);
    else
        begin_period(m);
}

void credit_model_advance(struct credit_model *m, int64_t now_ms)
{
    REQUIRE(now_ms >= m->now_ms);
    while (m->count > 0 && m->grants[0].end_ms <= now_ms) {
        m->now_ms = m->grants[0].end_ms;
        if (end_grant(m, 0).is_allowance) begin_period(m);
    }
    m->now_ms = now_ms;
}
