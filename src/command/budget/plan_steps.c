/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/plan_steps.h"

#include "command/budget/plan_order.h"
#include "command/budget/spending.h"
#include "command/meter/calendar.h"
#include "command/meter/usage_range.h"

/* The names of an import's top-ups. The first shows that the budget has got its imported credit. */
static const char *const imported_topups[] = { REQUEST_INFIX "import", REQUEST_INFIX "import:expiring" };

/* --- Arguments. One that is missing leaves the result as it is. --- */

/* False unless the text can be stored as one word. */
static bool copy_word(struct bytes text, char ret_word[ALLOWANCE_WORD_BYTES])
{
    if (text.len == 0 || text.len >= ALLOWANCE_WORD_BYTES || memchr(text.ptr, ' ', text.len) ||
        memchr(text.ptr, 0, text.len))
        return false;
    memcpy(ret_word, text.ptr, text.len);
    ret_word[text.len] = '\0';
    return true;
}

static void read_period(struct budget_run *r, struct bytes text, enum budget_period *period)
{
    if (!text.ptr) return;
    *period = budget_period_find(text);
    if (*period == PERIOD_NONE)
        (void)run_refuse(r, REFUSAL_INVALID, "the period must be hour, day, week, month, quarter or year, not \"%.*s\"",
                         SHOWN(text, 40));
}

static void read_start(struct budget_run *r, struct bytes text, struct plan_change *c)
{
    if (!text.ptr) return;
    if (bytes_equal_folded(text, "renewal")) {
        c->start_kind = START_AT_RENEWAL;
        c->allowance.start[0] = '\0';
    } else if (!copy_word(text, c->allowance.start) || !budget_parse_time(text, &(int64_t){ 0 })) {
        (void)run_refuse(r, REFUSAL_INVALID,
                         "the start must be " TIME_ALLOWED ", from 1971 to 9998, or renewal, not \"%.*s\"",
                         SHOWN(text, 70));
    }
}

/* A time that is far ahead would make every later event outdated. */
static void read_as_of(struct budget_run *r, struct bytes text, int64_t *as_of_ms)
{
    if (text.ptr && !budget_parse_time(text, as_of_ms))
        (void)run_refuse(r, REFUSAL_INVALID, "as_of must be " TIME_ALLOWED ", from 1971 on, not \"%.*s\"",
                         SHOWN(text, 70));
    if (*as_of_ms > r->now_ms + (int64_t)DAY_MS)
        (void)run_refuse(r, REFUSAL_INVALID, "as_of must be the time of the event, but %.*s is more than a day ahead",
                         SHOWN(text, 70));
}

/* `base` gives the arguments that are missing. */
static struct plan_change read_change(struct budget_run *r, const struct allowance *base)
{
    const struct bytes *arguments = r->call->arguments;
    const struct bytes zone = arguments[ARGUMENT_ZONE];
    struct plan_change c = { *base, .has_zone = zone.ptr != NULL };
    if (arguments[ARGUMENT_ALLOWANCE].ptr) c.allowance.amount = r->call->amount;
    if (arguments[ARGUMENT_RESTART].ptr) c.start_kind = START_RESTART;
    read_period(r, arguments[ARGUMENT_PERIOD], &c.allowance.period);
    if (zone.ptr && !copy_word(zone, c.allowance.zone))
        (void)run_refuse(r, REFUSAL_INVALID, "the time zone must be a name such as Europe/Berlin, not \"%.*s\"",
                         SHOWN(zone, 70));
    read_start(r, arguments[ARGUMENT_START], &c);
    if (arguments[ARGUMENT_RESTART].ptr && !arguments[ARGUMENT_START].ptr)
        (void)run_refuse(r, REFUSAL_INVALID,
                         "restart needs a start, such as that of the paid period, so that a resend is recognized");
    read_as_of(r, arguments[ARGUMENT_AS_OF], &c.as_of_ms);
    return c;
}

static const struct allowance no_allowance = { .zone = "UTC" };

/* --- set --- */

/* An application may set the same allowance at each login, so only a change is stored and logged. */
void plan_steps_set(struct balance *b, struct chain *chain)
{
    struct budget_run *r = b->run;
    struct plan_change c = read_change(r, &no_allowance);
    spending_require_terms(r);
    run_check_precondition(r, b->exists);
    if (!b->terms.exist) run_require_memory(r);
    if (r->err == ERR_OK) plan_order_apply(b, &c);
    chain_add_plan(chain);
    plan_change_release(&c);
}

/* --- import --- */

struct imported_row {
    struct chain *chain;
    bool has_plan, updates, is_dry_run;
    struct plan_change request, plan; /* before and after it was resolved */
    decimal period_spent;
    struct credit topups[2]; /* those that are not 0: the balance, and the credit that expires */
    struct key_room rooms[2];
    uint32_t topups_count;
};

