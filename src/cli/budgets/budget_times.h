/* SPDX-License-Identifier: Apache-2.0 */
/* budget_times: the times in a row of `quipu budget import`. One without an offset is in the budget's zone.
 *
 *  (1) `start` defines the cycle of renewals. Without it, `period_start` and `period_end` do.
 *  (2) Those two must lie on the cycle, apart from the start of a trial.
 *  (3) A `start` in the future ends a trial. A new budget gets the same cycle from an earlier start, so that it has an
 *      allowance. That needs a current period, because the row could also be that of a later customer.
 *  (4) The spending of a period that has ended is left out, since customers renew between an export and its import.
 *  (5) The rows of `budget list` are exempt from (1) to (3). Their `start` is the stored one, and an edited plan need
 *      not fit their period. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_TIMES_H
#define QUIPU_CLI_BUDGETS_BUDGET_TIMES_H

#include "cli/budgets/budget_table.h"
#include "command/budget/credits.h"
#include "command/meter/calendar.h"

/* One for each file. The caller sets the first member. */
struct budget_times {
    int64_t now_ms;
    char zone_name[ALLOWANCE_WORD_BYTES];
    bool knows_zone; /* otherwise UTC stands in for it */
    struct time_zone zone;
    struct buffer zone_file;
    struct time_text start, first_start, expires_at;
    char obstacle[TABLE_ERROR_BYTES];
};

/* Sets the start, first start, obstacle and expiry of the values, which have the row's period and zone. They are valid
 * until the next call. It may also remove the spending. False after table_fail. */
MUST_USE bool budget_times_read(struct budget_times *b, struct table *t, struct import_values *values);
void budget_times_release(struct budget_times *b);

#endif
