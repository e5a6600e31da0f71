/* SPDX-License-Identifier: Apache-2.0 */
/* budget_clients: two clients on each node that send steps on a few budgets under `strict`, and resend them to any
 * node. They run whenever and wherever the strict clients of the same run do.
 *
 * In the turn of each step, its client reads a key that holds the number of the latest step that may have written, and
 * replaces it if this one may write. A turn takes effect whole or not at all, so these links tell which steps without
 * an acknowledgement took effect. Those and the acknowledged ones must form one chain, in which each reply is that of
 * budget_model.h. The time of each step must be true time, within the tolerance of wrong_clocks.h.
 *
 * Steps name rate limits and meters, which the client reads in the same turn, also after a refusal or an error. */
#ifndef QUIPU_SIM_BUDGETS_BUDGET_CLIENTS_H
#define QUIPU_SIM_BUDGETS_BUDGET_CLIENTS_H

#include "sim/strict/strict_clients.h"
#include "sim/world/wrong_clocks.h"

struct budget_clients;

/* `has_minority`: they also send the steps of minority.h. `has_written` is called when a step has run, before its node
 * commits that. */
struct budget_clients *budget_clients_new(struct strict_clients *beside, const struct wrong_clocks *clocks,
                                          bool has_minority,
                                          void (*has_written)(struct strict_clients *beside, uint32_t node));
void budget_clients_free(struct budget_clients *c);

/* Call every few milliseconds, also during the next two functions. */
void budget_clients_step(struct budget_clients *c);
/* Reads all budgets on each node that is up and not idle, which must succeed, and checks the steps so far. The clients
 * then rest until budget_clients_resume. */
void budget_clients_conclude(struct budget_clients *c);
/* After that, if all nodes are healed and none was removed or has lost a write: checks the costs of minority.h, and
 * that the nodes free the records of all requests. */
void budget_clients_check_idle(struct budget_clients *c);
void budget_clients_resume(struct budget_clients *c);
/* Whether the nodes need the ids of costs, since a node may lack the record of one that is resent. */
bool budget_clients_need_ids(const struct budget_clients *c);

#endif
