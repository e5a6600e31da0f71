/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/budget_model.h"

#include <stdlib.h>

struct model_amount {
    bool exists;
    decimal amount;
    int64_t at_ms, end_ms; /* end_ms: of a hold, or of a top-up with a TTL */
};

struct model_request {
    uint32_t budgets[MODEL_BUDGETS], count; /* of its first step that had an effect */
    struct model_amount reserved, cost;
    bool is_released;
    struct {
        struct model_amount hold, topup, refund;
    } in[MODEL_BUDGETS];
};

/* A step that has an id. */
struct spending {
    struct budget_model *model;
    const struct budget_step_sent *step;
    struct model_request *request;
    const uint32_t *budgets; /* to which it applies */
    uint32_t count;
    int64_t now_ms;
    struct buffer *reply;
};

#define FOR_EACH_BUDGET(s, b) for (const uint32_t *b = (s)->budgets; b < (s)->budgets + (s)->count; b++)

static decimal held_in(const struct budget_model *m, uint32_t budget)
{
    decimal held = 0;
    for (uint32_t i = 0; i < m->requests_cap; i++) {
        const struct model_amount *hold = &m->requests[i].in[budget].hold;
        if (hold->end_ms > m->budgets[budget].credit.now_ms) held += hold->amount;
    }
    return held;
}

static decimal available_in(const struct budget_model *m, uint32_t budget)
{
    return credit_model_left(&m->budgets[budget].credit) - held_in(m, budget);
}

/* --- Steps with an id. Each returns whether its reply goes on with the available amounts. --- */

static void add_available(struct spending *s, uint32_t budget, decimal available)
{
    buffer_printf(s->reply, BUDGET_NAME_FORMAT, budget);
    reply_add_amount(s->reply, "", available);
}

static bool succeed(struct spending *s, enum budget_state state)
{
    buffer_printf(s->reply, "%s ", budget_state_name(state));
    return true;
}

static bool fail(struct spending *s, const char *code)
{
    buffer_text(s->reply, code);
    return false;
}

static bool has_other_amount(const struct spending *s, const struct model_amount *earlier)
{
    return earlier->exists && earlier->amount != s->step->amount;
}

static struct model_amount amount_of(const struct spending *s)
{
    return (struct model_amount){ true, s->step->amount, s->now_ms, s->step->ttl_ms ? s->now_ms + s->step->ttl_ms : 0 };
}

static bool is_held(const struct spending *s)
{
    return s->request->in[s->budgets[0]].hold.end_ms > s->now_ms;
}

static bool is_refused(struct spending *s)
{
    const struct budget_step_sent *step = s->step;
    const struct budget_model before = *s->model;
    FOR_EACH_BUDGET(s, b)
    {
        struct model_budget *budget = &s->model->budgets[*b];
        if (step->cap > 0) {
            credit_model_purchase(&budget->credit, step->cap - budget->cap);
            budget->cap = step->cap;
            budget->exists = true;
        }
        const decimal available = available_in(s->model, *b) - (step->cap > 0 || step->amount == 0 ? 0 : budget->cap);
        if (available >= step->amount || is_held(s)) continue;
        *s->model = before;
        (void)succeed(s, BUDGET_IS_REFUSED);
        add_available(s, *b, available);
        return true;
    }
    return false;
}

static bool hold(struct spending *s)
{
    FOR_EACH_BUDGET(s, b)
    {
        struct model_amount *h = &s->request->in[*b].hold;
        h->amount = s->request->reserved.amount;
        if (h->end_ms < s->now_ms + s->step->ttl_ms) h->end_ms = s->now_ms + s->step->ttl_ms;
        s->model->budgets[*b].exists = true;
    }
    return succeed(s, BUDGET_IS_HELD);
}

static bool has_ended(const struct model_request *q)
{
    return q->cost.exists || q->is_released;
}

static bool report_end(struct spending *s)
{
    return succeed(s, s->request->cost.exists ? BUDGET_IS_SETTLED : BUDGET_IS_RELEASED);
}

static bool reserve(struct spending *s)
{
    struct model_request *q = s->request;
    if (has_other_amount(s, &q->reserved)) return fail(s, "IDREUSED");
    if (has_ended(q)) return report_end(s);
    if (is_refused(s)) return false;
    q->reserved = amount_of(s);
    q->count = s->count;
    memcpy(q->budgets, s->budgets, s->count * sizeof *q->budgets);
    return hold(s);
}

