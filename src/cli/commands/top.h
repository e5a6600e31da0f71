/* SPDX-License-Identifier: Apache-2.0 */
/* top: shared by all sort orders. Each redraws its table every period on a terminal, and prints it once elsewhere. */
#ifndef QUIPU_CLI_COMMANDS_TOP_H
#define QUIPU_CLI_COMMANDS_TOP_H

#include "cli/options.h"
#include "cli/output.h"

#define TOP_PERIOD_MS 1000u

/* --sort change. Returns the exit status. */
int top_show_changes(const struct options *o, struct output *out);
uint32_t top_rows_wanted(const struct output *out);

static inline int64_t top_saturate(double number)
{
    return number > -9e18 && number < 9e18 ? (int64_t)number : number < 0 ? INT64_MIN : INT64_MAX;
}

#endif
