/* SPDX-License-Identifier: Apache-2.0 */
/* shards_file: reads the file that --shards-file names. Each line is `FIRST-LAST address address ...`, in any order.
 * Blanks or commas separate the addresses, and # starts a comment. */
#ifndef QUIPU_CONFIG_SHARDS_FILE_H
#define QUIPU_CONFIG_SHARDS_FILE_H

#include "command/shard_table.h"
#include "config/users_file.h"

#define SHARDS_FILE_ADDRESSES_MAX 4096
#define SHARDS_REASON_BYTES 768

/* `node` is this node's ID, whose port is the default. ERR_INVALID with one line in ret_reason; ERR_NOMEM. */
MUST_USE enum err shards_file_parse(struct bytes text, const struct endpoint *node, struct shard_table **ret_table,
                                    char ret_reason[SHARDS_REASON_BYTES]);

/* Sets shard_table and cluster_label, and adds the other addresses of the node's line to its peers. Does nothing if no
 * file is configured. On error, ret_error holds one line that names the file. */
MUST_USE enum err shards_file_read(struct settings *settings, char ret_error[USERS_FILE_ERROR_BYTES]);

#endif
