/* SPDX-License-Identifier: Apache-2.0 */
/* provisional: brings the provisional rows of budgets in line with a page of GET /v1/ledger/due. */
#ifndef QUIPU_CLI_LEDGER_PROVISIONAL_H
#define QUIPU_CLI_LEDGER_PROVISIONAL_H

#include "cli/ledger/store.h"

/* Item i of `budgets` and `rows` is that of the page's `items` in the form of store.h. */
struct due_page {
    const json_t *items;
    json_t *budgets, *rows;
};

/* False if an item is malformed, or without memory. Release the page in either case. */
MUST_USE bool due_page_read(const json_t *items, uint32_t db, struct due_page *ret_page);
void due_page_release(struct due_page *page);

struct due_context {
    int64_t survey_ms; /* when the survey began; all earlier rows have been stored */
    int64_t since_ms;  /* when the ledger was first enabled, or has taken over */
    int64_t now_ms;
    int64_t complete_ms, forgotten_ms; /* as in state.h */
    bool has_other_regions;            /* in its shard */
};

/* The page must have been read at the level strict, after the transaction began. Then a stored row that it does not
 * know was rolled back, or written in another region. False leaves the reason in database_error. */
MUST_USE bool provisional_apply(struct database *d, const struct due_page *page, struct due_context context);

#endif
