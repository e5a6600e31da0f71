/* SPDX-License-Identifier: Apache-2.0 */
/* budget_probe: finds the budget that owns a key on a server, by the rules of command/budget_guard.h. It uses only
 * plain reads, so it also works on Redis and on nodes of earlier releases. Requests and reads can be pipelined. */
#ifndef QUIPU_CLI_TRANSFER_BUDGET_PROBE_H
#define QUIPU_CLI_TRANSFER_BUDGET_PROBE_H

#include "cli/transfer/pipeline.h"
#include "cli/transfer/whole_budget.h"

/* It sends nothing for most keys. needs_tag: the server has shards. */
void budget_probe_request(struct pipeline *p, struct bytes key, bool needs_tag);
/* The name is empty if no budget owns the key, or if the pipeline has failed. */
struct budget_key budget_probe_read(struct pipeline *p, struct bytes key, bool needs_tag);

#endif
