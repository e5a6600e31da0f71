/* SPDX-License-Identifier: Apache-2.0 */
/* posting: books a budget's open rows, which are those from closed_ms on (docs/internals/LEDGER.md). A statement shows
 * the result, and closing.h stores it.
 *
 *  (1) An open row counts as lineage.h and lineage_copies.h say. A late row counts only if it is a request.
 *  (2) A closed row keeps its booking. If it is a request that should now count otherwise, it gets a correction.
 *  (3) One more correction has whatever else separates the books from the line's last balance. If it would precede a
 *      difference, which may repeat a closed provisional one, that row is adjusted instead.
 *  (4) The corrections have the time of their cause: the latest open merge, or else the line's first open row.
 *  (5) If a row on the line does not follow from the one before it, the balance jumps. period.h reports that. */
#ifndef QUIPU_CLI_LEDGER_POSTING_H
#define QUIPU_CLI_LEDGER_POSTING_H

#include "cli/ledger/row_source.h"

/* Visits the open rows with their bookings, and the corrections among them, in the order in which they are stored.
 * closing_ms is where the caller is about to close the books, or LINEAGE_END_MS. */
void posting_run(struct row_source *source, int64_t closed_ms, int64_t closing_ms, row_visitor *visit, void *context);

#endif
