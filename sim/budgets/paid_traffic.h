/* SPDX-License-Identifier: Apache-2.0 */
/* paid_traffic: the steady traffic of a paid API. Each customer has a budget, two rate limits and a meter. Requests are
 * charged, or reserved and then settled, released or abandoned. Every step must succeed. */
#ifndef QUIPU_SIM_BUDGETS_PAID_TRAFFIC_H
#define QUIPU_SIM_BUDGETS_PAID_TRAFFIC_H

#include "node/meters.h"
#include "sim/ledger/step_counts.h"

#define PAID_CUSTOMERS_MAX 4u
#define PAID_REQUEST_RETENTION_MS 4000u

extern const struct meter_times paid_meter_retention;

/* Set `sim`, and zero the rest. */
struct paid_traffic {
    struct sim *sim;
    struct step_counts *counts; /* gets the steps that need a row in the ledger; may be NULL */
    uint32_t requests, customers_count;
    struct paid_customer {
        uint32_t first_node, nodes_count; /* of its region */
        int64_t spent;
    } customers[PAID_CUSTOMERS_MAX];
};

void paid_traffic_add_customer(struct paid_traffic *t, uint32_t first_node, uint32_t nodes_count);
/* Sends one request of each kind for each customer whose region is up. Each step goes to a random node. */
void paid_traffic_send(struct paid_traffic *t);
/* Ends the run unless every node has each customer's exact spending, in the budget and in the meter. */
void paid_traffic_check_totals(const struct paid_traffic *t);

#endif
