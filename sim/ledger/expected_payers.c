/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/ledger/expected_payers.h"

#include "sim/budgets/budget_step.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

static uint64_t digest_of(uint64_t id, decimal left)
{
    return left == 0 ? 0 : request_id_derive(request_id_of(bytes_of(&left, sizeof left)), id).low;
}

/* --- The model --- */

static uint64_t digest_of_model(const struct credit_model *m, uint32_t number)
{
    char id[STORED_ID_BYTES] = "import";
    if (number != MODEL_IMPORT) snprintf(id, sizeof id, REQUEST_ID_FORMAT, number);
    return digest_of(named_topup_id(bytes_of_text(id)), credit_model_topup_left(m, number));
}

struct payers_origin payers_origin_of(const struct credit_model *m)
{
    return (struct payers_origin){ m->payments, m->purchased - m->paid_recently - m->paid_earlier,
                                   credit_model_forgiven(m), credit_model_grants_left(m, false, NULL) };
}

static decimal positive_part(decimal amount)
{
    return amount > 0 ? amount : 0;
}

/* The cap is the one that the step has left. */
static void expect_lasting(const struct payers_origin *from, const struct payers_origin *to, decimal cap,
                           decimal paid[PAYERS])
{
    paid[PAYER_DEBT] = positive_part(-to->lasting_left - cap) - positive_part(-from->lasting_left - cap);
    paid[PAYER_CAP] = positive_part(-to->lasting_left - to->forgiven) -
                      positive_part(-from->lasting_left - from->forgiven) - paid[PAYER_DEBT];
}

struct expected_payers expected_payers_of(const struct credit_model *m, const struct payers_origin *origin,
                                          const struct stored_row *row)
{
    const struct payers_origin now = payers_origin_of(m);
    struct expected_payers x = { .payers.expiring = now.expiring };
    for (uint32_t i = 0; i < m->purchases_count; i++) x.topups += digest_of_model(m, m->purchases[i].id);
    for (uint32_t i = 0; i < m->count; i++)
        x.topups += m->grants[i].id == MODEL_ALLOWANCE ? 0 : digest_of_model(m, m->grants[i].id);
    if (row->type == STORED_DELETE) return x;

    decimal *paid = x.payers.paid;
    expect_lasting(origin, &now, m->cap, paid);
    paid[PAYER_ALLOWANCE] = now.payments.allowance - origin->payments.allowance;
    if (row->type == STORED_PLAN) paid[PAYER_ALLOWANCE] += now.forgiven - origin->forgiven;
    paid[PAYER_CARRIED] = now.payments.carried - origin->payments.carried;
    paid[PAYER_LAPSED] = row->type == STORED_REFUND ? row->change - row->amount : 0;
    if (row->type == STORED_TOPUP || row->type == STORED_REVOKE)
        paid[PAYER_TOPUPS] = -paid[PAYER_ALLOWANCE] - paid[PAYER_CAP] - paid[PAYER_DEBT];
    else
        paid[PAYER_TOPUPS] = now.payments.expiring - origin->payments.expiring +
                             positive_part(origin->lasting_left + origin->forgiven) - credit_model_purchased(m);
    return x;
}

/* --- The rows --- */

static struct named_topup *find_or_add(struct named_topups *known, uint64_t id)
{
    for (uint32_t i = 0; i < known->count; i++) {
        if (known->items[i].id == id) return &known->items[i];
    }
    named_topups_add(known, (struct named_topup){ .id = id });
    return &known->items[known->count - 1];
}

/* Rule (3). */
static bool has_paid_its_loss(const struct stored_row *row, const struct named_topup *topup, decimal before)
{
    if (row->payers.lists_all) return true; /* changes without a row may have preceded it */
    const bool is_own = topup->id == named_topup_id(bytes_of_text(row->id));
    if (row->type == STORED_TOPUP && row->amount < 0) return topup->left < before;
    if (row->type == STORED_EXPIRY) return is_own && before == row->payers.carried - row->change;
    if (is_own && (row->type == STORED_TOPUP || row->type == STORED_REVOKE))
        return topup->paid == before + row->change - row->payers.carried - topup->left;
    return topup->paid != 0 && topup->paid == before - topup->left;
}

uint64_t *expected_payers_follow(const struct row_store *store, const struct budget_rows *rows)
{
    uint64_t *digests = calloc(rows->count + 1, sizeof *digests);
    struct named_topups known = { 0 };
    REQUIRE(digests);
    for (uint32_t i = 0; i < rows->count; i++) {
        const struct stored_row *row = &rows->items[i];
        if (row->payers.lists_all || row->type == STORED_DELETE) known.count = 0;
        for (uint32_t j = 0; j < row->payers.count; j++) {
            const struct named_topup *topup = &store->topups.items[row->payers.first + j];
            struct named_topup *latest = find_or_add(&known, topup->id);
            if (!has_paid_its_loss(row, topup, latest->left))
                row_store_fail(store, row, "LEDGER_TOPUPS", "a top-up has not paid what it has lost");
            *latest = topup->left > 0 ? *topup : known.items[--known.count];
        }
        for (uint32_t j = 0; j < known.count; j++) digests[i] += digest_of(known.items[j].id, known.items[j].left);
    }
    free(known.items);
    return digests;
}

static _Noreturn void fail(const struct expected_payers *x, const struct row_store *store, const struct stored_row *row,
                           const char *check, const char *problem)
{
    fputs("expected: ", stderr);
    row_payers_print(&x->payers);
    fputc('\n', stderr);
    row_store_fail(store, row, check, problem);
}

void expected_payers_compare(const struct expected_payers *x, const struct row_store *store,
                             const struct stored_row *row, uint64_t topups)
{
    if (row->type != STORED_EXPIRY && memcmp(row->payers.paid, x->payers.paid, sizeof x->payers.paid) != 0)
        fail(x, store, row, "LEDGER_PAYERS", "the payers are not the model's");
    if (row->payers.expiring != x->payers.expiring || topups != x->topups)
        fail(x, store, row, "LEDGER_TOPUPS", "what is left of the top-ups is not the model's");
    store->sim->tally->checks[CHECK_LEDGER_PAYERS]++;
    store->sim->tally->checks[CHECK_LEDGER_TOPUPS] += topups != 0;
}
