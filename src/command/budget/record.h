/* SPDX-License-Identifier: Apache-2.0 */
/* record: the steps that a request has taken, by which a retry is recognized. Private to this folder.
 *
 *  (1) An open request is the hash NAME:request:ID, with one field for each step.
 *  (2) The step that ends a request replaces that hash by an ended step in a key NAME:entries:ended:N. Each of those
 *      keys takes new steps for a quarter of the retention, and then expires as a whole.
 *  (3) The record is the union of both, and each step is stored separately, so a merge loses none.
 *  (4) A key of ended requests lasts a little longer than its records count. A deletion can therefore void a large one
 *      by making it expire, also on the nodes whose clocks are behind.
 *  (5) A hold's entry is named by its amount, so a raise replaces it. The raised amount has a field of its own, which
 *      each step that writes the entry writes too. So after a merge, the record still names all entries of the hold. */
#ifndef QUIPU_COMMAND_BUDGET_RECORD_H
#define QUIPU_COMMAND_BUDGET_RECORD_H

#include "command/budget/ended_step.h"
#include "command/budget/run.h"

#define HOLD_AMOUNTS_MAX 8u /* more than two take concurrent raises */

extern const char *const recorded_step_names[RECORDED_STEPS];

struct step_record {
    bool exists, is_strict_cost;
    uint32_t meters; /* their digest (usage.h) */
    decimal amount;
};

struct record {
    struct budget_run *run;
    struct bytes budget;  /* the first, which has the record */
    struct key key;       /* of the hash. Its name identifies the request in the balances */
    struct request_id id; /* the hash of the client's */
    struct step_record steps[RECORDED_STEPS];
    struct budgets_digest digest; /* of the budgets that the steps have named */
    struct buffer others;         /* the further budgets of a reservation that is not settled, for reader_string */
    decimal hold_amounts[HOLD_AMOUNTS_MAX]; /* rule (5); they include that of the reservation */
    uint32_t hold_amounts_count;
    uint32_t capped; /* a bit for each budget for which the reservation has passed a cap */

    /* Private to record.c. */
    struct key_room room;
    struct read_result hash, ended[ENDED_KEYS];
};

/* For the call's first budget and id. Call record_close also after an error, and before the next record_open. */
void record_init(struct record *q, struct budget_run *r);
lock_set record_locks(const struct record *q);
void record_load(struct record *q);
void record_close(struct record *q);

/* What another request has cost, by the name of its key; 0 if it was released. False if no readable record shows its
 * end. `budget` is one that it holds. The run needs all locks. */
bool record_find_cost(const struct budget_run *r, struct bytes budget, struct bytes request, decimal *ret_cost);

bool record_exists(const struct record *q);
/* Whether the call names the budgets that the recorded steps have named. */
bool record_has_budgets(const struct record *q);

/* Records that the request holds this amount, and only that, and keeps the record for the retention after this TTL. */
void record_hold(struct record *q, decimal amount, int64_t ttl_ms);
/* Does nothing for a step that is recorded already. */
void record_end(struct record *q, struct ended_step ended); /* it adds the meters, budgets and reservation */

/* Appends the budgets whose key NAME:spent is in this JSON array, as buffer_strings. False if it is malformed. */
bool others_decode(struct bytes json, struct buffer *names);

#define ENDED_FIELD_BYTES 16u /* the step's initial, and 90 bits of the id's hash */
/* The name of the field that holds an ended step which is not packed. */
struct bytes ended_field(struct request_id id, enum recorded_step step, uint8_t room[ENDED_FIELD_BYTES]);

#endif
