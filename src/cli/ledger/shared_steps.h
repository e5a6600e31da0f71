/* SPDX-License-Identifier: Apache-2.0 */
/* shared_steps: a bounded set of steps on several budgets, which recognizes their rows in the other budgets.
 *
 * The rows of one step have the same database, first budget, id and type. An id may be used again after a day, so their
 * times must also be closer than that. */
#ifndef QUIPU_CLI_LEDGER_SHARED_STEPS_H
#define QUIPU_CLI_LEDGER_SHARED_STEPS_H

#include "base/bytes.h"

#define SHARED_STEPS_MAX (1u << 19) /* they take 16 MiB */

/* As one of its rows stores them. */
struct shared_step {
    const char *db, *first_budget, *id, *type, *at;
};

/* All zeroes is empty. */
struct shared_steps {
    struct buffer items;
    bool is_sorted;
};

size_t shared_steps_count(const struct shared_steps *s);
/* False without memory. The set must not be full. */
MUST_USE bool shared_steps_add(struct shared_steps *s, const struct shared_step *step);
bool shared_steps_contain(struct shared_steps *s, const struct shared_step *step);
/* Leaves it empty. */
void shared_steps_release(struct shared_steps *s);

#endif
