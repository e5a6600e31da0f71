/* SPDX-License-Identifier: Apache-2.0 */
/* hyperloglog: reading and changing a HyperLogLog for a client, under the rules of context.h. Errors are those of
 * command_check_key and keyspace/hyperloglog/hyperloglog.h. hll_format and hll_parse convert to and from Redis's form.
 */
#ifndef QUIPU_COMMAND_HYPERLOGLOG_H
#define QUIPU_COMMAND_HYPERLOGLOG_H

#include "command/counter.h"

/* The value in *ret_key is the estimate. */
MUST_USE enum err command_hll_count(struct command_context *c, struct key key, struct read_result *ret_key);
/* Merges the key's sketch, if it exists, into *h. */
MUST_USE enum err command_hll_read(struct command_context *c, struct key key, struct hll *h,
                                   struct read_result *ret_key);
MUST_USE enum err command_hll_write(struct command_context *c, struct key key, const struct hll_write *write,
                                    bool *ret_changed, struct read_result *ret_key);

#endif
