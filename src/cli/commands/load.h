/* SPDX-License-Identifier: Apache-2.0 */
/* load: a closed-loop load generator for one node, on a single event loop. Latency is the time from sending a batch of
 * commands to each of their replies. */
#ifndef QUIPU_CLI_COMMANDS_LOAD_H
#define QUIPU_CLI_COMMANDS_LOAD_H

#include "base/err.h"
#include "cli/client.h"
#include "os/histogram.h"

#include <inttypes.h>

enum load_protocol { LOAD_RESP, LOAD_HTTP };

struct load_result {
    uint64_t counted, refused; /* replies: applied increments, and errors */
    uint64_t took_us, worst_us;
    struct histogram latency;
    char refusal[256]; /* the node's first error message */
};

typedef void load_tick(void *context, const struct load_result *so_far);

struct load_options {
    const struct endpoint *node;
    const struct caller *caller; /* without TLS */
    enum load_protocol protocol;
    uint32_t connections, pipeline; /* pipeline: commands per batch */
    uint64_t counters;              /* how many counters are incremented at random; named by LOAD_NAME */
    char tag[16];                   /* in the names: empty, or a hash tag that selects a shard */
    bool deletes;                   /* delete each counter once instead of incrementing */
    uint32_t seconds;
    load_tick *tick; /* each second */
    void *context;
};

#define LOAD_NAME_BYTES 48
#define LOAD_NAME "quipu-bench:%s%010" PRIu64

/* ERR_IO if a connection failed, with the reason in ret_failure and the partial results in *ret_result. ERR_NOMEM. */
MUST_USE enum err load_run(const struct load_options *options, struct load_result *ret_result,
                           struct failure *ret_failure);

#endif