static bool renew(struct spending *s)
{
    return has_ended(s->request) ? report_end(s) : is_held(s) ? hold(s) : succeed(s, BUDGET_IS_EXPIRED);
}

static bool release(struct spending *s)
{
    s->request->is_released = true;
    FOR_EACH_BUDGET(s, b) s->request->in[*b].hold.end_ms = 0;
    return report_end(s);
}

/* Also a charge. */
static bool settle(struct spending *s)
{
    struct model_request *q = s->request;
    const bool is_charge = s->step->action == BUDGET_CHARGE;
    if (has_other_amount(s, &q->cost)) return fail(s, "IDREUSED");
    if (is_charge && !q->cost.exists && is_refused(s)) return false;
    FOR_EACH_BUDGET(s, b)
    {
        if (q->cost.exists) continue;
        credit_model_pay(&s->model->budgets[*b].credit, s->step->amount);
        s->model->budgets[*b].exists = true;
        q->in[*b].hold.end_ms = 0;
    }
    q->cost = amount_of(s);
    return succeed(s, is_charge ? BUDGET_IS_CHARGED : BUDGET_IS_SETTLED);
}

static bool topup(struct spending *s)
{
    const struct model_amount earlier = s->request->in[s->budgets[0]].topup, credit = amount_of(s);
    if (has_other_amount(s, &earlier)) return fail(s, "IDREUSED");
    FOR_EACH_BUDGET(s, b)
    {
        struct model_budget *budget = &s->model->budgets[*b];
        if (earlier.exists) continue;
        if (credit.end_ms > 0) credit_model_grant(&budget->credit, credit.amount, credit.end_ms);
        if (credit.end_ms == 0) credit_model_purchase(&budget->credit, credit.amount);
        s->request->in[*b].topup = credit;
        budget->exists = true;
    }
    return succeed(s, BUDGET_IS_CREDITED);
}

static bool refund(struct spending *s)
{
    struct model_request *q = s->request;
    const struct model_amount earlier = q->in[s->budgets[0]].refund;
    if (has_other_amount(s, &earlier)) return fail(s, "IDREUSED");
    if (earlier.exists) return succeed(s, BUDGET_IS_REFUNDED);
    if ((q->reserved.exists || has_ended(q)) && s->step->amount > q->cost.amount) return fail(s, "ERR");
    FOR_EACH_BUDGET(s, b)
    {
        if (s->step->amount > s->model->budgets[*b].credit.spent) return fail(s, "ERR");
    }
    FOR_EACH_BUDGET(s, b)
    {
        credit_model_refund(&s->model->budgets[*b].credit, s->step->amount);
        s->model->budgets[*b].exists = true;
        q->in[*b].refund = amount_of(s);
    }
    return succeed(s, BUDGET_IS_REFUNDED);
}

static void spend(struct budget_model *m, const struct budget_step_sent *step, int64_t now_ms, struct buffer *reply)
{
    static bool (*const handlers[])(struct spending *) = {
        [BUDGET_RESERVE] = reserve, [BUDGET_RENEW] = renew, [BUDGET_RELEASE] = release, [BUDGET_SETTLE] = settle,
        [BUDGET_CHARGE] = settle,   [BUDGET_TOPUP] = topup, [BUDGET_REFUND] = refund,
    };
    m->requests = sim_grow(m->requests, &m->requests_cap, step->request, sizeof *m->requests);
    struct model_request *q = &m->requests[step->request];
    struct spending s = { m, step, q, step->budgets, step->count, now_ms, reply };
    q->budgets[0] = step->budgets[0];
    if (step->count < q->count) { /* it names only the first budget of the reservation */
        s.budgets = q->budgets;
        s.count = q->count;
    }
    if (!handlers[step->action](&s)) return;
    for (uint32_t i = 0; i < step->count; i++) add_available(&s, step->budgets[i], available_in(m, step->budgets[i]));
}

/* --- Reading and deleting --- */