static void add_topup(struct balance *b, struct imported_row *row, decimal amount, int64_t end_ms)
{
    if (amount == 0) return;
    const uint32_t i = row->topups_count++;
    row->topups[i] =
        (struct credit){ "topup", name_join(b->name, imported_topups[i], &row->rooms[i]), amount, .end_ms = end_ms };
}

static void read_topups(struct balance *b, struct imported_row *row)
{
    struct budget_run *r = b->run;
    const struct bytes *arguments = r->call->arguments;
    decimal balance = 0, expiring = 0;
    run_read_amount(r, arguments[ARGUMENT_BALANCE], "balance", true, &balance);
    run_read_amount(r, arguments[ARGUMENT_EXPIRING], "value of expiring", false, &expiring);
    if (!arguments[ARGUMENT_EXPIRING].ptr != !arguments[ARGUMENT_EXPIRES_AT].ptr)
        (void)run_refuse(r, REFUSAL_INVALID, "expiring and expires_at need each other");
    add_topup(b, row, balance, 0);
    add_topup(b, row, expiring, r->call->end_ms);
}

static void read_row(struct balance *b, struct imported_row *row)
{
    struct budget_run *r = b->run;
    const struct bytes *arguments = r->call->arguments;
    const bool has_stored_plan = credits_current_period(&b->terms.credits) != NULL;
    row->updates = arguments[ARGUMENT_UPDATE].ptr != NULL;
    row->is_dry_run = arguments[ARGUMENT_DRY_RUN].ptr != NULL;
    run_read_amount(r, arguments[ARGUMENT_PERIOD_SPENT], "value of period_spent", false, &row->period_spent);
    read_topups(b, row);
    for (enum budget_argument i = ARGUMENT_ALLOWANCE; i <= ARGUMENT_START; i++)
        row->has_plan |= arguments[i].ptr != NULL;
    if (!row->has_plan) return;
    row->plan = read_change(r, has_stored_plan ? &b->terms.credits.allowance : &no_allowance);
    for (enum budget_argument i = ARGUMENT_ALLOWANCE; i <= ARGUMENT_PERIOD && !has_stored_plan; i++) {
        if (!arguments[i].ptr)
            (void)run_refuse(r, REFUSAL_INVALID, "the %s is missing, and the budget has no plan yet",
                             budget_argument_names[i]);
    }
    row->plan.keeps_scheduled = b->terms.plan.stage == PLAN_SCHEDULED;
    row->plan.is_import = true;
    row->request = row->plan;
    (void)plan_change_resolve(&b->terms, &row->plan);
}

static enum budget_state create(struct balance *b, struct imported_row *row)
{
    struct budget_run *r = b->run;
    if (row->period_spent > 0 && (!row->has_plan || row->plan.start_ms > r->now_ms))
        (void)run_refuse(r, REFUSAL_INVALID, "period_spent needs an allowance whose start has passed");
    run_require_memory(r);
    if (r->err != ERR_OK || row->is_dry_run) return BUDGET_IS_CREATED;
    balance_create(b);
    if (row->has_plan) plan_order_apply(b, &row->request);
    chain_add_plan(row->chain);
    if (row->period_spent > 0) balance_add_imported_cost(b, row->period_spent);
    chain_add_unlisted(row->chain);
    for (const struct credit *topup = row->topups; topup < row->topups + row->topups_count; topup++) {
        balance_add_credit(b, topup);
        chain_add_credit(row->chain, LEDGER_TOPUP, topup);
    }
    return BUDGET_IS_CREATED;
}

static enum budget_state update(struct balance *b, struct imported_row *row)
{
    if (!row->has_plan || !plan_change_has_effect(&b->terms, &row->plan)) return BUDGET_IS_UNCHANGED;
    if (row->plan.is_scheduled && b->terms.plan.stage == PLAN_SCHEDULED) return BUDGET_IS_SKIPPED;
    if (!b->terms.exist) run_require_memory(b->run);
    if (!row->is_dry_run) plan_order_apply(b, &row->request);
    chain_add_plan(row->chain);
    return BUDGET_IS_UPDATED;
}

static enum budget_state import_row(struct balance *b, struct imported_row *row)
{
    if (!balance_has_contents(b)) return create(b, row);
    if (row->updates) return update(b, row);
    const bool lacks_balance =
        row->topups_count > 0 && !balance_knows_credit(b->run, b->name, "topup", row->topups[0].request);
    return lacks_balance ? BUDGET_IS_UNCREDITED : BUDGET_IS_UNCHANGED;
}

enum budget_state plan_steps_import(struct balance *b, struct chain *chain)
{
    struct imported_row row = { .chain = chain };
    if (b->run->call->level != CONSISTENCY_STRICT)
        (void)run_refuse(b->run, REFUSAL_INVALID, "import needs the level strict");
    read_row(b, &row);
    const enum budget_state state = b->run->err == ERR_OK ? import_row(b, &row) : BUDGET_IS_UNCHANGED;
    plan_change_release(&row.request);
    plan_change_release(&row.plan);
    return state;
}
