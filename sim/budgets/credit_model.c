/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/credit_model.h"

#define CROWD 64u /* with more holds, a node caches their sum */

static decimal least(decimal a, decimal b)
{
    return a < b ? a : b;
}

static decimal most(decimal a, decimal b)
{
    return a > b ? a : b;
}

/* --- Reading --- */

/* m->count if there is none. */
static uint32_t find_grant(const struct credit_model *m, uint32_t id)
{
    uint32_t at = 0;
    while (at < m->count && m->grants[at].id != id) at++;
    return at;
}

const struct model_hold *credit_model_find_hold(const struct credit_model *m, uint32_t id)
{
    for (uint32_t i = 0; i < m->holds_count; i++) {
        if (m->holds[i].id == id) return &m->holds[i];
    }
    return NULL;
}

static decimal held_up_to(const struct credit_model *m, uint32_t serial_max)
{
    decimal held = 0;
    for (uint32_t i = 0; i < m->holds_count && m->holds[i].serial <= serial_max; i++) held += m->holds[i].amount;
    for (const struct model_hold *r = m->raises; r < m->raises + m->raises_count; r++) {
        if (r->serial > serial_max && credit_model_find_hold(m, r->id)->serial <= serial_max) held -= r->amount;
    }
    return held;
}

/* The part of the hold that had begun by then. */
static decimal part_up_to(const struct credit_model *m, const struct model_hold *hold, uint32_t serial_max)
{
    decimal part = hold->amount;
    for (const struct model_hold *r = m->raises; r < m->raises + m->raises_count; r++)
        part -= r->id == hold->id && r->serial > serial_max ? r->amount : 0;
    return hold->serial <= serial_max ? part : 0;
}

decimal credit_model_held(const struct credit_model *m)
{
    return held_up_to(m, m->serial);
}

decimal credit_model_carried(const struct credit_model *m)
{
    decimal carried = 0;
    for (uint32_t i = 0; i < m->carries_count; i++) carried += m->carries[i].amount;
    return carried;
}

static decimal left_of(const struct credit_model *m, const struct model_grant *g)
{
    decimal left = g->amount - g->paid;
    for (uint32_t i = 0; g->id == MODEL_ALLOWANCE && i < m->carries_count; i++)
        left -= m->carries[i].is_in_allowance ? m->carries[i].amount : 0;
    return most(left, 0);
}

decimal credit_model_grants_left(const struct credit_model *m, bool of_allowance, int64_t *ret_end_ms)
{
    decimal left = 0;
    int64_t end_ms = 0;
    for (const struct model_grant *g = m->grants; g < m->grants + m->count; g++) {
        if ((g->id == MODEL_ALLOWANCE) != of_allowance) continue;
        if (left == 0 && left_of(m, g) > 0) end_ms = g->end_ms;
        left += left_of(m, g);
    }
    if (ret_end_ms) *ret_end_ms = end_ms;
    return left;
}

static decimal all_grants_left(const struct credit_model *m)
{
    return credit_model_grants_left(m, true, NULL) + credit_model_grants_left(m, false, NULL);
}

static decimal purchased_left(const struct credit_model *m)
{
    return m->purchased - m->paid_recently - m->paid_earlier;
}

static decimal debt_of(const struct credit_model *m)
{
    return most(-purchased_left(m) - m->cap, 0);
}

/* The credit that any request may use. */
static decimal common_left(const struct credit_model *m)
{
    return purchased_left(m) + m->cap + all_grants_left(m);
}

decimal credit_model_available(const struct credit_model *m)
{
    const decimal carried = credit_model_carried(m), held = credit_model_held(m), left = common_left(m) + carried;
    REQUIRE(m->granted == m->spent + left + m->lapsed); /* (1) */
    REQUIRE(carried <= held && (debt_of(m) == 0 || all_grants_left(m) == 0));
    return left - held;
}

static decimal lasting_paid(const struct credit_model *m)
{
    return m->paid_recently + m->paid_earlier;
}

/* For a revocation, top-ups pay before the cap, but not for what it had paid before them. */
static decimal paid_by_cap(const struct credit_model *m)
{
    return most(least(m->cap, most(least(m->cap_paid, lasting_paid(m)), -purchased_left(m))), 0);
}

static void keep_cap_paid(struct credit_model *m, decimal paid_before)
{
    m->cap_paid = least(paid_before, lasting_paid(m));
    m->cap_forgiven = least(m->cap_forgiven, lasting_paid(m));
}

