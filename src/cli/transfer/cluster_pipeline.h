/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_pipeline: opens a pipeline for writing to any key of a Quipu cluster. The node is asked over RESP whether the
 * cluster is sharded, so an unsharded one needs no HTTP. */
#ifndef QUIPU_CLI_TRANSFER_CLUSTER_PIPELINE_H
#define QUIPU_CLI_TRANSFER_CLUSTER_PIPELINE_H

#include "cli/output.h"
#include "cli/transfer/pipeline.h"

/* Like pipeline_open. It connects to `node` only while the cluster is not known to be sharded. */
MUST_USE bool cluster_pipeline_open(struct pipeline *p, const struct options *o, const struct output *out,
                                    const struct endpoint *node, uint32_t reply_timeout_ms);

/* The address in --node that a client uses, while it tries them in turn. */
struct failover {
    struct endpoint node;
    uint32_t index;
};
struct failover failover_start(const struct options *o);
/* Call it before closing the pipeline that has failed. With shards, it moves on within the shard that has failed. */
void failover_next(struct failover *f, const struct options *o, const struct pipeline *failed);
/* Whether the reply says that the node takes no writes at present. */
bool failover_is_due(const redisReply *reply);

#endif
