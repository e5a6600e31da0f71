/* SPDX-License-Identifier: Apache-2.0 */
/* attempts: each time that a client has sent a step. An attempt can run twice, as a forwarded copy on a peer and then
 * on its own node, so these rules are checked for each run that took effect:
 *
 *  (1) Its attempt was not refused.
 *  (2) It precedes the run that was acknowledged, and all steps that were sent after the answer, even UNCONFIRMED.
 *  (3) It has seen what its client had written at a lower level. */
#ifndef QUIPU_SIM_BUDGETS_ATTEMPTS_H
#define QUIPU_SIM_BUDGETS_ATTEMPTS_H

#include "sim/budgets/budget_step.h"
#include "sim/strict/strict_clients.h"

struct attempt {
    struct budget_step_sent sent;
    uint32_t node;
    uint64_t sent_ms;
    uint32_t mark;           /* the client's latest, from attempts_write_mark; 0: none */
    uint32_t copy;           /* the number of its run on a peer; 0: none */
    uint32_t answered_after; /* this many attempts; 0: its client has had no answer */
    enum strict_reply answer;
    bool is_concluded; /* its acknowledged run has been checked */
};

struct attempt_run {
    uint32_t attempt, node;
    bool sees_mark, is_acknowledged;
};

/* Starts as zeroes. */
struct attempts {
    struct attempt *items; /* from 1 */
    uint32_t count, cap, marks;
    uint32_t latest_concluded;
};

/* Returns its number. */
uint32_t attempts_add(struct attempts *a, struct attempt attempt);
void attempts_answer(struct attempts *a, uint32_t attempt, enum strict_reply answer);
/* Writes a new key without a turn, and returns its number. 0: the node takes no such write now. */
uint32_t attempts_write_mark(struct attempts *a, struct sim_session *session);
/* Call in the turn of the run. */
struct attempt_run attempts_note_run(const struct attempts *a, uint32_t attempt, struct sim_session *session);
/* Call for the runs that took effect, in order. */
void attempts_check_run(struct attempts *a, struct sim *s, const struct attempt_run *run);
void attempts_release(struct attempts *a);

#endif
