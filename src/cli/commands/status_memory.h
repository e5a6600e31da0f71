/* SPDX-License-Identifier: Apache-2.0 */
/* status_memory: the table of what a node's memory holds. */
#ifndef QUIPU_CLI_COMMANDS_STATUS_MEMORY_H
#define QUIPU_CLI_COMMANDS_STATUS_MEMORY_H

#include "cli/output.h"

/* For a terminal. `cluster` is the node's /v1/cluster. */
void status_memory_show(struct output *out, const json_t *cluster);

#endif
