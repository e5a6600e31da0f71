/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/ledger/step_counts.h"

#include "sim/budgets/budget_step.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

static struct counted_step *find_step(const struct step_counts *counts, struct counted_step wanted)
{
    for (uint32_t i = 0; i < counts->count; i++) {
        struct counted_step *step = &counts->items[i];
        if (step->budget == wanted.budget && step->type == wanted.type && step->request == wanted.request) return step;
    }
    return NULL;
}

struct counted_step *step_counts_add(struct step_counts *counts, struct counted_step step)
{
    struct counted_step *known = find_step(counts, step);
    if (known) return known;
    counts->items = sim_grow(counts->items, &counts->cap, counts->count, sizeof step);
    counts->items[counts->count] = step;
    return &counts->items[counts->count++];
}

void step_counts_add_once(struct step_counts *counts, uint32_t budget, const char *step_name, uint32_t request,
                          decimal amount)
{
    const enum stored_type type = stored_type_named(step_name);
    if (type <= STORED_REVOKE)
        (void)step_counts_add(counts, (struct counted_step){ budget, type, request, amount, 1, 1 });
}

/* `listed` has the number of rows so far for each step. */
static void check_row(const struct step_counts *counts, const struct row_store *store, const struct stored_row *row,
                      uint32_t *listed)
{
    if (row_store_is_unexplained(store, row) && !(counts->unlisted_budgets >> row->budget & 1))
        row_store_fail(store, row, "LEDGER_UNLISTED", "only strict steps of one region have run");
    if (row->type > STORED_REVOKE) return;
    const uint32_t request = (uint32_t)strtoul(row->id + (row->id[0] != 0), NULL, 10);
    const struct counted_step *step =
        find_step(counts, (struct counted_step){ row->budget, row->type, .request = request });
    if (!step || ++listed[step - counts->items] > step->rows_max)
        row_store_fail(store, row, "LEDGER_STEP", "its step has not taken effect so often");
    if (row->amount != step->amount || (stored_type_is_cost(row->type) && row->change != -step->amount))
        row_store_fail(store, row, "LEDGER_STEP", "the amount is not the step's");
    store->sim->tally->checks[CHECK_LEDGER_STEP]++;
}

void step_counts_check(const struct step_counts *counts, const struct row_store *store, uint32_t first, uint32_t end)
{
    uint32_t *listed = calloc(counts->count + 1, sizeof *listed);
    REQUIRE(listed);
    for (const struct budget_rows *rows = &store->budgets[first]; rows < store->budgets + end; rows++) {
        for (uint32_t i = 0; i < rows->count; i++) check_row(counts, store, &rows->items[i], listed);
    }
    for (uint32_t i = 0; i < counts->count; i++) {
        const struct counted_step *step = &counts->items[i];
        if (listed[i] < step->rows_min)
            oracle_fail(store->sim, 0, "LEDGER_STEP", "budget %u has %u rows for %s " REQUEST_ID_FORMAT ", and not %u",
                        step->budget, listed[i], stored_type_names[step->type], step->request, step->rows_min);
    }
    free(listed);
}

void step_counts_release(struct step_counts *counts)
{
    free(counts->items);
}
