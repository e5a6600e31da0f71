/* SPDX-License-Identifier: Apache-2.0 */
/* provisional: brings the provisional rows of budgets in line with a page of GET /v1/ledger/due. */
#ifndef QUIPU_CLI_LEDGER_PROVISIONAL_H
#define QUIPU_CLI_LEDGER_PROVISIONAL_H

#include "cli/ledger/store.h"

/* Item i of `budgets` and `rows` is that of the page's `items` in the form of store.h. */
struct due_page {
    const json_t *items;
    json_t *budgets, *rows;
    int64_t survey_ms; /* when the survey began; all earlier rows have been stored */
};

/* False if an item is malformed, or without memory. Release the page in either case. */
MUST_USE bool due_page_read(const json_t *items, uint32_t db, int64_t survey_ms, struct due_page *ret_page);
void due_page_release(struct due_page *page);

/* The page must have been read at the level strict, after the transaction began. Then a stored row that it does not
 * know was rolled back, or written in another region. False leaves the reason in database_error. */
MUST_USE bool provisional_apply(struct database *d, const struct due_page *page, bool has_other_regions);

/* Call it before rows are added. One that has a change which a provisional row has shown gets that row's time, so that
 * the change stays in its period. It gets the same time if it is delivered again. */
MUST_USE bool provisional_keep_times(struct database *d, json_t *rows);

#endif
