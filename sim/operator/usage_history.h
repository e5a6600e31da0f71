/* SPDX-License-Identifier: Apache-2.0 */
/* usage_history: what the clients of an operator's cluster have been told, and the oracle for it. It knows nothing of
 * members, voters or probes.
 *
 * A quota is a budget with a cap of 1, or a rate limit of 1 whose window outlasts the run. It belongs to one site. An
 * event has an id, the amount 1, and a minute of its own.
 *
 *  (1) A quota is granted at most once.
 *  (2) A complete answer counts no event twice.
 *  (3) A complete answer counts each event that was acknowledged before the request. */
#ifndef QUIPU_SIM_OPERATOR_USAGE_HISTORY_H
#define QUIPU_SIM_OPERATOR_USAGE_HISTORY_H

#include "crdt/decimal.h"
#include "sim/sim.h"

#define QUOTAS_MAX 4096u
#define EVENTS_MAX 96u

struct quota {
    bool is_budget;
    uint32_t site;
    uint64_t granted_ms; /* 0: it has not been granted, or that grant may be lost */
    uint32_t granted_by;
};

struct usage_history {
    struct sim *sim;
    struct quota quotas[QUOTAS_MAX];
    uint64_t acknowledged_ms[EVENTS_MAX]; /* first, of each event; 0: not yet */
    uint32_t quotas_count, events_count;
};

/* Rule (1). */
void usage_history_note_grant(struct usage_history *h, uint32_t quota, uint32_t node);
void usage_history_note_event(struct usage_history *h, uint32_t event);
/* Rules (2) and (3). `sums` has the amount of each event's minute. */
void usage_history_check_sums(const struct usage_history *h, uint32_t node, uint64_t asked_ms, const decimal *sums);

/* Under `exact`, the last writes of a node that stops may be missing until it returns (docs/GUARANTEES.md). */
void usage_history_note_stop(struct usage_history *h, uint32_t node);
/* A restore loses what was acknowledged after its backup. */
void usage_history_roll_back(struct usage_history *h, uint64_t backup_ms);

#endif
