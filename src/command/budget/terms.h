/* SPDX-License-Identifier: Apache-2.0 */
/* terms: stores a budget's allowance, its expiring top-ups and its history. Private to this folder.
 *
 * The state of credits.h is one field of NAME:sums, so a merge keeps only one of two concurrent versions.
 *  (1) Only strict steps write it.
 *  (2) Two regions can still write it at once, when one takes over the other's budgets. So the allowance also has a
 *      field of its own, and the expiring top-ups and their revocations are counted. Loading restores what the
 *      surviving state lacks.
 *  (3) The scores of the credits in the history rise in the order of their steps, whatever the clocks say. A score is
 *      the step's time if that is high enough. If it is another millisecond, a field of NAME:sums has the time. */
#ifndef QUIPU_COMMAND_BUDGET_TERMS_H
#define QUIPU_COMMAND_BUDGET_TERMS_H

#include "command/budget/plan_state.h"
#include "command/budget/run.h"

struct credit {
    const char *kind;     /* "topup", "refund" or "revoke" */
    struct bytes request; /* the name of its key */
    decimal amount;
    int64_t end_ms;    /* 0: it does not expire */
    int64_t hash;      /* of the request; only the functions that parse or find a credit set it */
    uint32_t meters;   /* their digest (usage.h); only balance_find_credit sets it */
    bool is_to_topups; /* a refund that goes to purchased credit first */
};

struct terms {
    struct budget_run *run;
    struct bytes name;
    struct credits credits; /* the caller divides them after each change */
    bool exist;             /* the budget has had an allowance, an expiring top-up or carried credit */
    bool have_changed;      /* otherwise than by a cost */
    bool has_jumped;        /* credits.origin has changed */
    bool had_carry_overs;   /* when it was loaded */
    struct past_period past;
    struct plan plan;
    struct plan_stamp stamp;
    enum plan_sync plan_sync;
    struct buffer events; /* struct credit_event since the terms were stored, by time; only if the run has a ledger */
};

/* `state` is the field `terms`. Set t->credits.deducted first. Call terms_close also after an error. */
void terms_load(struct terms *t, struct bytes state, decimal spent, decimal lasting, decimal held);
void terms_close(struct terms *t);

/* For a new credit of any kind. A revocation has an end_ms if its top-up has. */
void terms_add_credit(struct terms *t, const struct credit *credit);

/* A credit's member of the history. Parsing it gives the bare id as the request. */
void history_name_credit(struct buffer *out, const struct credit *credit);
bool history_parse_credit(struct bytes member, struct credit *ret_credit);
/* The time of a credit that was parsed from a member with this score. */
double history_credit_ms(struct budget_run *r, struct bytes name, const struct credit *credit, double score);

#endif
