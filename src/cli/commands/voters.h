/* SPDX-License-Identifier: Apache-2.0 */
/* voters: what status, forget and leave say about the voters of the level `strict`. `cluster` is a node's
 * /v1/cluster. These print nothing if it is NULL. */
#ifndef QUIPU_CLI_COMMANDS_VOTERS_H
#define QUIPU_CLI_COMMANDS_VOTERS_H

#include "cli/output.h"

bool voters_include(const json_t *member);

/* For a terminal: a line on the voters of the node's region. */
void voters_show(struct output *out, const json_t *cluster);

/* Warns of nodes that refuse strict commands in a region that uses them. `reports` has the members' own /v1/cluster, by
 * name. True if --check should fail. */
bool voters_warn(const struct output *out, const json_t *cluster, json_t *reports);

/* Call after a forget. Names the removed members that still have a vote which the region needs. */
void voters_warn_of_forgotten(const struct output *out, const json_t *cluster);

/* Call before the request. */
void voters_warn_of_leave(const struct output *out, const json_t *cluster);

#endif
