/* SPDX-License-Identifier: Apache-2.0 */
/* topology: finds the shards, their regions and their members. */
#ifndef QUIPU_CLI_LEDGER_TOPOLOGY_H
#define QUIPU_CLI_LEDGER_TOPOLOGY_H

#include "cli/ledger/source.h"

/* Adds, updates and removes sources. A shard that does not respond keeps its sources, or gets one for REGION_UNKNOWN.
 * False if anything remains unknown, with the reason in *r. */
MUST_USE bool topology_refresh(const struct options *o, struct sources *sources, struct request *r);

#endif
