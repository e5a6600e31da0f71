/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/reversal.h"

#include "command/budget/topups.h"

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

bool reversal_is_revoked(struct budget_run *r, struct bytes name, struct bytes topup_request)
{
    struct key_room room;
    const struct revocation revocation = revocation_of_call(r->call, topup_request);
    return balance_knows_credit(r, name, "revoke", revocation_request(&revocation, topup_request, &room));
}

static struct sum_text asked_words(const struct revocation *revocation)
{
    return revocation->asked == REVOKE_ALL ? (struct sum_text){ "everything" } : word_of_amount(revocation->asked);
}

void reversal_check_id(struct balance *b, struct bytes topup_request)
{
    struct key_room room;
    struct buffer text = { 0 };
    const struct revocation sent = revocation_of_call(b->run->call, topup_request);
    const int64_t hash = request_key_hash(revocation_request(&sent, topup_request, &room));
    const struct revocation stored = revocation_load(b->run, b->name, hash, &text);
    if (stored.id.len > 0 && stored.asked != sent.asked)
        (void)run_refuse(b->run, REFUSAL_ID_REUSED, "the revoke_id %.*s was used to revoke %s, not %s",
                         SHOWN(sent.id, 245), asked_words(&stored).text, asked_words(&sent).text);
    buffer_release(&text);
}

static void revoke_lasting(struct balance *b, const struct credit *topup, decimal asked, struct bytes request)
{
    struct topup_walk walk = { b, .rest = balance_revocable(b) };
    const struct topup_share share = topup_walk_share(&walk, topup);
    const decimal taken = amount_within(asked, share.left), used = amount_within(asked, share.unrevoked) - taken;
    topup_walk_release(&walk);
    balance_add_credit(b, &(struct credit){ "revoke", request, .amount = -taken });
    carried_add(&b->terms.credits.carried, amount_within(taken, -balance_available(b, b->cap)), false);
    if (used == 0) return;
    /* Negative top-ups may have used it instead of costs. */
    const decimal paid = amount_within(load_revoked(b).paid + used, balance_paid_by_topups(b));
    store_revoked(b, paid, balance_paid_without_debt(b));
}

void reversal_revoke(struct balance *b, const struct credit *topup)
{
    struct key_room room;
    const struct revocation revocation = revocation_of_call(b->run->call, topup->request);
    const struct bytes request = revocation_request(&revocation, topup->request, &room);
    if (topup->end_ms > 0) {
        const decimal taken = credits_revoke_grant(&b->terms.credits, topup->hash, revocation.asked);
        balance_add_credit(b, &(struct credit){ "revoke", request, -taken, .end_ms = topup->end_ms });
    } else {
        revoke_lasting(b, topup, revocation.asked, request);
    }
    revocation_store(b->run, b->name, request_key_hash(request), &revocation);
}

void reversal_refund(struct balance *b, const struct credit *refund)
{
    const struct revoked revoked = load_revoked(b);
    const decimal paid = credits_paid_by_lasting(&b->terms.credits);
    const decimal before = paid < revoked.lasting_paid ? paid : revoked.lasting_paid;
    balance_add_credit(b, refund);
    const decimal after = credits_paid_by_lasting(&b->terms.credits);
    const decimal lapsed = amount_within(revoked.paid, before - after);
    if (revoked.paid > lapsed) balance_limit_cap_use(b, after - (revoked.paid - lapsed)); /* rule (3) */
    if (lapsed == 0) return;
    struct key_room room;
    store_revoked(b, revoked.paid - lapsed, after);
    balance_add_credit(b,
                       &(struct credit){ "revoke", name_join(refund->request, ":lapsed", &room), .amount = -lapsed });
}
