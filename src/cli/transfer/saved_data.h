/* SPDX-License-Identifier: Apache-2.0 */
/* saved_data: loads a backup or a stopped node's directory into memory, and serves it to RESP sessions inside this
 * process, so that the scanner reads it like a running node. It writes no file and opens no socket. */
#ifndef QUIPU_CLI_TRANSFER_SAVED_DATA_H
#define QUIPU_CLI_TRANSFER_SAVED_DATA_H

#include "cli/output.h"
#include "command/service.h"

/* The service is valid during the call, and only for commands that read keys. False stops the reading. */
typedef bool saved_data_reader(void *context, const struct service *service);

/* Calls `reader` once for each shard. Damaged data is refused. False after a message. */
MUST_USE bool saved_data_read(const struct output *out, const char *path, saved_data_reader *reader, void *context);

#endif
