/* SPDX-License-Identifier: Apache-2.0 */
/* status_ledger: the ledger's line and warnings in `quipu status`. Without a ledger in the reports, there are none. */
#ifndef QUIPU_CLI_COMMANDS_STATUS_LEDGER_H
#define QUIPU_CLI_COMMANDS_STATUS_LEDGER_H

#include "cli/output.h"

/* cluster: a node's /v1/cluster. */
void status_ledger_show(struct output *out, const json_t *cluster);
/* reports: an object with the /v1/cluster of each member. Returns whether it has warned. */
bool status_ledger_warn(const struct output *out, json_t *reports);

#endif
