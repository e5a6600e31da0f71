/* SPDX-License-Identifier: Apache-2.0 */
/* shard_message: a shard's report as it travels to a node of another shard.
 *
 *   body length u32 | cluster name, string | first slot u16 | last slot u16 | state u8 | primary u16 | count u16 |
 *   count times: ready u8, node ID string | count times: offset u64
 *
 * Later versions may add bytes at the end of the body. */
#ifndef QUIPU_SERVER_SHARD_MESSAGE_H
#define QUIPU_SERVER_SHARD_MESSAGE_H

#include "command/shard_table.h"

struct shard_message {
    struct bytes cluster;        /* a view into the input */
    struct shard_report *report; /* one reference */
    size_t bytes;                /* of the input that it took */
};

void shard_message_write(struct buffer *out, const char *cluster, const struct shard_report *report);
/* Reads the message at the front of the input. ERR_PARTIAL: more bytes are needed. ERR_CORRUPT, ERR_NOMEM. */
MUST_USE enum err shard_message_read(struct bytes input, struct shard_message *ret_message);

#endif