/* What the first plan has forgiven of the cap's use. */
static decimal forgiven_use(const struct credit_model *m)
{
    return most(least(m->cap_forgiven, lasting_paid(m)), 0);
}

decimal credit_model_forgiven(const struct credit_model *m)
{
    return forgiven_use(m);
}

/* What the cap has paid, and no top-up has repaid. */
static decimal cap_in_use(const struct credit_model *m)
{
    return least(m->cap, most(forgiven_use(m), -purchased_left(m)));
}

static decimal effective_cap(const struct credit_model *m, decimal cap)
{
    return m->has_had_grant ? most(cap, cap_in_use(m)) : cap;
}

decimal credit_model_purchased(const struct credit_model *m)
{
    return most(purchased_left(m) + forgiven_use(m), 0);
}

/* What a revocation or a negative top-up can take: also what top-ups have repaid of the cap's use. */
static decimal revocable(const struct credit_model *m)
{
    return most(purchased_left(m) + paid_by_cap(m), 0);
}

/* The oldest purchase pays first. */
static decimal share_of(const struct credit_model *m, const struct model_purchase *p, decimal left)
{
    for (const struct model_purchase *later = p + 1; later < m->purchases + m->purchases_count; later++)
        left -= later->amount;
    return most(least(p->amount, left), 0);
}

decimal credit_model_topup_left(const struct credit_model *m, uint32_t id)
{
    const uint32_t at = find_grant(m, id);
    decimal left = id != MODEL_ALLOWANCE && at < m->count ? left_of(m, &m->grants[at]) : 0, purchases = 0;
    for (const struct model_purchase *p = m->purchases; p < m->purchases + m->purchases_count; p++) {
        if (p->id == id) left = share_of(m, p, credit_model_purchased(m));
        purchases += p->amount;
    }
    REQUIRE(purchases >= credit_model_purchased(m)); /* (7) */
    return left;
}

decimal credit_model_balance(const struct credit_model *m)
{
    return credit_model_available(m) + credit_model_held(m) - m->cap + forgiven_use(m);
}

decimal credit_model_available_with(const struct credit_model *m, decimal cap)
{
    return credit_model_available(m) - m->cap + effective_cap(m, cap);
}

/* Rule (3), for a change that began with this available amount. */
static void require_holds_covered(const struct credit_model *m, decimal available_before)
{
    REQUIRE(credit_model_available(m) >= least(available_before, 0));
}

/* --- Paying --- */

static void count_payment(struct credit_model *m, const struct model_grant *g, decimal amount)
{
    *(g->id == MODEL_ALLOWANCE ? &m->payments.allowance : &m->payments.expiring) += amount;
}

/* Returns what they cannot pay. */
static decimal pay_from_grants(struct credit_model *m, decimal cost)
{
    for (struct model_grant *g = m->grants; g < m->grants + m->count; g++) {
        const decimal part = least(cost, left_of(m, g));
        g->paid += part;
        count_payment(m, g, part);
        cost -= part;
    }
    return cost;
}

/* Lowers *paid by up to *amount, which keeps the rest. Returns by how much. */
static decimal give_back(decimal *paid, decimal *amount)
{
    const decimal part = least(*amount, most(*paid, 0));
    *paid -= part;
    *amount -= part;
    return part;
}

static void pay_debt(struct credit_model *m)
{
    const decimal debt = debt_of(m);
    decimal paid = debt - pay_from_grants(m, debt);
    (void)give_back(&m->paid_recently, &paid);
    m->paid_earlier -= paid;
}

/* Returns the rest of the amount. What an earlier period has spent does not lower this period's spending. */
static decimal refund_to_topups(struct credit_model *m, decimal amount)
{
    const decimal part = most(least(amount, lasting_paid(m) - forgiven_use(m)), 0);
    decimal earlier = part;
    (void)give_back(&m->paid_recently, &earlier);
    m->paid_earlier -= earlier;
    m->period.spent -= least(part - least(earlier, m->spent - m->period.spent), m->period.spent);
    m->spent -= part;
    m->events.directed_refunds += earlier > 0;
    return amount - part;
}

