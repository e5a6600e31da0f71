/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/payers.h"

#include "base/alloc.h"
#include "command/budget/topup_index.h"

#define NAMED_TOPUPS_MAX 1000u
#define DETAIL_BYTES_MAX (128u << 10) /* approximate; a row has to fit one value, and an exporter's page */

/* The parts of the balance, which is their sum less `owed`. */
struct holdings {
    decimal allowance, expiring, carried, purchased;
    decimal owed;         /* the cap's use and the debt */
    decimal forgiven;     /* of the cap's use; it is not owed */
    decimal carried_paid; /* since the balance was opened */
};

struct payers {
    struct balance *balance;
    struct holdings listed;            /* after the latest row, like each grant's `listed`; without rule (3) */
    const struct credit_event *events; /* that have had no row yet */
    size_t events_count;
    decimal ending; /* what their top-ups have left */
    struct topup_index index;
};

static bool is_action(const struct payers *p, enum budget_action action)
{
    return budget_action_of(p->balance->run->call->step) == action;
}

static struct holdings read_holdings(const struct balance *b)
{
    const struct credits *credits = &b->terms.credits;
    const struct grant *period = credits_current_period(credits);
    struct holdings h = { .allowance = period ? grant_left(credits, period) : 0,
                          .expiring = credits_expiring(credits),
                          .carried = carried_sum(&credits->carried),
                          .purchased = balance_purchased(b),
                          .forgiven = balance_forgiven_use(b),
                          .carried_paid = credits->carried.paid };
    h.owed = h.allowance + h.expiring + h.carried + h.purchased - balance_credit(b);
    return h;
}

static void set_listed(struct payers *p, const struct holdings *now)
{
    struct credits *credits = &p->balance->terms.credits;
    p->listed = *now;
    for (uint32_t i = 0; i < credits->count; i++) credits->grants[i].listed = grant_left(credits, &credits->grants[i]);
}

struct payers *payers_new(struct balance *b)
{
    struct payers *p = mem_alloc_zero(1, sizeof *p);
    (void)run_note(b->run, p ? ERR_OK : ERR_NOMEM);
    if (p) p->balance = p->index.balance = b;
    return p;
}

void payers_free(struct payers *p)
{
    if (!p) return;
    topup_index_release(&p->index);
    mem_free(p);
}

void payers_skip(struct payers *p)
{
    const struct holdings now = read_holdings(p->balance);
    set_listed(p, &now);
}

void payers_begin(struct payers *p, const struct credit_event *events, size_t count)
{
    payers_skip(p);
    p->events = events;
    p->events_count = count;
    for (size_t i = 0; i < count; i++) p->ending += events[i].left;
    p->index.earliest_end_ms = count > 0 ? events[0].at_ms : p->balance->run->now_ms;
    if (is_action(p, BUDGET_TOPUP) || is_action(p, BUDGET_REFUND) || is_action(p, BUDGET_REVOKE))
        topup_index_load(&p->index);
    if (is_action(p, BUDGET_REVOKE)) topup_index_cover(&p->index, 0, p->listed.purchased);
}

struct bytes payers_find_id(struct payers *p, int64_t grant, struct key_room *room)
{
    const struct bytes id = topup_index_find_id(&p->index, grant);
    const size_t len = lesser(id.len, sizeof room->bytes);
    if (len > 0) memcpy(room->bytes, id.ptr, len);
    return bytes_of(room->bytes, len);
}

void payers_end(struct payers *p)
{
    topup_index_store(&p->index);
}

/* --- Amounts --- */

static void add_amount(struct buffer *detail, struct bytes name, decimal amount)
{
    struct sum_text room;
    ledger_pair_add(detail, name, sum_format(amount, &room));
}

static void add_unless_zero(struct buffer *detail, const char *name, decimal amount)
{
    if (amount != 0) add_amount(detail, bytes_of_text(name), amount);
}

struct paid {
    decimal allowance, topups, carried, cap, debt, lapsed;
};

static void add_paid(struct buffer *detail, const struct paid *paid)
{
    add_unless_zero(detail, "paid_allowance", paid->allowance);
    add_unless_zero(detail, "paid_topups", paid->topups);
    add_unless_zero(detail, "paid_carried", paid->carried);
    add_unless_zero(detail, "paid_cap", paid->cap);
    add_unless_zero(detail, "paid_debt", paid->debt);
    add_unless_zero(detail, "paid_lapsed", paid->lapsed);
}

