/* SPDX-License-Identifier: Apache-2.0 */
/* load: connections that make one node count as fast as it answers. One thread, one loop, and what it measures is the
 * time from sending a batch of commands to each of their answers. */
#ifndef QUIPU_CLI_LOAD_H
#define QUIPU_CLI_LOAD_H

#include "base/err.h"
#include "cli/client.h"
#include "os/histogram.h"

enum load_protocol { LOAD_RESP, LOAD_HTTP };

struct load_result {
    uint64_t counted, refused; /* answers: increments that count, and errors */
    uint64_t took_us, worst_us;
    struct histogram latency;
    char refusal[256]; /* the first error, as the node put it */
};

typedef void load_tick(void *context, const struct load_result *so_far);

struct load_options {
    const struct endpoint *node;
    const char *authorization; /* as in struct caller */
    enum load_protocol protocol;
    uint32_t connections, pipeline; /* commands that are sent at once */
    uint64_t counters;              /* increments go to so many, at random; load_name says how they are called */
    bool deletes;                   /* each of them once, in place of counting */
    uint32_t seconds;
    load_tick *tick; /* each second */
    void *context;
};

#define LOAD_NAME_BYTES 32
#define LOAD_NAME "quipu-bench:%010" PRIu64

/* ERR_IO after a connection broke or could not be made, with the reason in ret_failure; *ret_result tells how far it
 * came. ERR_NOMEM. */
MUST_USE enum err load_run(const struct load_options *options, struct load_result *ret_result,
                           struct failure *ret_failure);

#endif