/* Rule (5), after a refund that found this much paid by lasting credit. */
static decimal lapse_revoked(struct credit_model *m, decimal paid_before)
{
    const decimal cap_paid = paid_by_cap(m);
    const decimal lapsed = most(least(m->revoked_paid, least(paid_before, m->paid_at_revocation) - lasting_paid(m)), 0);
    if (lapsed == 0) return 0;
    m->paid_at_revocation = lasting_paid(m);
    m->revoked_paid -= lapsed;
    m->purchased -= lapsed;
    m->lapsed += lapsed;
    m->events.lapsed_refunds++;
    pay_debt(m);
    keep_cap_paid(m, cap_paid);
    return lapsed;
}

decimal credit_model_refund(struct credit_model *m, decimal amount, bool is_to_topups)
{
    const decimal cap_paid = paid_by_cap(m), paid = lasting_paid(m), available = credit_model_available(m);
    if (is_to_topups) amount = refund_to_topups(m, amount);
    m->spent -= amount;
    m->period.spent -= least(amount, m->period.spent);
    (void)give_back(&m->paid_recently, &amount);
    for (uint32_t i = m->count; i-- > 0;) {
        struct model_grant *g = &m->grants[i];
        const decimal left = left_of(m, g), part = give_back(&g->paid, &amount);
        m->lapsed += left + part - left_of(m, g); /* paid before the allowance was lowered */
        count_payment(m, g, left - left_of(m, g));
    }
    (void)give_back(&m->paid_earlier, &amount);
    m->lapsed += amount;
    pay_debt(m);
    keep_cap_paid(m, cap_paid);
    const decimal lapsed = lapse_revoked(m, paid);
    /* What revoked purchases have paid is no use of the cap, so no plan forgives it. */
    m->cap_paid = least(m->cap_paid, lasting_paid(m) - m->revoked_paid);
    m->cap_forgiven = least(m->cap_forgiven, lasting_paid(m) - m->revoked_paid);
    REQUIRE(credit_model_available(m) >= available);
    return lapsed;
}

void credit_model_import_cost(struct credit_model *m, decimal cost)
{
    const decimal purchased = credit_model_purchased(m);
    m->spent += cost;
    m->period.spent += cost;
    m->granted += pay_from_grants(m, cost);
    REQUIRE(credit_model_purchased(m) == purchased && debt_of(m) == 0);
}

/* --- Holds --- */

/* How much of this credit the open holds would keep if it ended. */
static decimal needed_of(const struct credit_model *m, decimal credit)
{
    return least(credit, credit_model_held(m) - credit_model_carried(m));
}

/* The amount has just been counted as lapsed. */
static void carry_over(struct credit_model *m, decimal amount, bool is_in_allowance)
{
    if (amount <= 0) return;
    REQUIRE(m->carries_count < MODEL_CARRIES_MAX);
    m->carries[m->carries_count++] = (struct model_carry){ amount, m->serial, is_in_allowance };
    m->lapsed -= amount;
    m->has_had_grant = true;
    m->events.crowded_carries += m->holds_count > CROWD;
    m->events.lowerings += is_in_allowance;
}

/* Carried credit that no hold needs any more lapses, or goes back to the allowance of which it is a part. */
static void end_hold(struct credit_model *m, const struct model_hold *hold)
{
    const size_t at = (size_t)(hold - m->holds);
    const decimal common = common_left(m);
    decimal older = 0;
    uint32_t kept = 0;
    for (uint32_t i = m->raises_count; i-- > 0;) {
        if (m->raises[i].id == hold->id) m->raises[i] = m->raises[--m->raises_count];
    }
    memmove(&m->holds[at], hold + 1, (--m->holds_count - at) * sizeof *hold);
    for (uint32_t i = 0; i < m->carries_count; i++) {
        struct model_carry c = m->carries[i];
        c.amount = least(c.amount, held_up_to(m, c.serial_max) - older);
        m->lapsed += m->carries[i].amount - c.amount;
        older += c.amount;
        if (c.amount > 0) m->carries[kept++] = c;
    }
    m->carries_count = kept;
    REQUIRE(common_left(m) >= common); /* (2) */
    m->lapsed -= common_left(m) - common;
    pay_debt(m);
}

void credit_model_hold(struct credit_model *m, uint32_t id, decimal amount, int64_t end_ms)
{
    const struct model_hold *open = credit_model_find_hold(m, id);
    REQUIRE(m->holds_count < MODEL_HOLDS_MAX);
    if (!open) m->holds[m->holds_count++] = (struct model_hold){ id, ++m->serial, end_ms, amount };
    if (open && open->end_ms < end_ms) m->holds[open - m->holds].end_ms = end_ms;
}

