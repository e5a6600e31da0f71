/* SPDX-License-Identifier: Apache-2.0 */
/* import_redis: copies one database of a running Redis server to the node. */
#ifndef QUIPU_CLI_TRANSFER_IMPORT_REDIS_H
#define QUIPU_CLI_TRANSFER_IMPORT_REDIS_H

#include "cli/transfer/arguments.h"

/* Returns the exit status. */
int import_redis(const struct options *o, const struct transfer_arguments *arguments, struct output *out);

#endif
