/* SPDX-License-Identifier: Apache-2.0 */
/* carried: credit that has ended, but still backs the holds that were open at that moment. Only arithmetic.
 *
 * Carry-overs have rising numbers. A hold's mark is the latest number at its start, and it can use those above that.
 *  (1) The holds of a carry-over are also holds of all later ones.
 *  (2) After a division, a carry-over and the earlier ones do not exceed its open holds. The rest has lapsed.
 *  (3) It pays only for its holds that have ended since the last division, and at most their amount.
 * So a cost within its hold never lowers what the budget has available, and no other request uses ended credit. */
#ifndef QUIPU_COMMAND_BUDGET_CARRIED_H
#define QUIPU_COMMAND_BUDGET_CARRIED_H

#include "node/counters.h"

struct carry_over {
    int64_t number;
    decimal amount;
    decimal held, held_before; /* the sum of its open holds, now and at the last division */
    bool is_of_allowance;      /* the allowance was lowered, and its current period still counts this */
};

struct carried {
    int64_t last_number; /* 0: there has never been one */
    int64_t counted_ms;  /* the sums have the holds that were open at this time */
    decimal held;        /* by all open holds */
    decimal paid;        /* by rule (3), since it was decoded */
    struct buffer items; /* struct carry_over, oldest first; the owner checks it for failure */
};

decimal carried_sum(const struct carried *c);
decimal carried_of_allowance(const struct carried *c);
/* Zeroes if there is none. */
struct carry_over carried_latest(const struct carried *c);
/* As much of this credit as the holds still need. */
decimal carried_need(const struct carried *c, decimal credit);
/* Carries that much over. */
void carried_add(struct carried *c, decimal credit, bool is_of_allowance);
/* At the end of the period. Returns what was part of its allowance. */
decimal carried_detach(struct carried *c);

/* For a hold that begins or, with a negative amount, ends. */
void carried_count(struct carried *c, int64_t mark, decimal amount);
/* For the part of an ended hold that its cost has not used. */
void carried_forgo(struct carried *c, int64_t mark, decimal unused);
/* Before all open holds are counted again. */
void carried_forget_holds(struct carried *c);
/* Applies (3) to a new cost, and then (2). Returns what was paid, and adds the allowance's part to *allowance_used. */
decimal carried_divide(struct carried *c, decimal cost, decimal *allowance_used);

/* As words.h. */
void carried_encode(const struct carried *c, struct buffer *out);
bool carried_decode(struct bytes text, struct carried *c);

/* The smaller one, but not below 0. */
static inline decimal amount_within(decimal amount, decimal limit)
{
    const decimal least = amount < limit ? amount : limit;
    return least > 0 ? least : 0;
}

#endif