void credit_model_raise(struct credit_model *m, uint32_t id, decimal amount)
{
    struct model_hold *hold = &m->holds[credit_model_find_hold(m, id) - m->holds];
    const decimal carried_for = held_up_to(m, m->serial);
    REQUIRE(amount > hold->amount && m->raises_count < MODEL_RAISES_MAX);
    m->raises[m->raises_count++] = (struct model_hold){ id, ++m->serial, .amount = amount - hold->amount };
    hold->amount = amount;
    m->events.carried_raises += m->carries_count > 0;
    REQUIRE(credit_model_available(m) >= 0 && held_up_to(m, m->serial - 1) == carried_for); /* (4), (8) */
}

/* Returns what they have paid. */
static decimal pay_from_carries(struct credit_model *m, const struct model_hold *hold, decimal cost)
{
    decimal paid = 0;
    for (struct model_carry *c = m->carries; c < m->carries + m->carries_count; c++) {
        decimal rest = most(least(cost, part_up_to(m, hold, c->serial_max)) - paid, 0);
        const decimal part = give_back(&c->amount, &rest);
        if (c->is_in_allowance) m->grants[find_grant(m, MODEL_ALLOWANCE)].paid += part;
        paid += part;
    }
    m->payments.carried += paid;
    m->events.carried_costs += paid > 0;
    return paid;
}

void credit_model_settle(struct credit_model *m, uint32_t id, decimal cost)
{
    const struct model_hold *hold = credit_model_find_hold(m, id);
    const bool is_within_hold = hold && cost <= hold->amount;
    const decimal available = credit_model_available(m);
    m->spent += cost;
    m->period.spent += cost;
    if (hold) cost -= pay_from_carries(m, hold, cost);
    if (hold) end_hold(m, hold);
    m->paid_recently += pay_from_grants(m, cost);
    if (is_within_hold) REQUIRE(credit_model_available(m) >= available && (available < 0 || debt_of(m) == 0)); /* (3) */
}

/* --- Caps and admission --- */

static void set_cap(struct credit_model *m, decimal cap)
{
    const decimal effective = effective_cap(m, cap), grants = all_grants_left(m);
    m->granted += effective - m->cap;
    m->cap = effective;
    pay_debt(m);
    REQUIRE(all_grants_left(m) == grants); /* (2) */
}

void credit_model_resend_cap(struct credit_model *m, decimal cap)
{
    set_cap(m, m->has_had_grant ? most(cap, m->cap) : cap);
}

decimal credit_model_offer(const struct credit_model *m, decimal amount, struct model_cap cap)
{
    return cap.is_given || amount > 0 ? credit_model_available_with(m, cap.amount) : credit_model_available(m);
}

void credit_model_admit(struct credit_model *m, decimal amount, struct model_cap cap)
{
    const decimal shown = credit_model_offer(m, amount, cap);
    m->events.kept_caps += effective_cap(m, cap.amount) > cap.amount;
    if (cap.is_given) set_cap(m, cap.amount);
    const decimal available = credit_model_available(m);
    REQUIRE(shown >= amount && (cap.is_given ? available == shown : available >= shown)); /* (4) */
}

/* --- Top-ups --- */

static void note_topup(struct credit_model *m, decimal amount)
{
    m->has_had_topup |= amount > 0;
    if (amount > 0) m->spent_at_topup = m->spent;
}

/* Rule (6). The purchases that would last longest go first. */
static void take_back(struct credit_model *m, decimal amount)
{
    const decimal allowance = credit_model_grants_left(m, true, NULL), forgiven = forgiven_use(m);
    m->purchased -= give_back(&(decimal){ revocable(m) }, &amount);
    for (uint32_t i = m->count; i-- > 0;) {
        struct model_grant *g = &m->grants[i];
        const decimal part = g->id == MODEL_ALLOWANCE ? 0 : give_back(&(decimal){ left_of(m, g) }, &amount);
        g->amount -= part;
        m->events.shortened_grants += part > 0;
    }
    m->events.deductions += amount > 0 && forgiven > 0;
    m->paid_recently += pay_from_grants(m, amount);
    const decimal purchases = credit_model_purchased(m) + credit_model_grants_left(m, false, NULL);
    REQUIRE(forgiven_use(m) == forgiven);
    REQUIRE(purchases == 0 || credit_model_grants_left(m, true, NULL) == allowance);
}

