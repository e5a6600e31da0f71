/* SPDX-License-Identifier: Apache-2.0 */
/* lineage_uncertainty: the change that a balance may lack, because an `unlisted` row is dated after it has happened.
 *
 *  (1) Only the line's first row at or after the balance's time matters, since the step that wrote it has looked for a
 *      difference. It must be `unlisted`, have a change, and follow another row of its life.
 *  (2) The change has happened since that other row. Summarized costs are also of their row's UTC day, and a single one
 *      has its exact time.
 *  (3) The part that merged or resent rows explain is certain.
 *
 * balances.c has rules (1) and (2) in SQL. Failures are left in the lineage's `err`. */
#ifndef QUIPU_CLI_LEDGER_LINEAGE_UNCERTAINTY_H
#define QUIPU_CLI_LEDGER_LINEAGE_UNCERTAINTY_H

#include "cli/ledger/lineage_period.h"

#define UNCERTAINTY_DAY_MS INT64_C(86400000)

struct uncertainty {
    decimal change;  /* 0 if the balance is certain */
    int64_t from_ms; /* it has happened between this time and that of the row */
    struct row_summary row;
    bool is_difference;
};

/* For the period's start before period_walk, or for its end afterwards. */
struct uncertainty uncertainty_find(const struct period *p, int64_t at_ms);
/* The same with at most one lookup. It applies rule (3) only as far as the period has read those rows. */
struct uncertainty uncertainty_estimate(const struct period *p, int64_t at_ms);

#endif
