/* SPDX-License-Identifier: Apache-2.0 */
/* scripted: what the scripted scenarios with random strict clients share. */
#ifndef QUIPU_SIM_STRICT_SCRIPTED_H
#define QUIPU_SIM_STRICT_SCRIPTED_H

#include "sim/report.h"
#include "sim/strict/strict_clients.h"

#define REPAIR_MS_MAX 15000u

/* A cluster whose nodes have not started. */
struct strict_clients *scripted_prepare(struct sim_options options, struct tally *tally);
/* Starts a cluster that has served its first commands. */
struct strict_clients *scripted_start(struct sim_options options, struct tally *tally);
/* Whether the node acknowledges a command within that time. */
bool scripted_serves(struct strict_clients *c, uint32_t node, uint32_t within_ms);
/* The clients and the health check must agree with the expectation. */
void scripted_expect_service(struct strict_clients *c, uint32_t node, bool is_expected, const char *what);
struct view_strict scripted_status(struct sim *s, uint32_t node);
void scripted_forget(struct strict_clients *c, uint32_t node, uint32_t member);
/* Checks the histories, and frees the clients and the simulation. */
void scripted_finish(struct strict_clients *c);

#endif
