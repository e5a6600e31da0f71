/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_reset: checks runs with commands other than increments (sim_options.commands). For each replica and counter it
 * logs the clients' commands in order, and how many of each replica's increments a reset observed. From a node's
 * entries it then derives which increments are present and which are cleared, without using seqs or baselines.
 *
 * This is exact at all times until a counter may expire (counter_record.may_expire). sim/application checks such
 * keys. */
#ifndef QUIPU_SIM_ORACLE_ORACLE_RESET_H
#define QUIPU_SIM_ORACLE_ORACLE_RESET_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct sim;
struct registry;
struct origin_entry;

/* A client's reset or drain. */
struct reset_oracle_command {
    bool clears_all, clears_own;
    bool has_value; /* it assigns a value; only with clears_all */
    int64_t value;
};
void reset_oracle_add(struct sim *s, uint32_t node, uint32_t counter, int64_t delta);
/* before any command that may take a timestamp */
void reset_oracle_prepare(struct sim *s, uint32_t node, uint32_t counter);
void reset_oracle_command(struct sim *s, uint32_t node, uint32_t counter, const struct reset_oracle_command *command);
/* Whether the node's version vector covers every entry that exists. */
bool reset_oracle_has_all(struct sim *s, uint32_t node);

/* Commits and recovery. */
/* the entry covers all commands so far */
void reset_oracle_commit(struct sim *s, uint32_t node, struct origin_entry *entry);
void reset_oracle_recover(struct sim *s, uint32_t node, uint32_t own); /* truncates the log to the recovered entries */
void reset_oracle_release(struct registry *r);

/* Ends the run if a read may not return this. is_quiescent: everything has been replicated. */
void oracle_check_read(struct sim *s, uint32_t node, uint32_t counter, int64_t value, bool exists, bool is_quiescent);
void reset_oracle_check_quiescent(struct sim *s, uint32_t node);
/* The same for the amount that a drain returned. */
void oracle_check_drained(struct sim *s, uint32_t node, uint32_t counter, int64_t taken);
/* Prints the node's entries for the counter to standard error, to explain a failure. */
void oracle_explain(struct sim *s, uint32_t node, uint32_t counter);

#endif
