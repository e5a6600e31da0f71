/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/reversal.h"

/* The field `revoked` of NAME:sums, for rule (2). */
struct revoked {
    decimal paid;         /* by revoked top-ups without a TTL, and not refunded */
    decimal lasting_paid; /* by all lasting credit at the latest revocation, less later refunds of that */
};

static struct revoked load_revoked(struct balance *b)
{
    struct buffer text = { 0 };
    struct field field = FIELD("revoked");
    struct revoked revoked;
    (void)run_read_fields(b->run, run_key(b->run, b->name, PART_SUMS), &field, 1, &text);
    const bool is_stored =
        word_take_amount(&field.text, &revoked.paid) && word_take_amount(&field.text, &revoked.lasting_paid);
    buffer_release(&text);
    return is_stored ? revoked : (struct revoked){ 0 };
}

static void store_revoked(struct balance *b, decimal paid, decimal lasting_paid)
{
    word_add_amount(run_text(b->run), paid);
    word_add_amount(&b->run->text, lasting_paid);
    run_write_field(b->run, run_key(b->run, b->name, PART_SUMS), bytes_of_text("revoked"), 0);
}

/* It is negative if a grant has paid the debt of a negative top-up. */
static decimal lasting_paid_up_to(const struct balance *b, decimal limit)
{
    const decimal paid = balance_paid_by_lasting_credit(b);
    return paid < limit ? paid : limit;
}

/* The oldest lasting top-up pays first, so what is left belongs to the latest ones. */
static decimal left_of_lasting_topup(struct balance *b, const struct credit *topup)
{
    const decimal left = b->topups + balance_paid_by_cap(b) - balance_paid_by_lasting_credit(b);
    return amount_within(topup->amount, left - terms_sum_later_topups(&b->terms, topup));
}

void reversal_revoke(struct balance *b, struct credit topup)
{
    struct credits *credits = &b->terms.credits;
    const decimal left = topup.end_ms > 0 ? credits_revoke_grant(credits, request_key_hash(topup.request))
                                          : left_of_lasting_topup(b, &topup);
    balance_add_credit(b, &(struct credit){ "revoke", topup.request, -left, .end_ms = topup.end_ms });
    if (topup.end_ms > 0) return;
    carried_add(&credits->carried, amount_within(left, -balance_available(b, b->cap)), false);
    if (topup.amount <= left) return;
    store_revoked(b, load_revoked(b).paid + topup.amount - left, lasting_paid_up_to(b, b->topups + b->cap));
}

void reversal_refund(struct balance *b, const struct credit *refund)
{
    const struct revoked revoked = load_revoked(b);
    const decimal before = lasting_paid_up_to(b, revoked.lasting_paid);
    balance_add_credit(b, refund);
    const decimal after = balance_paid_by_lasting_credit(b), lapsed = amount_within(revoked.paid, before - after);
    if (lapsed == 0) return;
    struct key_room room;
    store_revoked(b, revoked.paid - lapsed, after);
    balance_add_credit(b,
                       &(struct credit){ "revoke", name_join(refund->request, ":lapsed", &room), .amount = -lapsed });
}
