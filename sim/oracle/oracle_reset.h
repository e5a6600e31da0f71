/* SPDX-License-Identifier: Apache-2.0 */
/* The oracle of runs whose clients do more than increments (sim_options.commands). It keeps what the clients of each
 * replica did to each counter, in order, and of each reset how much its node had seen of the others. So it knows, from
 * the entries that a node holds, which increments are there and which of these were cleared, without a seq or a base.
 *
 * That is exact, at any time, until a counter may expire (fate.may_expire). sim/application judges such keys. */
#ifndef QUIPU_SIM_ORACLE_RESET_H
#define QUIPU_SIM_ORACLE_RESET_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct sim;
struct registry;
struct line_entry;

/* What a client did. */
struct past_command {
    bool clears_all, clears_own;
    bool has_value; /* assigned, if it clears all */
    int64_t value;
};
void past_add(struct sim *s, uint32_t node, uint32_t counter, int64_t delta);
void past_look(struct sim *s, uint32_t node, uint32_t counter); /* before anything that may set a stamp */
void past_command(struct sim *s, uint32_t node, uint32_t counter, const struct past_command *command);
/* The node claims all entries that there are. */
bool past_has_all(struct sim *s, uint32_t node);

/* What became of it. */
void past_commit(struct sim *s, uint32_t node, struct line_entry *entry); /* it holds all that there is by now */
void past_recover(struct sim *s, uint32_t node, uint32_t own); /* its own entries are back, as the ledger has them */
void past_release(struct registry *r);

/* Ends the run if a read may not show this. at_rest: all has arrived. */
void oracle_judge(struct sim *s, uint32_t node, uint32_t counter, int64_t value, bool exists, bool at_rest);
void past_check_rest(struct sim *s, uint32_t node);
/* ... or a drain take this out. */
void oracle_judge_drained(struct sim *s, uint32_t node, uint32_t counter, int64_t taken);
/* For whoever has to find out why: what the node holds, on standard error. */
void oracle_explain(struct sim *s, uint32_t node, uint32_t counter);

#endif
