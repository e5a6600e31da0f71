/* SPDX-License-Identifier: Apache-2.0 */
/* topups: what is left of each top-up. Private to this folder.
 *
 *  (1) An expiring top-up is a grant, which has its own account (credits.h).
 *  (2) Lasting top-ups share one account, and the oldest pays first. So what is left belongs to the newest ones,
 *      each up to its amount less what was revoked of it. Those that the history lacks count as the oldest.
 *
 * A walk reads the history once, from the newest credit, and only as far as it is asked to. */
#ifndef QUIPU_COMMAND_BUDGET_TOPUPS_H
#define QUIPU_COMMAND_BUDGET_TOPUPS_H

#include "command/budget/balance.h"
#include "command/budget/revocations.h"

/* Set the first two fields, and zero the rest. */
struct topup_walk {
    struct balance *balance;
    decimal rest; /* what is left of the lasting top-ups that it has not passed */

    enum { WALK_HISTORY, WALK_ENTRIES, WALK_ENDED } stage;
    uint32_t offset;       /* in this stage */
    uint32_t members_read; /* in all stages */
    uint32_t set_length;
    struct scored_page page;
    struct revoked_sums revoked;
};

/* A positive top-up without a TTL. */
bool credit_is_purchase(const struct credit *credit);

struct topup_share {
    decimal unrevoked, left;
};

/* These two need the top-up's hash, and must be asked for lasting top-ups from the newest to the oldest. */

/* For any top-up. It stops reading once the newer ones account for all that is left. */
decimal topup_walk_left(struct topup_walk *w, const struct credit *topup);
/* For a lasting top-up. */
struct topup_share topup_walk_share(struct topup_walk *w, const struct credit *topup);

/* A walk uses one of these in place of the two above. They return the next top-up with its bare id as the request,
 * which is valid until the next call. False at the end. */
bool topup_walk_next_lasting(struct topup_walk *w, struct credit *ret_topup, decimal *ret_unrevoked);
bool topup_walk_next_expiring(struct topup_walk *w, struct credit *ret_topup);
#define RANK_NONE UINT32_MAX
/* Of that top-up in NAME:history, from the lowest member. RANK_NONE if the history lacks it. */
uint32_t topup_walk_rank(const struct topup_walk *w);

void topup_walk_release(struct topup_walk *w);

#endif