void credit_model_purchase(struct credit_model *m, uint32_t id, decimal amount)
{
    const decimal cap_paid = paid_by_cap(m);
    REQUIRE(m->purchases_count < MODEL_PURCHASES_MAX);
    if (amount > 0) m->purchases[m->purchases_count++] = (struct model_purchase){ id, amount };
    note_topup(m, amount);
    m->events.repaid_caps += amount > 0 && m->has_had_grant && cap_in_use(m) > forgiven_use(m);
    m->granted += amount;
    if (amount < 0)
        take_back(m, -amount);
    else
        m->purchased += amount;
    keep_cap_paid(m, cap_paid);
}

/* Of two that end together, the older one pays first, unless it is a period that was cut. */
static void add_grant(struct credit_model *m, struct model_grant g)
{
    uint32_t at = 0;
    REQUIRE(m->count < MODEL_GRANTS_MAX);
    while (at < m->count && m->grants[at].end_ms <= g.end_ms) at++;
    if (g.id != MODEL_ALLOWANCE && m->is_cut && g.end_ms == m->period.end_ms) at = find_grant(m, MODEL_ALLOWANCE);
    memmove(&m->grants[at + 1], &m->grants[at], (m->count++ - at) * sizeof g);
    m->grants[at] = g;
    m->granted += left_of(m, &g);
    m->has_had_grant = true;
    pay_debt(m);
}

/* Returns what was left of it. */
static decimal remove_grant(struct credit_model *m, uint32_t at)
{
    const decimal left = left_of(m, &m->grants[at]);
    memmove(&m->grants[at], &m->grants[at + 1], (--m->count - at) * sizeof *m->grants);
    m->lapsed += left;
    return left;
}

static decimal end_grant(struct credit_model *m, uint32_t at)
{
    const decimal available = credit_model_available(m), common = common_left(m), left = remove_grant(m, at);
    carry_over(m, needed_of(m, left), false);
    REQUIRE(common_left(m) == common - left); /* (2) */
    require_holds_covered(m, available);
    return left;
}

static void note_beginning(struct credit_model *m)
{
    m->paid_earlier += m->paid_recently;
    m->paid_recently = 0;
}

void credit_model_grant(struct credit_model *m, uint32_t id, decimal amount, int64_t end_ms)
{
    const decimal cap_paid = paid_by_cap(m);
    note_topup(m, amount);
    m->has_had_grant = true;
    if (end_ms > m->now_ms) {
        note_beginning(m);
        add_grant(m, (struct model_grant){ end_ms, amount, 0, id });
    }
    keep_cap_paid(m, cap_paid);
}

static decimal revoke_purchase(struct credit_model *m, struct model_purchase *p, decimal amount)
{
    const decimal available = credit_model_available(m), grants = all_grants_left(m), debt = debt_of(m);
    const decimal revoked = least(amount, p->amount), taken = least(amount, share_of(m, p, revocable(m)));
    m->purchased -= taken;
    if (taken < revoked) {
        m->paid_at_revocation = least(lasting_paid(m), m->purchased + m->cap);
        m->revoked_paid = least(m->revoked_paid + revoked - taken, m->purchased - revocable(m));
    }
    p->amount -= revoked;
    m->lapsed += taken;
    carry_over(m, needed_of(m, least(taken, -credit_model_available(m))), false);
    REQUIRE(all_grants_left(m) == grants && debt_of(m) == debt); /* (2) */
    require_holds_covered(m, available);
    return taken;
}

/* The grant stays even without credit, so that a refund of what it has paid lapses. What remains of it backs the holds
 * before any revoked credit does. */
static decimal revoke_grant(struct credit_model *m, struct model_grant *g, decimal amount)
{
    const decimal available = credit_model_available(m), left = left_of(m, g), taken = least(amount, left);
    g->amount -= least(amount, g->amount);
    m->lapsed += taken;
    carry_over(m, needed_of(m, left) - (left - taken), false);
    require_holds_covered(m, available);
    return taken;
}

decimal credit_model_revoke(struct credit_model *m, uint32_t id, decimal amount)
{
    const decimal cap_paid = paid_by_cap(m);
    const uint32_t at = find_grant(m, id);
    decimal taken = at < m->count ? revoke_grant(m, &m->grants[at], amount) : 0;
    for (uint32_t i = 0; i < m->purchases_count; i++) {
        if (m->purchases[i].id == id) taken = revoke_purchase(m, &m->purchases[i], amount);
    }
    keep_cap_paid(m, cap_paid);
    return taken;
}

