/* SPDX-License-Identifier: Apache-2.0 */
/* budget_clients: two clients on each node that send steps on a few budgets under `strict`, and resend them to any
 * node. They run whenever and wherever the strict clients of the same run do.
 *
 * In the turn of each step, its client reads a key that holds the number of the latest step that may have written, and
 * replaces it if this one may write. A turn takes effect whole or not at all, so these links tell which steps without
 * an acknowledgement took effect. Those and the acknowledged ones must form one chain, in which each reply is that of
 * budget_model.h. The time of each step must be true time, within the tolerance of wrong_clocks.h.
 *
 * Steps name rate limits and meters, which the client reads in the same turn, also after a refusal or an error.
 *
 * Nodes forward steps as on the server. The runner then handles the link and the usage, and attempts.h adds rules.
 *
 * Clients also send pipelines, at once or step by step, and forward them as a session of the Redis protocol does. */
#ifndef QUIPU_SIM_BUDGETS_BUDGET_CLIENTS_H
#define QUIPU_SIM_BUDGETS_BUDGET_CLIENTS_H

#include "sim/strict/strict_clients.h"
#include "sim/world/wrong_clocks.h"

struct budget_clients;

/* They are drawn at first, and a scenario may change them. Odds of 0 mean never. */
struct budget_habits {
    uint32_t think_ms_max;
    uint32_t pipeline_one_in;  /* a step begins a pipeline */
    uint32_t stream_ms;        /* a pipeline never ends, and has this time between its steps; 0: pipelines are random */
    uint32_t recall_one_in;    /* an origin recalls a step within milliseconds. Only while it keeps its majority */
    uint32_t mark_one_in;      /* a write of a lower level comes just before a step */
    uint32_t return_one_in;    /* a runner has no time left for a step */
    uint32_t full_one_in;      /* an origin's disk is full just as it runs a recalled step */
    uint32_t recall_delay_ms;  /* an origin waits this much longer for a result */
    uint32_t round_trip_every; /* steps; see round_trip.h */
    bool only_charges;         /* which are valid and succeed */
    uint32_t reading_nodes;    /* a bit for each node whose clients only read balances */
};

/* `has_minority`: they also send the steps of minority.h. `has_written` is called when a step has run, before its node
 * commits that. It may be NULL, and must not step a node. The clients also report to beside->observe. */
struct budget_clients *budget_clients_new(struct strict_clients *beside, const struct wrong_clocks *clocks,
                                          bool has_minority,
                                          void (*has_written)(struct strict_clients *beside, uint32_t node));
void budget_clients_free(struct budget_clients *c);
struct budget_habits *budget_clients_habits(struct budget_clients *c);
/* Adds a consumer of the ledger, whose rows are checked along with the steps (sim/ledger/expected_rows.h). `home_nodes`
 * has a bit for each node of the clients' region. Call it before the first step. */
void budget_clients_add_consumer(struct budget_clients *c, uint32_t home_nodes);

/* Call every few milliseconds. */
void budget_clients_step(struct budget_clients *c);
/* Lets time pass until no node's clock is behind an earlier step. Until then, a client would wait in its turn. */
void budget_clients_await_clocks(struct budget_clients *c);
/* Reads all budgets on each node that is up and not idle, which must succeed, and checks the steps so far. The clients
 * then rest until budget_clients_resume. */
void budget_clients_conclude(struct budget_clients *c);
/* After that, if all nodes are healed and none was removed or has lost a write: checks the costs of minority.h, and
 * that the nodes free the records of all requests. */
void budget_clients_check_idle(struct budget_clients *c);
void budget_clients_resume(struct budget_clients *c);
/* Has the consumer, if any, discard the ledger. The nodes that are not idle must have a majority. */
void budget_clients_discard_ledger(struct budget_clients *c);
/* Whether the nodes need the ids of costs, since a node may lack the record of one that is resent. */
bool budget_clients_need_ids(const struct budget_clients *c);

#endif
