/* SPDX-License-Identifier: Apache-2.0 */
/* import_redis: copies one database of a running Redis server to the node. */
#ifndef QUIPU_CLI_TRANSFER_IMPORT_REDIS_H
#define QUIPU_CLI_TRANSFER_IMPORT_REDIS_H

#include "cli/options.h"
#include "cli/output.h"

/* Returns the exit status. */
int import_redis(const struct options *o, struct output *out);

#endif