/* The step may have passed another cap, which then also applies to what was owed before it. */
static decimal debt_of(const struct holdings *h, decimal cap)
{
    return amount_within(h->owed, h->owed + h->forgiven - cap);
}

/* Rule (1). `granted` is what the step has added to the top-ups, or taken from them, other than by paying. */
static struct paid find_paid(const struct payers *p, const struct ledger_row *row, const struct holdings *now,
                             decimal granted)
{
    const struct holdings *before = &p->listed;
    const bool is_cost = row->type == LEDGER_CHARGE || row->type == LEDGER_SETTLE;
    struct paid paid = { .topups = before->purchased + before->expiring + granted - now->purchased - now->expiring,
                         .carried = now->carried_paid - before->carried_paid,
                         .debt = debt_of(now, p->balance->cap) - debt_of(before, p->balance->cap) };
    paid.cap = now->owed - before->owed - paid.debt + (is_cost ? now->forgiven - before->forgiven : 0);
    const decimal others = paid.topups + paid.carried + paid.cap + paid.debt;
    if (row->type == LEDGER_REFUND) {
        paid.allowance = before->allowance - now->allowance;
        paid.lapsed = -row->amount - others - paid.allowance;
    } else {
        /* Its own difference would include a new plan, and what an ended hold has given back to it. */
        paid.allowance = (is_cost ? row->amount : 0) - others;
    }
    return paid;
}

/* --- Naming top-ups --- */

struct naming {
    struct payers *payers;
    struct buffer *detail;
    bool lists_all;
    bool is_payment;       /* false: the top-ups have lost credit without paying */
    bool is_revocation;    /* which can change any of the spans */
    decimal before, after; /* the purchased credit; `before` includes a new top-up */
    struct {
        int64_t hash;  /* of the top-up that the step adds or revokes; 0 once it is named */
        decimal asked; /* by the revocation */
        decimal taken; /* likewise */
    } subject;
    decimal shift; /* by how much the revocation has shortened the spans that were visited */
    uint32_t count, omitted;
};

static bool has_room(const struct naming *n)
{
    return n->count < NAMED_TOPUPS_MAX && n->detail->len < DETAIL_BYTES_MAX;
}

static struct bytes name_item(uint32_t number, const char *suffix, struct key_room *room)
{
    char digits[INT128_TEXT_BYTES];
    const size_t len = name_join(bytes_of_text("topup_"), int128_text(number, digits), room).len;
    memcpy(room->bytes + len, suffix, strlen(suffix) + 1);
    return bytes_of(room->bytes, len + strlen(suffix));
}

static void add_topup(struct naming *n, struct bytes id, decimal left, decimal paid)
{
    struct key_room room;
    n->count++;
    if (id.len > 0) ledger_pair_add(n->detail, name_item(n->count, "", &room), id);
    add_amount(n->detail, name_item(n->count, "_left", &room), left);
    if (paid != 0) add_amount(n->detail, name_item(n->count, "_paid", &room), paid);
}

/* Rule (2). id is NULL for a top-up with a TTL. */
static void offer_topup(struct naming *n, int64_t hash, const struct bytes *id, decimal before, decimal left)
{
    const bool is_subject = hash == n->subject.hash;
    if (!is_subject && left == before && !(n->lists_all && left > 0)) return;
    if (is_subject) n->subject.hash = 0;
    if (!is_subject && !has_room(n)) {
        n->omitted++;
        return;
    }
    const decimal paid = n->is_payment ? before - left - (is_subject ? n->subject.taken : 0) : 0;
    add_topup(n, id ? *id : topup_index_find_id(&n->payers->index, hash), left, paid);
}

/* The spans are those before a revocation. */
static void offer_span(void *naming, const struct topup_span *span)
{
    struct naming *n = naming;
    const decimal revoked = span->hash == n->subject.hash ? amount_within(n->subject.asked, span->size) : 0;
    offer_topup(n, span->hash, &span->id, amount_within(span->size, n->before - span->start),
                amount_within(span->size - revoked, n->after - (span->start - n->shift)));
    n->shift += revoked;
}

