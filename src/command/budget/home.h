/* SPDX-License-Identifier: Apache-2.0 */
/* home: the one region that runs a budget's steps (docs/internals/BUDGETS.md). Private to this folder.
 *
 *  (1) The home is the field `home` of NAME:sums, so a merge keeps one of two concurrent values.
 *  (2) If a budget has no home, or its home has no members, the next step that has an effect makes its region the home.
 *  (3) A budget that was handed over (take_over.h) names a checkpoint of its former home. A strict step runs only on a
 *      node that holds all writes in that checkpoint, since a turn does not wait for those of other regions.
 *  (4) Each region has one checkpoint, which only its own strict turns replace. Its number and vector never fall. */
#ifndef QUIPU_COMMAND_BUDGET_HOME_H
#define QUIPU_COMMAND_BUDGET_HOME_H

#include "command/budget/run.h"
#include "node/region_table.h"

struct checkpoint_ref {
    uint64_t region;
    int64_t number; /* 0: there is none */
};

struct home {
    struct region region; /* REGION_UNKNOWN if the budget has no home */
    struct checkpoint_ref checkpoint;
};

struct home home_read(struct budget_run *r, struct bytes budget);
void home_write(struct budget_run *r, struct bytes budget, const struct home *home);

/* Fails unless this node may change the budget. Returns whether home_claim has to follow the step. */
bool home_require(struct budget_run *r, struct bytes budget);
/* Rule (2), for a budget that exists or that the run creates. It does nothing unless the run has written. */
void home_claim(struct budget_run *r, struct bytes budget);

/* The latest that this node has of that region. */
struct checkpoint_ref checkpoint_latest(struct budget_run *r, uint64_t region);
/* Replaces this region's by the next one, with all that the current strict turn can read. */
void checkpoint_advance(struct budget_run *r);
/* Rule (3). */
bool checkpoint_is_held(struct budget_run *r, struct checkpoint_ref checkpoint);

#endif
