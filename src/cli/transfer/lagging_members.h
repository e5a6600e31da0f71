/* SPDX-License-Identifier: Apache-2.0 */
/* lagging_members: finds the members that do not get a connection's writes. No reply may be outstanding. */
#ifndef QUIPU_CLI_TRANSFER_LAGGING_MEMBERS_H
#define QUIPU_CLI_TRANSFER_LAGGING_MEMBERS_H

#include "cli/output.h"
#include "cli/transfer/pipeline.h"

#define MEMBER_NAME_BYTES 300

/* After an import of meters or budgets, it waits briefly and names those members. They lack the ids, so they count a
 * resent event again, and nothing corrects that. */
void lagging_members_warn(struct pipeline *node, const struct output *out);
/* Waits briefly until the writes would survive the loss of a node, in each shard that has several members. */
MUST_USE bool lagging_members_await_one(struct pipeline *node);
/* Waits for every member of the shard. False with the name of one that lags, or if the pipeline has failed. */
MUST_USE bool lagging_members_await_all(struct pipeline *node, size_t shard, char ret_name[MEMBER_NAME_BYTES]);

#endif
