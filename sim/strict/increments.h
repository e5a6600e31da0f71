/* SPDX-License-Identifier: Apache-2.0 */
/* increments: the steps of scripted scenarios in which strict clients add 1 to one key. Each wait has a limit, after
 * which the run fails. */
#ifndef QUIPU_SIM_STRICT_INCREMENTS_H
#define QUIPU_SIM_STRICT_INCREMENTS_H

#include "sim/oracle/registry.h"
#include "sim/report.h"
#include "sim/strict/strict_clients.h"

#define INCREMENTS_KEY STRICT_KEY_PREFIX "1:0"
#define PROPOSER 2u
#define RECOVERY_MS 8000u

/* Starts three nodes, or options.nodes. The key is then 1, and PROPOSER has had the latest turn. */
void increments_start(struct strict_clients *c, struct sim_options options, struct tally *tally);
/* Checks the history, and frees the cluster. */
void increments_finish(struct strict_clients *c);
/* Runs the clients and the cluster for a millisecond. */
void increments_step(struct strict_clients *c);

const struct strict_client *increments_send(struct strict_clients *c, uint32_t node);
enum request_end increments_await_reply(struct strict_clients *c, const struct strict_client *client);
/* Sends requests until one is acknowledged. */
void increments_add(struct strict_clients *c, uint32_t node);
/* Returns with the command about to run, or NULL if it is refused. */
struct strict_client *increments_admit(struct strict_clients *c, uint32_t node);
/* Whether the node's acceptor has writes that it has not merged. */
bool increments_are_accepted(struct sim *s, uint32_t node);

/* For another client: opens its session if necessary, and returns when a request that uses values may run. */
void increments_admit_session(struct strict_clients *c, struct sim_session *x, uint32_t node, enum consistency level);
/* Has another client read the key. False: the node refuses that, because a write to the key is undecided. */
bool increments_read(struct strict_clients *c, uint32_t node, enum consistency level, const char *key);

#endif
