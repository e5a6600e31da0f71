/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/reversal.h"

/* The field `revoked` of NAME:sums, for rule (2). */
struct revoked {
    decimal paid;         /* by revoked top-ups without a TTL, and not refunded */
    decimal lasting_paid; /* by all lasting credit at the latest revocation, less later refunds of that */
};

static struct revoked load_revoked(struct ledger *l)
{
    struct buffer text = { 0 };
    struct field field = FIELD("revoked");
    struct revoked revoked;
    (void)run_read_fields(l->run, run_key(l->run, l->name, PART_SUMS), &field, 1, &text);
    const bool is_stored =
        word_take_amount(&field.text, &revoked.paid) && word_take_amount(&field.text, &revoked.lasting_paid);
    buffer_release(&text);
    return is_stored ? revoked : (struct revoked){ 0 };
}

static void store_revoked(struct ledger *l, decimal paid, decimal lasting_paid)
{
    word_add_amount(run_text(l->run), paid);
    word_add_amount(&l->run->text, lasting_paid);
    run_write_field(l->run, run_key(l->run, l->name, PART_SUMS), bytes_of_text("revoked"), 0);
}

/* It is negative if a grant has paid the debt of a negative top-up. */
static decimal lasting_paid_up_to(const struct ledger *l, decimal limit)
{
    const decimal paid = ledger_paid_by_lasting_credit(l);
    return paid < limit ? paid : limit;
}

/* The oldest lasting top-up pays first, so what is left belongs to the latest ones. */
static decimal left_of_lasting_topup(struct ledger *l, const struct credit *topup)
{
    const decimal left = l->topups + ledger_paid_by_cap(l) - ledger_paid_by_lasting_credit(l);
    return amount_within(topup->amount, left - terms_sum_later_topups(&l->terms, topup));
}

void reversal_revoke(struct ledger *l, struct credit topup)
{
    struct credits *credits = &l->terms.credits;
    if (ledger_find_credit(l, "revoke", topup.request, &(struct credit){ 0 })) return;
    const decimal left = topup.end_ms > 0 ? credits_revoke_grant(credits, request_key_hash(topup.request))
                                          : left_of_lasting_topup(l, &topup);
    ledger_add_credit(l, &(struct credit){ "revoke", topup.request, -left, .end_ms = topup.end_ms });
    if (topup.end_ms > 0) return;
    carried_add(&credits->carried, amount_within(left, -ledger_available(l, l->cap)), false);
    if (topup.amount <= left) return;
    store_revoked(l, load_revoked(l).paid + topup.amount - left, lasting_paid_up_to(l, l->topups + l->cap));
}

void reversal_refund(struct ledger *l, const struct credit *refund)
{
    const struct revoked revoked = load_revoked(l);
    const decimal before = lasting_paid_up_to(l, revoked.lasting_paid);
    ledger_add_credit(l, refund);
    const decimal after = ledger_paid_by_lasting_credit(l), lapsed = amount_within(revoked.paid, before - after);
    if (lapsed == 0) return;
    struct key_room room;
    store_revoked(l, revoked.paid - lapsed, after);
    ledger_add_credit(l, &(struct credit){ "revoke", name_join(refund->request, ":lapsed", &room), .amount = -lapsed });
}
