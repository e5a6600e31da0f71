/* SPDX-License-Identifier: Apache-2.0 */
/* correction: the row that changes how a request counts, after a period was closed. It has the request's id, and its
 * meters and payers with the sign of their effect. */
#ifndef QUIPU_CLI_LEDGER_CORRECTION_H
#define QUIPU_CLI_LEDGER_CORRECTION_H

#include "cli/ledger/lineage_row.h"

enum correction_reason {
    CORRECTION_ROLLED_BACK, /* the closed row is no longer in effect */
    CORRECTION_DUPLICATE,   /* a merge has shown that another copy counts */
    CORRECTION_MERGED,      /* the closed row is now in effect */
    CORRECTION_RESENT,      /* the open row repeats a step, whose undoing a closed difference includes */
    CORRECTION_REASONS
};
/* 1 if the correction adds the row's change, -1 if it takes it back. */
int correction_sign(enum correction_reason reason);

struct correction {
    struct lineage_row row;
    char *meters;
};

/* Completes `row`, which has its name, time and change. It borrows the texts of `corrected`. False without memory.
 * Call correction_release in any case. */
MUST_USE bool correction_init(struct correction *c, struct lineage_row row, const struct lineage_row *corrected,
                              enum correction_reason reason);
void correction_release(struct correction *c);

/* For a stored correction: what it adds to the number of times that *ret_corrected counts. */
int correction_read(const struct lineage_row *row, struct row_name *ret_corrected);

#endif
