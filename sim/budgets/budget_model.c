/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/budget_model.h"

#include "command/budget/words.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

struct model_amount {
    bool exists;
    decimal amount;
    int64_t at_ms, end_ms; /* end_ms: of a hold, or of a top-up with a TTL */
    uint32_t meters_count;
    decimal metered;
};

struct model_request {
    uint32_t budgets[MODEL_BUDGETS], count; /* of its first step that had an effect */
    struct model_amount reserved, cost;
    bool is_released, had_cap;
    struct {
        struct model_amount topup, refund, lapsed;
        struct model_revocation {
            struct model_amount taken;
            decimal asked;
        } revocations[REVOKE_IDS + 1]; /* by revoke_id */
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

static struct credit_model *credit_of(const struct spending *s, uint32_t budget)
{
    return &s->model->budgets[budget].credit;
}

static void note_change(struct budget_model *m, uint32_t budget)
{
    m->budgets[budget].exists = true;
    m->changed_budgets |= 1u << budget;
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
    buffer_printf(s->reply, "%s ", code);
    return false;
}

/* A resend may leave out the meters. */
static bool differs_from(const struct spending *s, const struct model_amount *earlier)
{
    const struct budget_step_sent *step = s->step;
    const bool has_other_meters = step->meters_count != earlier->meters_count || step->metered != earlier->metered;
    return earlier->exists && (earlier->amount != step->amount || (step->meters_count > 0 && has_other_meters));
}

static struct model_amount amount_of(const struct spending *s)
{
    const struct budget_step_sent *step = s->step;
    const int64_t end_ms = step->expires_ms ? step->expires_ms : step->ttl_ms ? s->now_ms + step->ttl_ms : 0;
    return (struct model_amount){ true, step->amount, s->now_ms, end_ms, step->meters_count, step->metered };
}

static bool is_held(const struct spending *s)
{
    return credit_model_find_hold(credit_of(s, s->budgets[0]), s->step->request) != NULL;
}

static bool refuse(struct spending *s, enum budget_state state, uint32_t budget, decimal amount)
{
    (void)succeed(s, state);
    add_available(s, budget, amount);
    s->model->tally->checks[CHECK_BUDGET_BUSY] += state == BUDGET_IS_BUSY;
    return false;
}

static bool meets_full_ledger(struct spending *s)
{
    if (s->step->meets_full_ledger) buffer_text(s->reply, LEDGER_FULL_WORD);
    s->model->tally->checks[CHECK_LEDGER_REFUSED] += s->step->meets_full_ledger;
    return s->step->meets_full_ledger;
}

static bool admit(struct spending *s)
{
    const struct budget_step_sent *step = s->step;
    if (meets_full_ledger(s)) return false;
    FOR_EACH_BUDGET(s, b)
    {
        const decimal offer = credit_model_offer(credit_of(s, *b), step->amount, step->cap);
        if (offer < step->amount) return refuse(s, BUDGET_IS_REFUSED, *b, offer);
    }
    const int64_t wait_ms = usage_model_wait_ms(&s->model->usage, step, s->now_ms);
    if (wait_ms > 0 && !s->request->reserved.exists) {
        (void)succeed(s, BUDGET_IS_LIMITED);
        reply_add_amount(s->reply, "wait_ms", DECIMAL_ONE * wait_ms);
        s->model->tally->checks[CHECK_BUDGET_LIMITED]++;
        return false;
    }
    FOR_EACH_BUDGET(s, b)
    {
        const uint32_t holds = credit_of(s, *b)->holds_count;
        if (step->max_holds > 0 && holds >= step->max_holds) return refuse(s, BUDGET_IS_BUSY, *b, DECIMAL_ONE * holds);
    }
    FOR_EACH_BUDGET(s, b) credit_model_admit(credit_of(s, *b), step->amount, step->cap);
    return true;
}

/* When the step first takes effect. */
static void count_usage(struct spending *s)
{
    const struct budget_step_sent *step = s->step;
    usage_model_count(&s->model->usage, step, s->request->reserved.exists, s->now_ms);
    s->model->tally->checks[CHECK_BUDGET_METERED] += step->meters_count > 0;
    for (uint32_t i = 0; step->action != BUDGET_RESERVE && i < MODEL_BUDGETS; i++) {
        const decimal missing = (i < s->count ? step->amount : 0) - (i < step->meters_count ? step->metered : 0);
        s->model->budgets[step->budgets[i]].unmetered += step->action == BUDGET_REFUND ? -missing : missing;
    }
}

static void note_resend(const struct spending *s)
{
    s->model->tally->checks[CHECK_BUDGET_RESENT] += usage_model_wait_ms(&s->model->usage, s->step, s->now_ms) > 0;
}

static bool hold(struct spending *s)
{
    FOR_EACH_BUDGET(s, b)
    {
        credit_model_hold(credit_of(s, *b), s->step->request, s->request->reserved.amount, s->now_ms + s->step->ttl_ms);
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
    if (differs_from(s, &q->reserved)) return fail(s, "IDREUSED");
    if (has_ended(q)) return report_end(s);
    if (!is_held(s) && !admit(s)) return false;
    FOR_EACH_BUDGET(s, b)
    {
        if (is_held(s) && s->step->cap.is_given) credit_model_resend_cap(credit_of(s, *b), s->step->cap.amount);
    }
    if (q->reserved.exists)
        note_resend(s);
    else
        count_usage(s);
    if (!q->reserved.exists) q->had_cap = s->step->cap.is_given;
    q->reserved = amount_of(s);
    q->count = s->count;
    memcpy(q->budgets, s->budgets, s->count * sizeof *q->budgets);
    return hold(s);
}

/* It may use each budget's latest cap if the reservation had one. */
static bool raise_hold(struct spending *s, decimal increase)
{
    if (meets_full_ledger(s)) return false;
    FOR_EACH_BUDGET(s, b)
    {
        const struct model_cap cap = { true, s->request->had_cap ? credit_of(s, *b)->cap : 0 };
        const decimal offer = credit_model_offer(credit_of(s, *b), increase, cap);
        if (offer < increase) return refuse(s, BUDGET_IS_REFUSED, *b, offer);
    }
    FOR_EACH_BUDGET(s, b) credit_model_raise(credit_of(s, *b), s->step->request, s->step->amount);
    return hold(s);
}

static bool renew(struct spending *s)
{
    if (has_ended(s->request)) return report_end(s);
    if (!is_held(s)) return succeed(s, BUDGET_IS_EXPIRED);
    const decimal held = credit_model_find_hold(credit_of(s, s->budgets[0]), s->step->request)->amount;
    return s->step->has_amount && s->step->amount > held ? raise_hold(s, s->step->amount - held) : hold(s);
}

static bool release(struct spending *s)
{
    s->request->is_released |= !s->request->cost.exists;
    FOR_EACH_BUDGET(s, b) credit_model_settle(credit_of(s, *b), s->step->request, 0);
    return report_end(s);
}

/* Also a charge. */
static bool settle(struct spending *s)
{
    struct model_request *q = s->request;
    const bool is_charge = s->step->action == BUDGET_CHARGE;
    const enum budget_state state = is_charge ? BUDGET_IS_CHARGED : BUDGET_IS_SETTLED;
    if (differs_from(s, &q->cost)) return fail(s, "IDREUSED");
    if (is_charge && q->cost.exists) note_resend(s);
    if (q->cost.exists) return succeed(s, state);
    if (is_charge && !admit(s)) return false;
    FOR_EACH_BUDGET(s, b)
    {
        credit_model_settle(credit_of(s, *b), s->step->request, s->step->amount);
        note_change(s->model, *b);
    }
    count_usage(s);
    q->cost = amount_of(s);
    return succeed(s, state);
}

static bool topup(struct spending *s)
{
    const struct model_amount earlier = s->request->in[s->budgets[0]].topup, credit = amount_of(s);
    if (differs_from(s, &earlier)) return fail(s, "IDREUSED");
    FOR_EACH_BUDGET(s, b)
    {
        struct model_budget *budget = &s->model->budgets[*b];
        if (earlier.exists) continue;
        if (credit.end_ms > 0) credit_model_grant(&budget->credit, s->step->request, credit.amount, credit.end_ms);
        if (credit.end_ms == 0) credit_model_purchase(&budget->credit, s->step->request, credit.amount);
        s->request->in[*b].topup = credit;
        note_change(s->model, *b);
    }
    return succeed(s, BUDGET_IS_CREDITED);
}

static bool revoke_topup(struct spending *s)
{
    struct model_request *q = s->request;
    const decimal asked = s->step->has_amount ? s->step->amount : MODEL_EVERYTHING;
    if (!q->in[s->budgets[0]].topup.exists) return fail(s, budget_state_name(BUDGET_IS_ABSENT));
    FOR_EACH_BUDGET(s, b)
    {
        const struct model_revocation *earlier = &q->in[*b].revocations[s->step->revoke_id];
        if (earlier->taken.exists && earlier->asked != asked) return fail(s, "IDREUSED");
    }
    FOR_EACH_BUDGET(s, b)
    {
        struct model_revocation *revocation = &q->in[*b].revocations[s->step->revoke_id];
        if (revocation->taken.exists) continue;
        const decimal taken = credit_model_revoke(credit_of(s, *b), s->step->request, asked);
        *revocation = (struct model_revocation){ { true, -taken, .at_ms = s->now_ms }, asked };
        s->model->changed_budgets |= 1u << *b;
        s->model->tally->checks[CHECK_BUDGET_REVOKED] += taken > 0;
    }
    return succeed(s, BUDGET_IS_REVOKED);
}

static bool refund(struct spending *s)
{
    struct model_request *q = s->request;
    const struct model_amount earlier = q->in[s->budgets[0]].refund;
    if (differs_from(s, &earlier)) return fail(s, "IDREUSED");
    if (earlier.exists) return succeed(s, BUDGET_IS_REFUNDED);
    if ((q->reserved.exists || has_ended(q)) && s->step->amount > q->cost.amount) return fail(s, "ERR");
    FOR_EACH_BUDGET(s, b)
    {
        if (s->step->amount > s->model->budgets[*b].credit.spent) return fail(s, "ERR");
    }
    FOR_EACH_BUDGET(s, b)
    {
        const decimal lapsed = credit_model_refund(credit_of(s, *b), s->step->amount, s->step->is_to_topups);
        q->in[*b].lapsed = (struct model_amount){ lapsed > 0, -lapsed, .at_ms = s->now_ms };
        note_change(s->model, *b);
        q->in[*b].refund = amount_of(s);
    }
    count_usage(s);
    return succeed(s, BUDGET_IS_REFUNDED);
}

/* A resend does not open its meters, so one of the wrong type only makes them differ from the first attempt's. */
static bool is_valid(struct spending *s)
{
    const struct budget_step_sent *step = s->step;
    const struct model_request *q = s->request;
    const bool is_resent = step->action == BUDGET_REFUND ? q->in[s->budgets[0]].refund.exists : q->cost.exists;
    if (!step->limit_flaw && !step->meter_flaw) return true;
    if (step->meter_flaw == FLAW_TYPE && is_resent) return fail(s, "IDREUSED");
    if (step->limit_flaw) buffer_printf(s->reply, "limits[%u] ", step->limits_count);
    if (step->meter_flaw) buffer_printf(s->reply, "meters[%u] ", step->meters_count);
    s->model->tally->checks[CHECK_BUDGET_INVALID]++;
    return false;
}

static bool is_replay(const struct spending *s)
{
    const struct model_request *q = s->request;
    const enum budget_action action = s->step->action;
    if (action == BUDGET_RESERVE) return q->reserved.exists;
    if (action == BUDGET_RELEASE) return q->is_released;
    if (action == BUDGET_SETTLE || action == BUDGET_CHARGE) return q->cost.exists;
    bool has_run = action != BUDGET_RENEW;
    FOR_EACH_BUDGET(s, b)
    {
        has_run &= (action == BUDGET_TOPUP    ? q->in[*b].topup
                    : action == BUDGET_REFUND ? q->in[*b].refund
                                              : q->in[*b].revocations[s->step->revoke_id].taken)
                       .exists;
    }
    return has_run;
}

static void spend(struct budget_model *m, const struct budget_step_sent *step, int64_t now_ms, struct buffer *reply)
{
    static bool (*const handlers[])(struct spending *) = {
        [BUDGET_RESERVE] = reserve, [BUDGET_RENEW] = renew, [BUDGET_RELEASE] = release, [BUDGET_SETTLE] = settle,
        [BUDGET_CHARGE] = settle,   [BUDGET_TOPUP] = topup, [BUDGET_REFUND] = refund,   [BUDGET_REVOKE] = revoke_topup,
    };
    m->requests = sim_grow(m->requests, &m->requests_cap, step->request, sizeof *m->requests);
    struct model_request *q = &m->requests[step->request];
    struct spending s = { m, step, q, step->budgets, step->count, now_ms, reply };
    q->budgets[0] = step->budgets[0];
    if (step->count < q->count) { /* it names only the first budget of the reservation */
        s.budgets = q->budgets;
        s.count = q->count;
    }
    const bool is_replayed = is_replay(&s);
    if (!is_valid(&s) || !handlers[step->action](&s)) return;
    for (uint32_t i = 0; i < step->count; i++)
        add_available(&s, step->budgets[i], credit_model_available(credit_of(&s, step->budgets[i])));
    if (is_replayed) buffer_text(reply, REPLAYED_WORD);
    m->tally->checks[CHECK_BUDGET_REPLAYED] += is_replayed;
}

/* --- Plans --- */

static struct model_plan_call plan_call_of(const struct budget_step_sent *step)
{
    return (struct model_plan_call){ step->plan, step->start, step->as_of_ms };
}

static enum budget_state create_budget(struct model_budget *b, const struct budget_step_sent *step)
{
    if (step->is_dry_run) return BUDGET_IS_CREATED;
    (void)plan_model_update(&b->plans, &b->credit, plan_call_of(step), false);
    credit_model_import_cost(&b->credit, step->period_spent);
    if (step->expires_ms > 0) credit_model_grant(&b->credit, MODEL_IMPORT, step->amount, step->expires_ms);
    if (step->expires_ms == 0) credit_model_purchase(&b->credit, MODEL_IMPORT, step->amount);
    b->unmetered += step->period_spent;
    b->imported = step->amount;
    b->imported_ms = b->credit.now_ms;
    b->imported_end_ms = step->expires_ms;
    b->exists = true;
    return BUDGET_IS_CREATED;
}

static const char *import_budget(struct budget_model *m, const struct budget_step_sent *step)
{
    struct model_budget *b = &m->budgets[step->budgets[0]];
    if (!b->exists && step->period_spent > 0 && step->plan.start_ms > b->credit.now_ms) return "ERR";
    m->tally->checks[CHECK_BUDGET_IMPORTED] += !b->exists && !step->is_dry_run;
    if (!b->exists && !step->is_dry_run) m->changed_budgets = 1u << step->budgets[0];
    if (!b->exists) return budget_state_name(create_budget(b, step));
    if (!step->updates)
        return budget_state_name(step->amount != 0 && b->imported == 0 ? BUDGET_IS_UNCREDITED : BUDGET_IS_UNCHANGED);
    const enum plan_outcome outcome = plan_model_update(&b->plans, &b->credit, plan_call_of(step), step->is_dry_run);
    if (outcome == PLAN_CHANGED && !step->is_dry_run) note_change(m, step->budgets[0]);
    return budget_state_name(outcome == PLAN_CHANGED   ? BUDGET_IS_UPDATED
                             : outcome == PLAN_SKIPPED ? BUDGET_IS_SKIPPED
                                                       : BUDGET_IS_UNCHANGED);
}

/* --- Reading and deleting --- */

static void report_plan(const char *prefix, const struct model_plan *plan, struct buffer *reply)
{
    buffer_text(reply, prefix);
    reply_add_amount(reply, "allowance", plan->amount);
    buffer_printf(reply, "%speriod=%s %stz=UTC %s", prefix, plan_period_name(plan), prefix, prefix);
    const int64_t start_ms = prefix[0] ? plan->switch_ms : plan->start_ms;
    if (plan->has_dated_start || start_ms != plan->start_ms)
        reply_add_time(reply, "start", start_ms);
    else
        buffer_printf(reply, "start=%lld ", (long long)start_ms);
}

static void report_budget(const struct budget_model *m, uint32_t budget, struct model_cap cap, struct buffer *reply)
{
    const struct credit_model *credit = &m->budgets[budget].credit;
    buffer_printf(reply, "name=" BUDGET_NAME_FORMAT " ", budget);
    reply_add_amount(reply, "spent", credit->spent);
    reply_add_amount(reply, "held", credit_model_held(credit));
    reply_add_amount(reply, "available",
                     cap.is_given ? credit_model_available_with(credit, cap.amount) : credit_model_available(credit));
    reply_add_amount(reply, "cap", cap.is_given ? cap.amount : credit->cap);
    if (credit->plan.period_ms > 0) {
        report_plan("", &credit->plan, reply);
        reply_add_amount(reply, "allowance_left", credit_model_grants_left(credit, true, NULL));
        reply_add_amount(reply, "period_spent", credit->period.spent);
        reply_add_time(reply, "period_start", credit->period.start_ms);
        reply_add_time(reply, "period_end", credit->period.end_ms);
    }
    if (credit->next_plan.period_ms > 0) report_plan("next_", &credit->next_plan, reply);
    int64_t end_ms;
    const decimal expiring = credit_model_grants_left(credit, false, &end_ms);
    if (expiring > 0) reply_add_amount(reply, "expiring", expiring);
    reply_add_time(reply, "expires_at", end_ms);
    if (credit->carries_count > 0) reply_add_amount(reply, "carried", credit_model_carried(credit));
    reply_add_amount(reply, "purchased", credit_model_purchased(credit));
    const decimal since = credit->spent - credit->spent_at_topup;
    if (credit->has_had_topup) reply_add_amount(reply, "spent_since_topup", since > 0 ? since : 0);
    reply_add_time(reply, "as_of", m->budgets[budget].plans.as_of_ms);
    buffer_u8(reply, '\n');
}

/* This and the next leave the line open. */
static void report_amount(const struct model_amount *item, struct buffer *reply)
{
    reply_add_amount(reply, "amount", item->amount);
    reply_add_time(reply, "at", item->at_ms);
    reply_add_time(reply, "expires_at", item->end_ms);
}

static void report_item(const char *type, uint32_t request, const struct model_amount *item, struct buffer *reply)
{
    buffer_printf(reply, "type=%s id=" REQUEST_ID_FORMAT " ", type, request);
    report_amount(item, reply);
}

static void end_topup(const struct credit_model *credit, uint32_t request, struct buffer *reply)
{
    reply_add_amount(reply, "left", credit_model_topup_left(credit, request));
    buffer_u8(reply, '\n');
}

static void report_request(const struct budget_model *m, uint32_t budget, uint32_t request, struct buffer *reply)
{
    const struct model_request *q = &m->requests[request];
    for (uint32_t id = 0; id <= REVOKE_IDS; id++) {
        if (!q->in[budget].revocations[id].taken.exists) continue;
        report_item("revoke", request, &q->in[budget].revocations[id].taken, reply);
        if (id > 0) buffer_printf(reply, "revoke_id=" REVOKE_ID_FORMAT " ", id);
        buffer_u8(reply, '\n');
    }
    if (q->in[budget].topup.exists) {
        report_item("topup", request, &q->in[budget].topup, reply);
        end_topup(&m->budgets[budget].credit, request, reply);
    }
    if (!q->in[budget].refund.exists) return;
    report_item("refund", request, &q->in[budget].refund, reply);
    buffer_u8(reply, '\n');
    if (!q->in[budget].lapsed.exists) return;
    buffer_printf(reply, "type=revoke id=" REQUEST_ID_FORMAT ":lapsed ", request);
    report_amount(&q->in[budget].lapsed, reply);
    buffer_u8(reply, '\n');
}

static void report_history(const struct budget_model *m, uint32_t budget, struct buffer *reply)
{
    const struct credit_model *credit = &m->budgets[budget].credit;
    for (const struct model_hold *h = credit->holds; h < credit->holds + credit->holds_count; h++) {
        report_item("hold", h->id, &(struct model_amount){ .amount = h->amount, .end_ms = h->end_ms }, reply);
        buffer_u8(reply, '\n');
    }
    for (uint32_t i = 0; i < m->requests_cap; i++) report_request(m, budget, i, reply);
    if (m->budgets[budget].imported != 0) {
        buffer_text(reply, "type=topup id=import ");
        const struct model_budget *b = &m->budgets[budget];
        report_amount(&(struct model_amount){ true, b->imported, b->imported_ms, .end_ms = b->imported_end_ms }, reply);
        end_topup(credit, MODEL_IMPORT, reply);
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
    m->budgets[budget] = (struct model_budget){ .unmetered = -m->usage.meters[budget].total };
    for (struct model_request *q = m->requests; q && q < m->requests + m->requests_cap; q++) {
        memset(&q->in[budget], 0, sizeof q->in[budget]);
        if (q->budgets[0] != budget) continue;
        q->reserved = q->cost = (struct model_amount){ 0 };
        q->is_released = false;
    }
}

static void check_budget(struct budget_model *m, uint32_t budget)
{
    struct model_budget *b = &m->budgets[budget];
    uint64_t *checks = m->tally->checks;
    REQUIRE(m->usage.meters[budget].total + b->unmetered == b->credit.spent);
    checks[CHECK_BUDGET_CARRIED] += b->credit.events.carried_costs;
    checks[CHECK_BUDGET_CROWDED] += b->credit.events.crowded_carries;
    checks[CHECK_BUDGET_LOWERED] += b->credit.events.lowerings;
    checks[CHECK_BUDGET_SCHEDULED] += b->credit.events.plan_starts;
    checks[CHECK_BUDGET_CANCELLED] += b->credit.events.cancellations;
    checks[CHECK_BUDGET_CAP] += b->credit.events.kept_caps;
    checks[CHECK_BUDGET_RESTARTED] += b->credit.events.restarts;
    checks[CHECK_BUDGET_KEPT_CYCLE] += b->credit.events.kept_cycles;
    checks[CHECK_BUDGET_CAP_REPAID] += b->credit.events.repaid_caps;
    checks[CHECK_BUDGET_LAPSED] += b->credit.events.lapsed_refunds;
    checks[CHECK_BUDGET_TO_TOPUPS] += b->credit.events.directed_refunds;
    b->credit.events = (struct model_events){ 0 };
}

static void set_plan(struct budget_model *m, const struct budget_step_sent *step, struct buffer *reply)
{
    struct model_budget *b = &m->budgets[step->budgets[0]];
    const enum plan_outcome outcome = plan_model_set(&b->plans, &b->credit, plan_call_of(step));
    b->exists = true;
    if (outcome == PLAN_CHANGED) note_change(m, step->budgets[0]);
    report_budget(m, step->budgets[0], step->cap, reply);
    buffer_text(reply, outcome == PLAN_OUTDATED ? "outdated " : outcome == PLAN_REPLAYED ? REPLAYED_WORD : "");
    m->tally->checks[CHECK_BUDGET_OUTDATED] += outcome == PLAN_OUTDATED;
}

char *budget_model_apply(struct budget_model *m, const struct budget_step_sent *step, int64_t now_ms)
{
    struct buffer reply = { 0 };
    const uint32_t first = step->budgets[0];
    m->changed_budgets = 0;
    for (uint32_t i = 0; i < MODEL_BUDGETS; i++) {
        credit_model_advance(&m->budgets[i].credit, now_ms);
        const bool is_selected = !step->has_bound || credit_model_available(&m->budgets[i].credit) < step->amount;
        if (step->action == BUDGET_LIST && m->budgets[i].exists && is_selected) report_budget(m, i, step->cap, &reply);
    }
    if (step->request > 0) spend(m, step, now_ms, &reply);
    if (step->action == BUDGET_SET) set_plan(m, step, &reply);
    if (step->action == BUDGET_IMPORT) buffer_printf(&reply, "%s ", import_budget(m, step));
    if (step->action == BUDGET_GET) report_budget(m, first, step->cap, &reply);
    if (step->action == BUDGET_HISTORY) report_history(m, first, &reply);
    if (step->action == BUDGET_DELETE) {
        const bool has_existed = m->budgets[first].exists;
        delete_budget(m, first);
        if (!has_existed) return NULL; /* it may have remembered a release */
        m->changed_budgets = 1u << first;
        buffer_text(&reply, "deleted ");
    }
    for (uint32_t i = 0; i < MODEL_BUDGETS; i++) check_budget(m, i);
    if (step->reads_usage) usage_model_report(&m->usage, step, now_ms, &reply);
    return reply_finish(&reply);
}

void budget_model_check(struct budget_model *m, struct sim *s, uint32_t node, const struct budget_step_sent *step,
                        int64_t now_ms, const char *reply)
{
    const char *name = budget_steps[step->action].name;
    char *expected = budget_model_apply(m, step, now_ms);
    if (m->tally->prints_trace)
        printf("budget step at %lld: %s " REQUEST_ID_FORMAT " %s, cap %s, ttl %lld: %s\n", (long long)now_ms, name,
               step->request, word_of_amount(step->amount).text, word_of_amount(step->cap.amount).text,
               (long long)step->ttl_ms, reply);
    if (m->tally->prints_trace && step->plan.period_ms > 0)
        printf("  plan of budget %u: %s per %s from %lld, kind of start %d, as of %lld\n", step->budgets[0],
               word_of_amount(step->plan.amount).text, plan_period_name(&step->plan), (long long)step->plan.start_ms,
               step->start, (long long)step->as_of_ms);
    const bool may_omit_replay = step->is_recalled || step->omits_replay;
    char *replayed =
        expected && may_omit_replay && !strstr(reply, REPLAYED_WORD) ? strstr(expected, REPLAYED_WORD) : NULL;
    if (replayed) memmove(replayed, replayed + strlen(REPLAYED_WORD), strlen(replayed + strlen(REPLAYED_WORD)) + 1);
    if (expected && strcmp(expected, reply) != 0) {
        fprintf(stderr, "expected: %s\nreturned: %s\n", expected, reply);
        oracle_fail(s, node, "BUDGET", "the reply to %s at %lld is not the reference's", name, (long long)now_ms);
    }
    free(expected);
    m->tally->checks[CHECK_BUDGET]++;
}

uint32_t budget_model_budgets_of(const struct budget_model *m, const struct budget_step_sent *step)
{
    uint32_t budgets = step_named_budgets(step);
    if (!budget_step_follows_hold(&budget_steps[step->action]) || step->request >= m->requests_cap) return budgets;
    const struct model_request *q = &m->requests[step->request];
    for (uint32_t i = 0; i < q->count && q->reserved.exists && !has_ended(q); i++) budgets |= 1u << q->budgets[i];
    return budgets;
}

void budget_model_release(struct budget_model *m)
{
    usage_model_release(&m->usage);
    free(m->requests);
}
