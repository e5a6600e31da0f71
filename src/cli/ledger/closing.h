/* SPDX-License-Identifier: Apache-2.0 */
/* closing: makes final periods permanent, by storing what posting.h makes of their rows.
 *
 *  (1) No row before the state's `closed_until` is ever added, deleted or counted otherwise. Only a provisional one may
 *      lose its mark, or give its place to an equal row (intake.h).
 *  (2) Before anything else is stored, `closed_until` advances to `complete_until`. So a period is closed on the rows
 *      that it had when it became final, also if release 0.9.0 has made it so. */
#ifndef QUIPU_CLI_LEDGER_CLOSING_H
#define QUIPU_CLI_LEDGER_CLOSING_H

#include "cli/ledger/database.h"

/* Rule (2), in the caller's transaction. now_ms is a node's time. If that and this machine's clock agree that the
 * closed time has not come yet, a wrong clock has closed it, and it is opened again. False leaves the reason in
 * database_error. */
MUST_USE bool closing_catch_up(struct database *d, int64_t now_ms, int64_t *ret_closed_ms);

#endif
