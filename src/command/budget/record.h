/* SPDX-License-Identifier: Apache-2.0 */
/* record: the steps that a request has taken, by which a retry is recognized. Private to this folder.
 *
 *  (1) An open request is the hash NAME:request:ID, as the script stores it, with one field for each step.
 *  (2) The step that ends a request replaces that hash by one small field of a key NAME:entries:ended:N. Each of those
 *      keys takes new fields for a quarter of the retention, and then expires as a whole.
 *  (3) The record is the union of both, and each step has its own field, so a merge loses none.
 *  (4) A key of ended requests lasts a little longer than its records count. A deletion can therefore void a large one
 *      by making it expire, also on the nodes whose clocks are behind. */
#ifndef QUIPU_COMMAND_BUDGET_RECORD_H
#define QUIPU_COMMAND_BUDGET_RECORD_H

#include "command/budget/run.h"

enum recorded_step { RECORDED_SETTLE, RECORDED_RELEASE, RECORDED_TOPUP, RECORDED_RESERVE, RECORDED_STEPS };
extern const char *const recorded_step_names[RECORDED_STEPS];

#define DIGEST_BYTES 8u

struct record {
    struct budget_run *run;
    struct bytes budget; /* the first, which has the record */
    struct key key;      /* of the hash. Its name identifies the request in the ledgers */
    struct {
        bool exists;
        decimal amount;
        uint32_t meters; /* their digest (usage.h) */
    } steps[RECORDED_STEPS];
    char digest[DIGEST_BYTES + 1]; /* of the budgets that the steps have named; empty: only the first */
    struct buffer others;          /* the further budgets of a reservation that is not settled, for reader_string */

    /* Private to record.c. */
    struct key_room room;
    struct read_result hash, ended[ENDED_KEYS];
};

/* For the call's first budget and id. Call record_close also after an error, and before the next record_open. */
void record_init(struct record *q, struct budget_run *r);
lock_set record_locks(const struct record *q);
void record_load(struct record *q);
void record_close(struct record *q);

bool record_exists(const struct record *q);
/* Whether the call names the budgets that the recorded steps have named. */
bool record_has_budgets(const struct record *q);

/* Keeps an open request's record until the retention after this TTL has passed. */
void record_retain(struct record *q, int64_t ttl_ms);
/* These do nothing for a step that is recorded already. */
void record_add_reservation(struct record *q, decimal amount, int64_t ttl_ms);
void record_end(struct record *q, enum recorded_step step, decimal amount);

/* Appends the budgets whose key NAME:spent is in this JSON array, as buffer_strings. False if it is malformed. */
bool others_decode(struct bytes json, struct buffer *names);

#endif
