/* SPDX-License-Identifier: Apache-2.0 */
/* lagging_members: after an import of meters or budgets, names the members that do not have it. Such a member lacks the
 * ids, so it counts a resent event again, and nothing corrects that. */
#ifndef QUIPU_CLI_TRANSFER_LAGGING_MEMBERS_H
#define QUIPU_CLI_TRANSFER_LAGGING_MEMBERS_H

#include "cli/output.h"
#include "cli/transfer/pipeline.h"

/* First waits briefly for the peers to get the connection's writes. No reply may be outstanding. */
void lagging_members_warn(struct pipeline *node, const struct output *out);

#endif
