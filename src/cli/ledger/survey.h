/* SPDX-License-Identifier: Apache-2.0 */
/* survey: stores the rows that are due for a source's idle budgets, and then advances its `complete_until`.
 *
 * All reads are strict. A survey notes the time, and waits until no older row waits. It reads all budgets. Then it
 * waits for the rows that were written meanwhile, because a step may have written a renewal that is dated earlier, and
 * that the survey thus no longer saw as due. */
#ifndef QUIPU_CLI_LEDGER_SURVEY_H
#define QUIPU_CLI_LEDGER_SURVEY_H

#include "cli/ledger/exporter.h"

/* Whether it has work that does not wait for the drain. */
bool survey_is_runnable(const struct source *s);
MUST_USE enum turn survey_take_turn(struct exporter *e, struct source *s, struct request *r);

/* Whether it is done, and a new one would complete another hour. */
bool survey_is_outdated(const struct source *s);
void survey_restart(struct source *s);
/* A survey in progress reads its pages again, since a database that has failed may have lost its latest commits. */
void survey_rewind(struct source *s);

#endif
