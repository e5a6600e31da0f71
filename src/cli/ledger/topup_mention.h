/* SPDX-License-Identifier: Apache-2.0 */
/* topup_mention: what a row's `detail` says is left of top-ups. They are numbered from 1. */
#ifndef QUIPU_CLI_LEDGER_TOPUP_MENTION_H
#define QUIPU_CLI_LEDGER_TOPUP_MENTION_H

#include "base/bytes.h"

#include <jansson.h>

/* Adds the row's top-ups to `left`, an object of amounts by id, unless they are there already. So call it for a
 * budget's rows from the newest to the oldest. False without memory. */
MUST_USE bool topup_mentions_collect(const json_t *detail, json_t *left);
/* Whether the row lists every top-up of which something is left. */
bool topup_mentions_are_complete(const json_t *detail);
/* The reverse of these two. */
MUST_USE bool topup_mentions_write(json_t *detail, json_t *left, bool is_complete);

#endif