static void report_budget(const struct budget_model *m, uint32_t budget, struct buffer *reply)
{
    const struct credit_model *credit = &m->budgets[budget].credit;
    buffer_printf(reply, "name=" BUDGET_NAME_FORMAT " ", budget);
    reply_add_amount(reply, "spent", credit->spent);
    reply_add_amount(reply, "held", held_in(m, budget));
    reply_add_amount(reply, "available", available_in(m, budget));
    reply_add_amount(reply, "cap", m->budgets[budget].cap);
    if (credit->plan.period_ms > 0) {
        reply_add_amount(reply, "allowance", credit->plan.amount);
        buffer_printf(reply, "period=%s tz=UTC start=%lld ", plan_period_name(&credit->plan),
                      (long long)credit->plan.start_ms);
        reply_add_amount(reply, "allowance_left", credit_model_grants_left(credit, true, NULL));
        reply_add_amount(reply, "period_spent", credit->period.spent);
        reply_add_time(reply, "period_start", credit->period.start_ms);
        reply_add_time(reply, "period_end", credit->period.end_ms);
    }
    int64_t end_ms;
    const decimal expiring = credit_model_grants_left(credit, false, &end_ms);
    if (expiring > 0) reply_add_amount(reply, "expiring", expiring);
    reply_add_time(reply, "expires_at", end_ms);
    buffer_u8(reply, '\n');
}

static void report_item(const char *type, uint32_t request, const struct model_amount *item, struct buffer *reply)
{
    buffer_printf(reply, "type=%s id=" REQUEST_ID_FORMAT " ", type, request);
    reply_add_amount(reply, "amount", item->amount);
    reply_add_time(reply, "at", item->at_ms);
    reply_add_time(reply, "expires_at", item->end_ms);
    buffer_u8(reply, '\n');
}

static void report_history(const struct budget_model *m, uint32_t budget, struct buffer *reply)
{
    const struct credit_model *credit = &m->budgets[budget].credit;
    for (uint32_t i = 0; i < m->requests_cap; i++) {
        const struct model_request *q = &m->requests[i];
        if (q->in[budget].hold.end_ms > credit->now_ms) report_item("hold", i, &q->in[budget].hold, reply);
        if (q->in[budget].topup.exists) report_item("topup", i, &q->in[budget].topup, reply);
        if (q->in[budget].refund.exists) report_item("refund", i, &q->in[budget].refund, reply);
    }
    for (uint32_t i = 0; i < lesser(credit->past_count, MODEL_PERIODS_MAX); i++) {
        buffer_text(reply, "type=period ");
        reply_add_time(reply, "start", credit->past[i].start_ms);
        reply_add_time(reply, "end", credit->past[i].end_ms);
        reply_add_amount(reply, "allowance", credit->past[i].allowance);
        reply_add_amount(reply, "spent", credit->past[i].spent);
        buffer_u8(reply, '\n');
    }
}

static void delete_budget(struct budget_model *m, uint32_t budget)
{
    m->budgets[budget] = (struct model_budget){ 0 };
    for (struct model_request *q = m->requests; q && q < m->requests + m->requests_cap; q++) {
        memset(&q->in[budget], 0, sizeof q->in[budget]);
        if (q->budgets[0] != budget) continue;
        q->reserved = q->cost = (struct model_amount){ 0 };
        q->is_released = false;
    }
}

char *budget_model_apply(struct budget_model *m, const struct budget_step_sent *step, int64_t now_ms)
{
    struct buffer reply = { 0 };
    const uint32_t first = step->budgets[0];
    for (uint32_t i = 0; i < MODEL_BUDGETS; i++) {
        credit_model_advance(&m->budgets[i].credit, now_ms);
        if (step->action == BUDGET_LIST && m->budgets[i].exists) report_budget(m, i, &reply);
    }
    if (step->request > 0) spend(m, step, now_ms, &reply);
    const struct model_plan *old = &m->budgets[first].credit.plan, *plan = &step->plan;
    if (step->action == BUDGET_SET &&
        (plan->amount != old->amount || plan->start_ms != old->start_ms || plan->period_ms != old->period_ms)) {
        credit_model_set_plan(&m->budgets[first].credit, step->plan);
        m->budgets[first].exists = true;
    }
    if (step->action == BUDGET_SET || step->action == BUDGET_GET) report_budget(m, first, &reply);
    if (step->action == BUDGET_HISTORY) report_history(m, first, &reply);
    if (step->action == BUDGET_DELETE) {
        const bool has_existed = m->budgets[first].exists;
        delete_budget(m, first);
        if (!has_existed) return NULL; /* it may have remembered a release */
        buffer_text(&reply, "deleted ");
    }
    return reply_finish(&reply);
}

void budget_model_release(struct budget_model *m)
{
    free(m->requests);
}
