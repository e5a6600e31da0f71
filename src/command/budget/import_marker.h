/* SPDX-License-Identifier: Apache-2.0 */
/* import_marker: what the field `version` of NAME:sums holds while a restore is unfinished (restore.h). Private to this
 * folder. */
#ifndef QUIPU_COMMAND_BUDGET_IMPORT_MARKER_H
#define QUIPU_COMMAND_BUDGET_IMPORT_MARKER_H

#include "command/budget/run.h"

#define IMPORT_MARKER_PREFIX "importing "

/* The field, which is a number unless it is a marker, as a view of *room. */
struct bytes import_marker_read(struct budget_run *r, struct bytes name, struct buffer *room);
/* These fail the run if the budget has a marker. The first is for a caller that has read the field. */
void import_marker_check_version(struct budget_run *r, struct bytes name, struct bytes version);
void import_marker_check(struct budget_run *r, struct bytes name);

#endif
