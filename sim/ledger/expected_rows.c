/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/ledger/expected_rows.h"

#include "command/budget/carried.h"
#include "command/budget/words.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define NO_BUDGET UINT32_MAX

/* One of type STORED_UNLISTED begins a gap. */
struct expected_row {
    struct stored_row row;
    decimal lapsed;        /* carried credit that the step has freed; its row may come before or after the step's */
    uint32_t first_budget; /* of the step, or NO_BUDGET if that is this one */
    uint32_t revoke_id;
    struct expected_payers payers;
    bool ends_instant; /* it is the last renewal or expiry that the passing of time has caused at its time */
    bool may_be_summarized;
    bool is_of_import; /* its balance is not the step's last, or it is a gap of one millisecond */
};

/* --- Following the model --- */

static struct expected_row *add_row(struct expected_budget *b, enum stored_type type, int64_t at_ms, decimal change)
{
    b->items = sim_grow(b->items, &b->cap, b->count, sizeof *b->items);
    b->items[b->count] =
        (struct expected_row){ { .type = type, .at_ms = at_ms, .change = change }, .first_budget = NO_BUDGET };
    if (stored_type_is_step(type)) b->listed_ms = at_ms;
    return &b->items[b->count++];
}

static void add_gap(struct expected_budget *b, int64_t at_ms)
{
    uint32_t i = b->count;
    while (i > 0 && (b->items[i - 1].row.type == STORED_RENEWAL || b->items[i - 1].row.type == STORED_EXPIRY)) i--;
    const bool is_open = i > 0 && b->items[i - 1].row.type == STORED_UNLISTED && !b->items[i - 1].is_of_import;
    if (!is_open) (void)add_row(b, STORED_UNLISTED, at_ms, 0);
}

static int64_t first_hold_end_ms(const struct credit_model *m)
{
    int64_t end_ms = INT64_MAX;
    for (uint32_t i = 0; i < m->holds_count; i++) end_ms = m->holds[i].end_ms < end_ms ? m->holds[i].end_ms : end_ms;
    return end_ms;
}

static int64_t next_end_ms(const struct credit_model *m)
{
    const int64_t end_ms = first_hold_end_ms(m);
    return m->count > 0 && m->grants[0].end_ms < end_ms ? m->grants[0].end_ms : end_ms;
}

static void pass_time(struct expected_budget *b, struct credit_model *m, int64_t now_ms)
{
    for (int64_t at_ms = next_end_ms(m); at_ms <= now_ms; at_ms = next_end_ms(m)) {
        const decimal before = credit_model_balance(m);
        const bool renews = m->plan.period_ms > 0 && m->period.end_ms == at_ms;
        const struct payers_origin origin = payers_origin_of(m);
        const uint32_t count = b->count;
        credit_model_advance(m, at_ms);
        const decimal allowance = renews ? m->period.allowance : 0,
                      lapsed = before + allowance - credit_model_balance(m);
        const bool ends_topup = credit_model_grants_left(m, false, NULL) < origin.expiring;
        if (lapsed != 0 || ends_topup) (void)add_row(b, STORED_EXPIRY, at_ms, -lapsed);
        if (allowance > 0) add_row(b, STORED_RENEWAL, at_ms, allowance)->row.amount = allowance;
        if (b->count == count) continue;
        struct expected_row *last = &b->items[b->count - 1];
        last->payers = expected_payers_of(m, &origin, &last->row);
        last->ends_instant = true;
    }
}

void expected_rows_begin_step(struct expected_rows *e, struct budget_model *m, struct ledger_mode mode, int64_t now_ms)
{
    const bool was_off = !mode.is_enabled || mode.number != e->mode.number;
    for (uint32_t i = 0; i < MODEL_BUDGETS; i++) {
        struct expected_budget *b = &e->budgets[i];
        b->exists = m->budgets[i].exists;
        if (b->exists && was_off) add_gap(b, b->listed_ms);
        pass_time(b, &m->budgets[i].credit, now_ms);
        b->balance = credit_model_balance(&m->budgets[i].credit);
        b->origin = payers_origin_of(&m->budgets[i].credit);
    }
    e->mode = mode;
    e->step_ms = now_ms;
}

