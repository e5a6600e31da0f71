/* SPDX-License-Identifier: Apache-2.0 */
/* topups_left: what is left of each of a budget's top-ups after one of its rows. It goes back from that row through
 * the ones that it follows, until those account for all that is purchased or expiring. */
#ifndef QUIPU_CLI_LEDGER_TOPUPS_LEFT_H
#define QUIPU_CLI_LEDGER_TOPUPS_LEFT_H

#include "cli/ledger/row_source.h"

/* Returns a new object of amounts by id, which may include 0. *ret_unknown is the part that no row attributes. A
 * failure stays in the source. */
json_t *topups_left_read(struct row_source *source, const struct row_summary *last, decimal *ret_unknown);

#endif
