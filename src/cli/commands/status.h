/* SPDX-License-Identifier: Apache-2.0 */
/* status: the warnings about a node's /v1/cluster that `status` and `verify` share. */
#ifndef QUIPU_CLI_COMMANDS_STATUS_H
#define QUIPU_CLI_COMMANDS_STATUS_H

#include "cli/output.h"

/* Warns on standard error of problems such as an unfinished initial sync, an unreached peer or a relayed link. True
 * if --check should fail. */
bool status_warn(const struct output *out, const json_t *cluster);

#endif
