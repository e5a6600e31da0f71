/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/minority.h"

#include "sim/ledger/step_counts.h"
#include "sim/world/world.h"

#include <stdio.h>

#define DIGITS 16u         /* in one pair of budgets */
#define SETTLEMENTS_MAX 4u /* of a request; its digit has room for each to count */
#define OPEN_REQUESTS 6u   /* the latest ones */
#define CORRECTION_MS_MAX 60000u

static decimal cost_of(uint32_t request)
{
    return (decimal)DECIMAL_ONE << 3 * (request % DIGITS);
}

static uint32_t budget_of(uint32_t request)
{
    return MODEL_BUDGETS + request / DIGITS * 2;
}

bool minority_draw(struct minority *m, struct sim *s, bool is_cut_off, struct budget_step_sent *ret_step)
{
    const uint32_t age = sim_random(s, OPEN_REQUESTS);
    const bool is_new = age >= lesser(m->count, OPEN_REQUESTS) || (!is_cut_off && sim_random(s, 3) == 0);
    const uint32_t request = is_new ? m->count : m->count - 1 - age;
    if (request == MINORITY_REQUESTS_MAX || m->requests[request].settlements == SETTLEMENTS_MAX) return false;
    if (is_new) m->requests[m->count++].began_ms = s->now_ms;
    m->requests[request].settlements += !is_new;
    const enum consistency lower = sim_random(s, 1) == 0 ? CONSISTENCY_EXACT : CONSISTENCY_LOCAL;
    *ret_step = (struct budget_step_sent){
        .action = is_new ? BUDGET_RESERVE : BUDGET_SETTLE,
        .level = is_new || (!is_cut_off && sim_random(s, 1) == 0) ? CONSISTENCY_STRICT : lower,
        .request = request + 1,
        .budgets = { budget_of(request), budget_of(request) + 1 },
        .count = 2,
        .amount = cost_of(request),
        .cap = { true, (decimal)DECIMAL_ONE << 3 * DIGITS },
        .ttl_ms = 1000,
        .meters_count = !is_new,
    };
    ret_step->metered = ret_step->amount;
    m->requests[request].has_lower_level |= ret_step->level != CONSISTENCY_STRICT;
    return true;
}

uint64_t minority_age_ms(const struct minority *m, const struct sim *s, const struct budget_step_sent *step)
{
    return s->now_ms - m->requests[step->request - 1].began_ms;
}

void minority_acknowledge(struct minority *m, const struct budget_step_sent *step)
{
    m->requests[step->request - 1].is_acknowledged |= step->action == BUDGET_SETTLE;
}

static uint32_t times_counted(struct sim *s, uint32_t node, uint32_t budget, uint32_t request)
{
    char name[32];
    snprintf(name, sizeof name, BUDGET_NAME_FORMAT ":spent", budget);
    return (uint32_t)(sim_value(s, node, name) >> 3 * (request % DIGITS) & 7);
}

void minority_check(const struct minority *m, struct sim *s)
{
    const uint64_t deadline_ms = s->now_ms + CORRECTION_MS_MAX;
    for (uint32_t i = 0; i < m->count; i++) {
        const struct minority_request *q = &m->requests[i];
        for (uint32_t node = 0; node < s->options.nodes;) {
            const uint32_t first = times_counted(s, node, budget_of(i), i);
            const uint32_t second = times_counted(s, node, budget_of(i) + 1, i);
            const uint32_t metered =
                (uint32_t)(budget_meter_total(s, node, budget_of(i)) / DECIMAL_ONE >> 3 * (i % DIGITS) & 7);
            if (first == second && first == metered && first >= q->is_acknowledged && first <= (q->settlements > 0))
                node++;
            else if (s->now_ms < deadline_ms)
                sim_run_ms(s, 500);
            else
                oracle_fail(s, node, "BUDGET_MINORITY",
                            "request %u counts %u and %u times in its budgets, and %u in its meter", i + 1, first,
                            second, metered);
        }
        s->tally->checks[CHECK_BUDGET_MINORITY] += q->settlements > 1;
    }
}

void minority_check_rows(const struct minority *m, const struct consumer *consumer)
{
    struct step_counts counts = { 0 };
    decimal spent[STORED_BUDGETS_MAX] = { 0 };
    for (uint32_t i = 0; i < m->count; i++) {
        const bool may_be_unlisted = m->requests[i].has_lower_level || !consumer_lists_all(consumer);
        for (uint32_t budget = budget_of(i); budget < budget_of(i) + 2; budget++) {
            const uint32_t times = times_counted(consumer->store.sim, 0, budget, i);
            (void)step_counts_add(&counts, (struct counted_step){ budget, STORED_SETTLE, i + 1, cost_of(i),
                                                                  may_be_unlisted ? 0 : times, times });
            counts.unlisted_budgets |= (uint64_t)may_be_unlisted << budget;
            spent[budget] += times * cost_of(i);
        }
    }
    step_counts_check(&counts, &consumer->store, MODEL_BUDGETS, STORED_BUDGETS_MAX);
    step_counts_release(&counts);
    for (uint32_t budget = MODEL_BUDGETS; budget < STORED_BUDGETS_MAX; budget++)
        consumer_expect_balance(consumer, budget, -spent[budget]);
}