/* --- Plans --- */

/* Gives the current period the plan's amount and end. `needed` is what the holds need of its previous amount. */
static void apply_plan(struct credit_model *m, decimal paid, decimal needed)
{
    const struct model_plan *plan = &m->plan, *next = &m->next_plan;
    const bool has_started = m->now_ms >= plan->start_ms;
    const int64_t start_ms = m->now_ms - (m->now_ms - plan->start_ms) % plan->period_ms;
    if (has_started && m->period.start_ms == 0) m->period.start_ms = start_ms;
    m->period.end_ms = has_started ? start_ms + plan->period_ms : plan->start_ms;
    m->is_cut = next->period_ms > 0 && next->switch_ms < m->period.end_ms;
    if (m->is_cut) m->period.end_ms = next->switch_ms;
    m->period.allowance = has_started ? plan->amount : 0;
    const struct model_grant g = { m->period.end_ms, m->period.allowance, paid, MODEL_ALLOWANCE };
    if (left_of(m, &g) < needed) carry_over(m, needed, true);
    add_grant(m, g);
}

static void begin_period(struct credit_model *m)
{
    if (m->period.start_ms > 0 && m->period.spent > 0) m->past[m->past_count++ % MODEL_PERIODS_MAX] = m->period;
    m->period = (struct model_period){ 0 };
    for (uint32_t i = 0; i < m->carries_count; i++) m->carries[i].is_in_allowance = false;
    if (m->next_plan.period_ms > 0 && m->next_plan.switch_ms == m->now_ms) {
        m->switched_ms = m->now_ms;
        m->former_plan = m->plan;
        m->plan = m->next_plan;
        m->next_plan = (struct model_plan){ 0 };
        m->events.plan_starts++;
    }
    note_beginning(m);
    apply_plan(m, 0, 0);
}

static void continue_period(struct credit_model *m)
{
    const uint32_t at = find_grant(m, MODEL_ALLOWANCE);
    const decimal paid = m->grants[at].paid;
    apply_plan(m, paid, needed_of(m, remove_grant(m, at)));
}

static void set_next_plan(struct credit_model *m, struct model_plan next)
{
    m->events.cancellations += m->next_plan.period_ms > 0;
    m->next_plan = next;
    m->switched_ms = 0;
}

void credit_model_schedule_plan(struct credit_model *m, struct model_plan next)
{
    const decimal available = credit_model_available(m), common = common_left(m);
    set_next_plan(m, next);
    if (m->is_cut || next.switch_ms < m->period.end_ms) continue_period(m);
    REQUIRE(common_left(m) == common); /* (2) */
    require_holds_covered(m, available);
}

void credit_model_replace_plan(struct credit_model *m, struct model_plan plan, struct model_plan next,
                               bool begins_period)
{
    const decimal available = credit_model_available(m), common = common_left(m);
    const bool is_first = m->plan.period_ms == 0;
    if (is_first) m->cap_forgiven = paid_by_cap(m);
    set_next_plan(m, next);
    m->plan = plan;
    if (begins_period) {
        (void)end_grant(m, find_grant(m, MODEL_ALLOWANCE));
        m->period.end_ms = m->now_ms - (m->now_ms - plan.start_ms) % plan.period_ms;
    }
    (is_first || begins_period ? begin_period : continue_period)(m);
    if (plan.start_ms > m->now_ms) REQUIRE(common_left(m) == common); /* (2) */
    require_holds_covered(m, available);
}

/* --- Time --- */

/* A hold that expires at the end of a credit is no longer open then. */
void credit_model_advance(struct credit_model *m, int64_t now_ms)
{
    REQUIRE(now_ms >= m->now_ms);
    for (;;) {
        const int64_t grant_end_ms = m->count > 0 ? m->grants[0].end_ms : INT64_MAX;
        const struct model_hold *first = NULL;
        for (const struct model_hold *h = m->holds; h < m->holds + m->holds_count; h++) {
            if (h->end_ms <= grant_end_ms && (!first || h->end_ms < first->end_ms)) first = h;
        }
        m->now_ms = first ? first->end_ms : grant_end_ms;
        if (m->now_ms > now_ms) break;
        const bool ends_period = !first && m->grants[0].id == MODEL_ALLOWANCE;
        if (first)
            credit_model_settle(m, first->id, 0);
        else
            (void)end_grant(m, 0);
        if (ends_period) begin_period(m);
    }
    m->now_ms = now_ms;
}