/* Those with a TTL in the order in which they pay, and then the others from the newest. */
static void offer_topups(struct naming *n, bool is_step)
{
    struct payers *p = n->payers;
    const struct credits *credits = &p->balance->terms.credits;
    for (size_t i = 0; n->lists_all && i < p->events_count; i++) { /* rule (3) */
        const struct credit_event *event = &p->events[i];
        if (event->left > 0) offer_topup(n, event->grant, NULL, event->left, event->left);
    }
    for (uint32_t i = 0; (is_step || n->lists_all) && i < credits->count; i++) {
        const struct grant *g = &credits->grants[i];
        if (g->id != 0) offer_topup(n, g->id, NULL, g->listed, is_step ? grant_left(credits, g) : g->listed);
    }
    const decimal low = n->before < n->after ? n->before : n->after, high = n->before + n->after - low;
    topup_index_visit(&p->index, n->lists_all || n->is_revocation ? 0 : low, high, offer_span, n);
}

/* --- Rows --- */

static void describe_event(struct naming *n, const struct credit_event *event)
{
    struct payers *p = n->payers;
    REQUIRE(p->events_count > 0 && event == p->events);
    p->events++;
    p->events_count--;
    p->ending -= event->left;
    add_paid(n->detail, &(struct paid){ .allowance = event->repaid, .debt = -event->repaid });
    if (event->kind == EVENT_TOPUP_EXPIRY) {
        add_unless_zero(n->detail, "carried", event->left + event->change);
        add_topup(n, topup_index_find_id(&p->index, event->grant), 0, 0);
    }
    offer_topups(n, false);
}

/* The new top-up counts as if it had been there in full, so that repaying a debt is like paying a cost. */
static void describe_topup(struct naming *n, const struct credit *topup)
{
    struct credits *credits = &n->payers->balance->terms.credits;
    const int64_t hash = request_key_hash(topup->request);
    n->is_payment = topup->amount >= 0;
    n->subject.hash = n->is_payment ? hash : 0;
    if (topup->end_ms == 0 && topup->amount > 0) n->before += topup->amount;
    for (uint32_t i = 0; i < credits->count; i++) {
        if (credits->grants[i].id == hash) credits->grants[i].listed = topup->amount;
    }
    offer_topups(n, true);
    if (n->subject.hash != 0) add_topup(n, request_key_id(topup->request), topup->end_ms == 0 ? topup->amount : 0, 0);
}

static void describe_revocation(struct naming *n, decimal taken)
{
    struct budget_run *r = n->payers->balance->run;
    struct key_room room;
    const struct bytes request = run_request_key(r, &room).name;
    const struct revocation revocation = revocation_of_call(r->call, request);
    n->subject.hash = revocation.topup;
    n->is_revocation = true;
    n->subject.asked = revocation.asked;
    n->subject.taken = taken;
    offer_topups(n, true);
    if (n->subject.hash != 0) add_topup(n, request_key_id(request), 0, -taken);
    topup_index_add(&n->payers->index, &(struct credit){ .kind = "revoke" });
}

static void describe_step(struct naming *n, const struct ledger_row *row, const struct credit *credit)
{
    struct payers *p = n->payers;
    const struct holdings now = read_holdings(p->balance);
    const decimal carried = row->type == LEDGER_REVOKE ? now.carried - p->listed.carried : 0;
    const decimal granted = row->type == LEDGER_TOPUP || row->type == LEDGER_REVOKE ? row->change - carried : 0;
    const struct paid paid = find_paid(p, row, &now, granted);
    add_paid(n->detail, &paid);
    add_unless_zero(n->detail, "carried", carried);
    n->after = now.purchased;
    if (row->type == LEDGER_TOPUP || row->type == LEDGER_REFUND) topup_index_add(&p->index, credit);
    if (row->type == LEDGER_TOPUP)
        describe_topup(n, credit);
    else if (row->type == LEDGER_REVOKE)
        describe_revocation(n, -granted);
    else
        offer_topups(n, true);
    set_listed(p, &now);
}

void payers_describe(struct payers *p, const struct ledger_row *row, struct row_cause cause, bool lists_all,
                     struct buffer *detail)
{
    struct naming n = { p, detail, lists_all, true, .before = p->listed.purchased, .after = p->listed.purchased };
    if (cause.event)
        describe_event(&n, cause.event);
    else if (cause.is_step)
        describe_step(&n, row, cause.credit);
    else if (row->type != LEDGER_DELETE)
        offer_topups(&n, false);
    add_unless_zero(detail, "topups_omitted", decimal_make(n.omitted, 0));
    if (lists_all && n.omitted == 0) ledger_pair_add(detail, bytes_of_text("topups_listed"), bytes_of_text("all"));
    add_amount(detail, bytes_of_text("expiring"), row->type == LEDGER_DELETE ? 0 : p->listed.expiring + p->ending);
}
