/* SPDX-License-Identifier: Apache-2.0 */
/* restore: replaces all keys of a budget by dump rows, for an import. It runs under `strict`, in slices.
 *
 *  (1) A slice is one atomic section and one commit. A small budget takes a single slice.
 *  (2) Between two slices, the field `version` of NAME:sums holds a marker in place of a number. Nodes of every release
 *      refuse to use such a budget, so nobody sees a part of it, even if the restore never continues.
 *  (3) A slice runs only if the marker is its own. So of two restores, or a restore and a deletion, the later one wins.
 *  (4) The rows of a very large budget come in several calls. Each returns its marker, which the next has to pass.
 *  (5) It writes no row to the ledger. The budget's next step lists the difference (chain.h). */
#ifndef QUIPU_COMMAND_BUDGET_RESTORE_H
#define QUIPU_COMMAND_BUDGET_RESTORE_H

#include "command/budget/dump_row.h"
#include "command/budget/key_walk.h"

#define RESTORE_MARKER_BYTES 32u

/* Starts as zeroes, and must not be moved. */
struct budget_restore {
    struct budget_call call; /* gets the state, which is CREATED, UPDATED or SKIPPED, the cursor and any refusal */
    struct buffer rows;      /* that have passed dump_row_check */
    bool replaces;           /* otherwise a budget that exists is skipped */
    bool is_dry_run;
    bool has_more; /* rule (4); the rows then lack the version */

    /* Private to restore.c. */
    enum { RESTORE_CHECKING, RESTORE_CLEARING, RESTORE_WRITING, RESTORE_DONE } stage;
    uint8_t name[BUDGET_NAME_BYTES_MAX];
    char marker[RESTORE_MARKER_BYTES]; /* that the budget must have; empty before the first change */
    size_t position;                   /* in `rows` */
    struct key_walk walk;
    struct dump_row version; /* value.ptr is NULL if there is none */
};

/* Checks the name and the user, and copies the arguments. The cursor is empty in the first call. Fails like
 * budget_call_check. */
MUST_USE enum err budget_restore_init(const struct command_context *c, struct budget_restore *restore,
                                      struct bytes name, struct bytes cursor);
/* ERR_PARTIAL: call it again after command_admit_slice. ERR_INVALID, and the errors of the keyspace. */
MUST_USE enum err budget_restore_slice(struct command_context *c, struct budget_restore *restore);
void budget_restore_free(void *restore);

#endif
