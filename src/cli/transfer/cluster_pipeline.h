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

#endif
