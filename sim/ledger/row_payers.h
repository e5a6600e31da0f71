/* SPDX-License-Identifier: Apache-2.0 */
/* row_payers: what a row's detail says about payers and top-ups, and the rules that this must meet whatever the steps
 * were.
 *
 *  (1) Each row has `expiring`. The payers add up to the amount of a cost, to the negated amount of a refund, and
 *      otherwise to 0. The payments of the single top-ups add up to theirs, except for a negative top-up.
 *  (2) A row names a top-up once. The first row of a stored chain and an unlisted difference name all that have
 *      something left, which adds up to `purchased` and `expiring`.
 *  (3) The expiry of a top-up names it, with nothing left. */
#ifndef QUIPU_SIM_LEDGER_ROW_PAYERS_H
#define QUIPU_SIM_LEDGER_ROW_PAYERS_H

#include "base/bytes.h"
#include "crdt/decimal.h"

enum payer { PAYER_ALLOWANCE, PAYER_TOPUPS, PAYER_CARRIED, PAYER_CAP, PAYER_DEBT, PAYER_LAPSED, PAYERS };
extern const char *const payer_names[PAYERS];

struct named_topup {
    uint64_t id; /* see named_topup_id; 0: the row has none */
    decimal left, paid;
};

/* Starts as zeroes. The owner frees the items. */
struct named_topups {
    struct named_topup *items;
    uint32_t count, cap;
};

struct row_payers {
    decimal paid[PAYERS], expiring, carried;
    bool has_expiring, lists_all;
    uint32_t first, count; /* of its top-ups, in the list of the row's page or store */
    uint64_t digest;       /* of all the above, as the row has them */
};

struct stored_row;

uint64_t named_topup_id(struct bytes id);
void named_topups_add(struct named_topups *list, struct named_topup topup);

/* False if this item of a row's detail is about something else. Set payers->first to the list's length beforehand. */
bool row_payers_parse(struct row_payers *payers, struct bytes name, struct bytes value, struct named_topups *list);
/* To standard error, without the top-ups. */
void row_payers_print(const struct row_payers *payers);
/* Returns the rule that the row breaks, or NULL. */
const char *row_payers_check(const struct stored_row *row, const struct named_topups *list, bool begins_chain);

#endif
