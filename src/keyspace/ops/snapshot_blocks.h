/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot_blocks: walks the keyspace and groups its entries into BLOCK_SNAPSHOT blocks, each of one replica and in the
 * order of the walk. */
#ifndef QUIPU_KEYSPACE_OPS_SNAPSHOT_BLOCKS_H
#define QUIPU_KEYSPACE_OPS_SNAPSHOT_BLOCKS_H

#include "base/bytes.h"
#include "base/err.h"
#include "keyspace/keyspace.h"

/* Receives a finished block, whose bytes are valid until the call returns. */
typedef enum err snapshot_blocks_sink(void *context, uint32_t replica, struct bytes block);

struct snapshot_blocks;

/* A block goes to the sink when it reaches block_bytes, or when the walk ends. */
MUST_USE enum err snapshot_blocks_new(struct keyspace *keyspace, const struct replicas *replicas, uint32_t block_bytes,
                                      struct snapshot_blocks **ret_builder);
void snapshot_blocks_free(struct snapshot_blocks *builder);
/* Walks at most cells_max more cells, and passes the finished blocks to the sink. Sets *ret_done after the last. After
 * an error from the sink, or ERR_NOMEM, only snapshot_blocks_free is allowed. */
MUST_USE enum err snapshot_blocks_step(struct snapshot_blocks *builder, uint32_t cells_max, snapshot_blocks_sink *sink,
                                       void *context, bool *ret_done);

#endif
