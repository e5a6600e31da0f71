/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/ledger/statement.h"

#include "sim/world/world.h"

#include <inttypes.h>
#include <stdlib.h>

struct noted_reading {
    uint32_t budget;
    uint32_t plans; /* that had been set */
    struct budget_reading values;
};

void statement_note_call(struct statement *s, const struct text_call *call)
{
    s->plans[call->budget] += call->action == BUDGET_SET;
    if (call->action == BUDGET_SET || call->state == BUDGET_IS_REFUSED || call->state == BUDGET_IS_ABSENT) return;
    step_counts_add_once(&s->counts, call->budget, budget_steps[call->action].name,
                         (uint32_t)strtoul(call->arguments[ARGUMENT_ID] + 1, NULL, 10),
                         DECIMAL_ONE * (decimal)strtoll(call->arguments[ARGUMENT_AMOUNT], NULL, 10));
}

void statement_note_reading(struct statement *s, uint32_t budget, const struct budget_reading *reading)
{
    s->readings = sim_grow(s->readings, &s->readings_cap, s->readings_count, sizeof *s->readings);
    s->readings[s->readings_count++] = (struct noted_reading){ budget, s->plans[budget], *reading };
}

static _Noreturn void fail(const struct row_store *store, const struct noted_reading *r, int64_t at_ms,
                           const char *check, const char *problem)
{
    const struct budget_rows *rows = &store->budgets[r->budget];
    uint32_t at = 0;
    while (at + 1 < rows->count && rows->items[at + 1].at_ms <= at_ms) at++;
    if (rows->count > 0) row_store_print(store, &rows->items[at]);
    oracle_fail(store->sim, 0, check,
                "budget %u had %" PRId64 " at %" PRId64 ", and a period until %" PRId64 ", but %s", r->budget,
                r->values.available, r->values.ran_ms, r->values.period_end_ms, problem);
}

/* Rule (2). A step in the read's millisecond may come before or after it. */
static void check_balance(const struct row_store *store, const struct noted_reading *r)
{
    const struct budget_rows *rows = &store->budgets[r->budget];
    const decimal shown = DECIMAL_ONE * (decimal)r->values.available;
    bool is_equal = shown == 0;
    for (uint32_t i = 0; i < rows->count && rows->items[i].at_ms <= r->values.ran_ms; i++)
        is_equal = rows->items[i].balance == shown || (is_equal && rows->items[i].at_ms == r->values.ran_ms);
    if (!is_equal) fail(store, r, r->values.ran_ms, "LEDGER_BALANCE", "its rows give another balance then");
}

/* Rule (3), for two consecutive reads. */
static void check_renewal(const struct row_store *store, const struct noted_reading *r,
                          const struct noted_reading *next)
{
    const struct budget_rows *rows = &store->budgets[r->budget];
    const struct budget_reading *v = &r->values;
    const int64_t allowance = v->next_allowance >= 0 ? v->next_allowance : v->allowance;
    if (next->plans != r->plans || allowance <= 0 || next->values.ran_ms < v->period_end_ms) return;
    if (strcmp(v->period, "week") == 0 && v->next_allowance < 0) return;
    uint32_t count = 0;
    for (const struct stored_row *row = rows->items; row && row < rows->items + rows->count; row++)
        count +=
            row->type == STORED_RENEWAL && row->at_ms == v->period_end_ms && row->amount == DECIMAL_ONE * allowance;
    if (count != 1) fail(store, r, v->period_end_ms, "LEDGER_RENEWAL", "not one row renews its allowance then");
    store->sim->tally->checks[CHECK_LEDGER_RENEWAL]++;
}

void statement_check(const struct statement *s, const struct row_store *store)
{
    const struct noted_reading *previous[STORED_BUDGETS_MAX] = { 0 };
    step_counts_check(&s->counts, store, 0, STORED_BUDGETS_MAX);
    for (uint32_t i = 0; i < s->readings_count; i++) {
        const struct noted_reading *r = &s->readings[i];
        if (previous[r->budget]) check_renewal(store, previous[r->budget], r);
        check_balance(store, r);
        previous[r->budget] = r;
    }
}

void statement_release(struct statement *s)
{
    step_counts_release(&s->counts);
    free(s->readings);
}