static enum stored_type type_of(enum budget_action action)
{
    if (action == BUDGET_SET || action == BUDGET_IMPORT) return STORED_PLAN;
    return stored_type_named(budget_steps[action].name);
}

static void describe_request(struct stored_row *row, const struct budget_step_sent *step)
{
    size_t len = 0;
    snprintf(row->id, sizeof row->id, REQUEST_ID_FORMAT, step->request);
    row->amount = step->action == BUDGET_REVOKE && !step->has_amount ? 0 : step->amount;
    for (uint32_t i = 0; budget_steps[step->action].has_meters && i < step->meters_count; i++) {
        len += (size_t)snprintf(row->meters + len, sizeof row->meters - len, METER_NAME_FORMAT "=%s ",
                                step_meter(step, i), word_of_amount(step->metered).text);
    }
}

static void add_step(struct expected_rows *e, uint32_t budget, const struct credit_model *credit,
                     const struct budget_step_sent *step)
{
    struct expected_budget *b = &e->budgets[budget];
    const enum stored_type type = type_of(step->action);
    const decimal balance = credit_model_balance(credit), change = balance - b->balance;
    const decimal lapsed = stored_type_is_cost(type) ? -change - step->amount : 0;
    if (lapsed != 0) (void)add_row(b, STORED_EXPIRY, e->step_ms, -lapsed);
    struct expected_row *x = add_row(b, type, e->step_ms, change + lapsed);
    x->row.balance = balance;
    x->row.purchased = credit_model_purchased(credit);
    x->lapsed = lapsed;
    x->first_budget = step->budgets[0] == budget ? NO_BUDGET : step->budgets[0];
    x->revoke_id = step->revoke_id;
    x->may_be_summarized = stored_type_is_cost(type) && e->mode.may_summarize;
    if (step->request > 0) describe_request(&x->row, step);
    x->payers = expected_payers_of(credit, &b->origin, &x->row);
}

/* The plan, the period's earlier costs, and the balance as a top-up. */
static void add_creation(struct expected_budget *b, const struct credit_model *credit,
                         const struct budget_step_sent *step)
{
    const int64_t at_ms = credit->now_ms;
    const decimal granted = step->expires_ms > 0 && step->expires_ms <= at_ms ? 0 : step->amount;
    add_row(b, STORED_PLAN, at_ms, credit_model_balance(credit) - granted)->is_of_import = true;
    if (step->period_spent > 0) add_row(b, STORED_UNLISTED, at_ms, 0)->is_of_import = true;
    if (step->amount == 0) return;
    struct expected_row *x = add_row(b, STORED_TOPUP, at_ms, granted);
    struct stored_row *topup = &x->row;
    snprintf(topup->id, sizeof topup->id, "import");
    topup->amount = step->amount;
    topup->balance = credit_model_balance(credit);
    topup->purchased = credit_model_purchased(credit);
    /* The allowance has paid for the earlier costs before this row. */
    const struct payers_origin origin = { .payments.allowance =
                                              amount_within(step->period_spent, credit->period.allowance) };
    x->payers = expected_payers_of(credit, &origin, topup);
}

void expected_rows_end_step(struct expected_rows *e, const struct budget_model *m, const struct budget_step_sent *step)
{
    for (uint32_t i = 0; i < MODEL_BUDGETS; i++) {
        struct expected_budget *b = &e->budgets[i];
        const decimal change = credit_model_balance(&m->budgets[i].credit) - b->balance;
        const bool is_changed = m->changed_budgets >> i & 1;
        if (is_changed && !e->mode.is_enabled)
            add_gap(b, e->step_ms);
        else if (is_changed && step->action == BUDGET_IMPORT && !b->exists)
            add_creation(b, &m->budgets[i].credit, step);
        else if (is_changed)
            add_step(e, i, &m->budgets[i].credit, step);
        else if (change != 0)
            (void)add_row(b, STORED_EXPIRY, e->step_ms, change);
    }
}

void expected_rows_release(struct expected_rows *e)
{
    for (uint32_t i = 0; i < MODEL_BUDGETS; i++) free(e->budgets[i].items);
}

/* --- Comparing one budget --- */

