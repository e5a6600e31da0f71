/* SPDX-License-Identifier: Apache-2.0 */
/* resend_client: an application that resends its steps, and the oracle for what it is billed. Each tracked request has
 * its own base-4 digit in two budgets and their meters, so a sum shows how often it counts.
 *
 *  (1) In a complete answer, each request counts once. So it does in the budgets, after the corrections.
 *  (2) The exception is a request that the scenario has marked, if all its copies are in the node's unverified range.
 */
#ifndef QUIPU_SIM_BUDGETS_RESEND_CLIENT_H
#define QUIPU_SIM_BUDGETS_RESEND_CLIENT_H

#include "keyspace/receipts/unverified.h"
#include "sim/budgets/budget_step.h"
#include "sim/ledger/consumer.h"

#define TRACKED_BUDGETS 2u
#define TRACKED_REQUESTS_MAX 24u
#define RESEND_RETENTION_MS 240000u /* --budget-id-retention */

struct tracked_request {
    uint32_t nodes; /* a bit for each that has run a copy */
    struct time_range sent;
    bool may_be_unverified;
    uint32_t strict_regions; /* a bit for each that has run a strict copy */
    uint32_t new_copies;     /* strict ones that were acknowledged, and not as a replay */
    bool has_lower_level;
};

/* Set `sim`, and leave the rest zero. */
struct resend_client {
    struct sim *sim;
    struct tracked_request tracked[TRACKED_REQUESTS_MAX];
    uint32_t tracked_count, other_requests;
    uint32_t lost_nodes;                   /* a bit for each whose copies will never arrive */
    uint32_t deleted_spent, deleted_usage; /* expected of the budget that gets deleted, and of its meter */
};

/* Returns the number of a new tracked request. */
uint32_t resend_client_track(struct resend_client *c);
/* Settles it, and waits for the acknowledgement. */
void resend_client_settle(struct resend_client *c, uint32_t request, uint32_t node, enum consistency level);
/* Settles it at `strict`, and isolates the node while the step may be in transit. */
void resend_client_lose_reply(struct resend_client *c, uint32_t request, uint32_t node);
/* A strict step of another customer, which only takes memory. */
void resend_client_add_load(struct resend_client *c, uint32_t node);
/* Runs a step on one node, waits, deletes its budget, and resends it to the other. It must count again. */
void resend_client_delete_and_resend(struct resend_client *c, uint32_t node, uint32_t other, uint32_t wait_ms);

/* Whether the node confirms that it has the writes of all members, as before a complete answer. */
bool resend_client_confirm(struct sim *s, uint32_t node);
/* Reads the meters after a confirmation. Returns whether only the unverified range could make that incomplete. */
bool resend_client_check_meters(struct resend_client *c, uint32_t node);
void resend_client_check_budgets(struct resend_client *c, uint32_t node);
/* Once the consumer has concluded: a request has a row for each strict copy that was no replay, and at most one from
 * each region. The last balances are those of this node. */
void resend_client_check_rows(struct resend_client *c, uint32_t node, const struct consumer *consumer);

#endif
