/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/topups.h"

#include <math.h>

#define FIRST_PAGE_MEMBERS 2u /* most costs need only the newest top-up */
#define PAGE_MEMBERS 256u

/* Moves on to the next stage if this one has no further members. */
static void read_page(struct topup_walk *w)
{
    struct budget_run *r = w->balance->run;
    const bool is_history = w->stage == WALK_HISTORY;
    const struct sorted_range range = { RANGE_BY_SCORE,
                                        .low.score = is_history ? 1 : INFINITY,
                                        .high.score = INFINITY,
                                        .is_reversed = true,
                                        .is_limited = true,
                                        .offset = w->offset,
                                        .limit = w->members_read == 0 ? FIRST_PAGE_MEMBERS : PAGE_MEMBERS };
    const struct key key = run_key(r, w->balance->name, is_history ? PART_HISTORY : PART_ENTRIES);
    scored_page_release(&w->page);
    w->page = (struct scored_page){ 0 };
    struct read_result set = { 0 };
    (void)run_note(r, command_range_read(r->context, key, &range, &w->page, &set));
    w->set_length = (uint32_t)set.value;
    if (w->page.count > 0) return;
    w->stage = is_history ? WALK_ENTRIES : WALK_ENDED;
    w->offset = 0;
}

/* False at the end. */
static bool next_credit(struct topup_walk *w, struct credit *ret_credit)
{
    struct balance *b = w->balance;
    for (struct member_value member; w->stage != WALK_ENDED && b->run->err == ERR_OK;) {
        if (!scored_page_next(&w->page, &member)) {
            read_page(w);
            continue;
        }
        w->offset++;
        w->members_read++;
        if (w->stage == WALK_HISTORY ? history_parse_credit(member.name, ret_credit)
                                     : balance_parse_undated(b, member.name, ret_credit))
            return true;
    }
    return false;
}

uint32_t topup_walk_rank(const struct topup_walk *w)
{
    return w->stage == WALK_HISTORY ? w->set_length - w->offset : RANK_NONE;
}

bool credit_is_purchase(const struct credit *credit)
{
    return credit->end_ms == 0 && credit->amount > 0 && strcmp(credit->kind, "topup") == 0;
}

/* A revocation is newer than its top-up, so the walk meets it first. */
bool topup_walk_next_lasting(struct topup_walk *w, struct credit *ret_topup, decimal *ret_unrevoked)
{
    for (struct credit credit; next_credit(w, &credit);) {
        if (strcmp(credit.kind, "revoke") == 0)
            revoked_sums_add_revocation(&w->revoked, w->balance->run, w->balance->name, credit.hash);
        if (!credit_is_purchase(&credit)) continue;
        const decimal revoked = revoked_sums_get(&w->revoked, credit.hash);
        *ret_unrevoked = amount_within(credit.amount, credit.amount - revoked);
        *ret_topup = credit;
        if (w->stage == WALK_ENTRIES) ret_topup->request = request_key_id(credit.request);
        return true;
    }
    return false;
}

bool topup_walk_next_expiring(struct topup_walk *w, struct credit *ret_topup)
{
    while (w->stage == WALK_HISTORY && next_credit(w, ret_topup)) {
        if (ret_topup->end_ms > 0 && strcmp(ret_topup->kind, "topup") == 0) return true;
    }
    return false;
}

static struct topup_share walk_to(struct topup_walk *w, const struct credit *topup, bool needs_unrevoked)
{
    struct credit credit;
    decimal unrevoked;
    while (credit_is_purchase(topup) && (w->rest > 0 || needs_unrevoked) &&
           topup_walk_next_lasting(w, &credit, &unrevoked)) {
        const decimal left = amount_within(unrevoked, w->rest);
        w->rest -= left;
        if (credit.hash == topup->hash) return (struct topup_share){ unrevoked, left };
    }
    return (struct topup_share){ 0 };
}

struct topup_share topup_walk_share(struct topup_walk *w, const struct credit *topup)
{
    return walk_to(w, topup, true);
}

decimal topup_walk_left(struct topup_walk *w, const struct credit *topup)
{
    if (topup->end_ms > 0) return credits_topup_left(&w->balance->terms.credits, topup->hash);
    return walk_to(w, topup, false).left;
}

void topup_walk_release(struct topup_walk *w)
{
    scored_page_release(&w->page);
    revoked_sums_release(&w->revoked);
}