struct comparison {
    const struct row_store *store;
    uint32_t budget;
    const struct budget_rows *rows;
    struct expected_budget expected;
    uint64_t *checks;
    uint64_t *topups; /* for each row, from expected_payers_follow */
};

/* What lies between the rows of two steps. */
struct interval {
    int64_t missing_costs; /* that have no row, less those that are summarized */
    decimal missing_sum;
    bool has_gap;
};

static void print_expected(const struct expected_row *x)
{
    fprintf(stderr, "expected: at %" PRId64 " %s %s amount %s change %s balance %s purchased %s %s\n", x->row.at_ms,
            stored_type_names[x->row.type], x->row.id, word_of_amount(x->row.amount).text,
            word_of_amount(x->row.change).text, word_of_amount(x->row.balance).text,
            word_of_amount(x->row.purchased).text, x->row.meters);
}

/* Shows the rows of that time. */
static _Noreturn void fail_at(const struct comparison *c, int64_t at_ms, const char *check, const char *problem)
{
    uint32_t at = 0;
    for (uint32_t i = 0; i < c->expected.count; i++) {
        if (c->expected.items[i].row.at_ms == at_ms) print_expected(&c->expected.items[i]);
    }
    while (at + 1 < c->rows->count && c->rows->items[at].at_ms < at_ms) at++;
    if (c->rows->count == 0) oracle_fail(c->store->sim, 0, check, "budget %u, without rows: %s", c->budget, problem);
    row_store_fail(c->store, &c->rows->items[at], check, problem);
}

static bool names_first_budget(const struct stored_row *row, uint32_t first_budget)
{
    const char *named = stored_row_detail(row, "first_budget");
    char name[STORED_ID_BYTES];
    snprintf(name, sizeof name, BUDGET_NAME_FORMAT " ", first_budget);
    return first_budget == NO_BUDGET ? !named : named && strncmp(named, name, strlen(name)) == 0;
}

static uint32_t revoke_id_of(const struct stored_row *row)
{
    const char *id = stored_row_detail(row, "revoke_id");
    return id ? (uint32_t)strtoul(id + 1, NULL, 10) : 0;
}

static void check_step_row(const struct comparison *c, const struct expected_row *x, const struct stored_row *row)
{
    const char *problem = NULL;
    if (!x->is_of_import && row->purchased != x->row.purchased) problem = "the purchased credit is not the model's";
    if (!x->is_of_import && row->balance != x->row.balance && row->balance != x->row.balance + x->lapsed)
        problem = "the balance is not the model's";
    if (row->id[0] && row->change != x->row.change) problem = "the change is not the model's";
    if (!names_first_budget(row, x->first_budget)) problem = "the first budget is not the step's";
    if (revoke_id_of(row) != x->revoke_id) problem = "the revoke_id is not the step's";
    if (strcmp(row->meters, x->row.meters) != 0) problem = "the meters are not the step's";
    if (row->id[0] && row->amount != x->row.amount) problem = "the amount is not the step's";
    if (row->at_ms != x->row.at_ms) problem = "the time is not the step's";
    if (problem) {
        print_expected(x);
        row_store_fail(c->store, row, "LEDGER_STEP", problem);
    }
    if (!x->is_of_import) expected_payers_compare(&x->payers, c->store, row, c->topups[row - c->rows->items]);
    c->checks[CHECK_LEDGER_STEP]++;
}

static bool is_row_of(const struct stored_row *row, const struct expected_row *x)
{
    return row->type == x->row.type && strcmp(row->id, x->row.id) == 0;
}

/* Passes what needs no row of a step. Returns the step that does, or that has this row. NULL at the end. */
static const struct expected_row *next_step(const struct comparison *c, uint32_t *at, const struct stored_row *row,
                                            struct interval *interval)
{
    for (; *at < c->expected.count; ++*at) {
        const struct expected_row *x = &c->expected.items[*at];
        interval->has_gap |= x->row.type == STORED_UNLISTED;
        if (!stored_type_is_step(x->row.type)) continue;
        if (!x->may_be_summarized || (row && is_row_of(row, x))) return x;
        interval->missing_costs++;
        interval->missing_sum += x->row.amount;
    }
    return NULL;
}

