/* SPDX-License-Identifier: Apache-2.0 */
/* status: what `status` and `verify` both report of a node's /v1/cluster. */
#ifndef QUIPU_CLI_STATUS_H
#define QUIPU_CLI_STATUS_H

#include "cli/output.h"

/* Warns on standard error of an unfinished initial sync and of configured peers never reached. True if it warned. */
bool status_warn(const struct output *out, const json_t *cluster);

#endif