/* Rules (3) and (4), for the rows from `first` up to `end`. */
static void check_interval(const struct comparison *c, uint32_t first, uint32_t end, struct interval interval)
{
    for (const struct stored_row *row = c->rows->items + first; first < end; first++, row++) {
        const uint32_t costs = stored_row_costs(row);
        const bool is_unexplained = row_store_is_unexplained(c->store, row);
        if (is_unexplained && !interval.has_gap)
            row_store_fail(c->store, row, "LEDGER_UNLISTED", "only strict steps have run since the previous row");
        if (costs > 0 && row->change != -row->amount)
            row_store_fail(c->store, row, "LEDGER_SUMMARY", "its change is not the sum of its costs");
        interval.missing_costs -= costs;
        interval.missing_sum -= costs > 0 ? row->amount : 0;
        c->checks[CHECK_LEDGER_SUMMARY] += costs > 0;
        c->checks[CHECK_LEDGER_UNLISTED] += is_unexplained;
    }
    if (interval.missing_costs == 0 && interval.missing_sum == 0) return;
    fprintf(stderr, "missing: %" PRId64 " costs of %s\n", interval.missing_costs,
            word_of_amount(interval.missing_sum).text);
    fail_at(c, end < c->rows->count ? c->rows->items[end].at_ms : INT64_MAX, "LEDGER_SUMMARY",
            "the listed and summarized costs are not all costs");
}

/* Rule (1). A budget that was deleted in a gap gets that row later. */
static void check_steps(const struct comparison *c)
{
    struct interval interval = { 0 };
    uint32_t at = 0, first = 0;
    for (uint32_t i = 0; i < c->rows->count; i++) {
        const struct stored_row *row = &c->rows->items[i];
        if (row->position.seq != i + 1) row_store_fail(c->store, row, "LEDGER_CHAIN", "two chains have this seq");
        if (!stored_type_is_step(row->type)) continue;
        const struct expected_row *x = next_step(c, &at, row, &interval);
        const bool is_expected = x && is_row_of(row, x);
        if (interval.has_gap && row->type == STORED_DELETE && (!is_expected || row->at_ms != x->row.at_ms)) continue;
        if (x && !is_expected) print_expected(x);
        if (!is_expected) row_store_fail(c->store, row, "LEDGER_STEP", "it is not the next step that took effect");
        check_interval(c, first, i, interval);
        check_step_row(c, x, row);
        interval = (struct interval){ 0 };
        first = i + 1;
        at++;
    }
    const struct expected_row *x = next_step(c, &at, NULL, &interval);
    if (x) fail_at(c, x->row.at_ms, "LEDGER_STEP", "a step that took effect has no row");
    check_interval(c, first, c->rows->count, interval);
}

static bool is_in_gap(const struct comparison *c, int64_t at_ms)
{
    int64_t began_ms = -1;
    for (uint32_t i = 0; i < c->expected.count; i++) {
        const struct expected_row *x = &c->expected.items[i];
        if (x->row.type == STORED_UNLISTED && x->row.at_ms == at_ms) return true;
        if (x->row.type == STORED_UNLISTED && x->row.at_ms < at_ms && !x->is_of_import) began_ms = x->row.at_ms;
        if (stored_type_is_step(x->row.type) && x->row.at_ms < at_ms) began_ms = -1;
    }
    return began_ms >= 0;
}

/* What happens in one millisecond, other than costs. */
struct instant {
    decimal change, allowance;
    uint32_t renewals;
    bool has_plan;
};

static void add_to_instant(struct instant *sum, const struct stored_row *row, int64_t at_ms)
{
    if (row->at_ms != at_ms || stored_type_is_cost(row->type) || row->type == STORED_UNLISTED) return;
    sum->change += row->change;
    sum->has_plan |= row->type == STORED_PLAN;
    sum->renewals += row->type == STORED_RENEWAL;
    sum->allowance += row->type == STORED_RENEWAL ? row->amount : 0;
}

/* Rule (2). A plan that begins a period may show that as a renewal. */
static void check_instant(const struct comparison *c, int64_t at_ms)
{
    struct instant expected = { 0 }, listed = { 0 };
    if (is_in_gap(c, at_ms)) return;
    for (uint32_t i = 0; i < c->expected.count; i++) add_to_instant(&expected, &c->expected.items[i].row, at_ms);
    for (uint32_t i = 0; i < c->rows->count; i++) add_to_instant(&listed, &c->rows->items[i], at_ms);
    if (expected.has_plan ? listed.renewals < expected.renewals
                          : listed.renewals != expected.renewals || listed.allowance != expected.allowance)
        fail_at(c, at_ms, "LEDGER_RENEWAL", "a renewal does not have the model's time and allowance");
    if (listed.change != expected.change)
        fail_at(c, at_ms, "LEDGER_EXPIRY", "credit does not lapse at the model's time, or by its amount");
    c->checks[CHECK_LEDGER_RENEWAL] += expected.renewals;
    c->checks[CHECK_LEDGER_EXPIRY] += expected.change < expected.allowance;
}

static bool is_timed(const struct stored_row *row)
{
    return row->type == STORED_RENEWAL || row->type == STORED_EXPIRY;
}

/* The renewals and expiries of a millisecond precede its steps. Only the last has the model's top-ups. */
static void check_payers_at(const struct comparison *c, const struct expected_row *x)
{
    const struct stored_row *rows = c->rows->items, *renewal = NULL;
    const int64_t at_ms = x->row.at_ms;
    uint32_t end = 0;
    if (is_in_gap(c, at_ms)) return;
    while (end < c->rows->count && (rows[end].at_ms != at_ms || !is_timed(&rows[end]))) end++;
    if (end == c->rows->count) fail_at(c, at_ms, "LEDGER_EXPIRY", "credit has ended without a row");
    for (; end < c->rows->count && rows[end].at_ms == at_ms && is_timed(&rows[end]); end++)
        renewal = rows[end].type == STORED_RENEWAL ? &rows[end] : renewal;
    struct stored_row last = renewal ? *renewal : rows[end - 1];
    last.payers.expiring = rows[end - 1].payers.expiring;
    expected_payers_compare(&x->payers, c->store, &last, c->topups[end - 1]);
}

static void check_times(const struct comparison *c)
{
    for (uint32_t i = 0; i < c->expected.count; i++) {
        if (is_timed(&c->expected.items[i].row)) check_instant(c, c->expected.items[i].row.at_ms);
        if (c->expected.items[i].ends_instant) check_payers_at(c, &c->expected.items[i]);
    }
    for (uint32_t i = 0; i < c->rows->count; i++) {
        const struct stored_row *row = &c->rows->items[i];
        if (row->type == STORED_EXPIRY && (row->change > 0 || (row->change == 0 && row->payers.carried <= 0)))
            row_store_fail(c->store, row, "LEDGER_EXPIRY", "nothing lapses, or is carried");
        if (is_timed(row)) check_instant(c, row->at_ms);
    }
}

/* Later steps may precede the consumer's time by their node's clock, so only copies advance to it. */
static void check_budget(struct comparison c, const struct model_budget *budget, const struct consumer *consumer,
                         const struct expected_rows *e)
{
    struct credit_model *credit = malloc(sizeof *credit);
    struct expected_row *items = calloc(c.expected.cap + 1, sizeof *items);
    REQUIRE(credit && items);
    *credit = budget->credit;
    if (c.expected.count > 0) memcpy(items, c.expected.items, c.expected.count * sizeof *items);
    c.expected.items = items;
    if (budget->exists && consumer->mode.number != e->mode.number) add_gap(&c.expected, c.expected.listed_ms);
    pass_time(&c.expected, credit, consumer->due_ms);
    c.topups = expected_payers_follow(c.store, c.rows);
    check_steps(&c);
    check_times(&c);
    consumer_expect_balance(consumer, c.budget, credit_model_balance(credit));
    free(c.topups);
    free(c.expected.items);
    free(credit);
}

void expected_rows_check(const struct expected_rows *e, const struct budget_model *m, const struct consumer *consumer)
{
    const struct row_store *store = &consumer->store;
    for (uint32_t i = 0; i < MODEL_BUDGETS; i++) {
        const struct comparison c = { store, i, &store->budgets[i], e->budgets[i],
                                      .checks = store->sim->tally->checks };
        check_budget(c, &m->budgets[i], consumer, e);
    }
}
