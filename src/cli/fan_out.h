/* SPDX-License-Identifier: Apache-2.0 */
/* fan_out: runs an action on every shard, or once with the given options if the cluster is not sharded. These find the
 * shards first. They return the highest exit status, which is EXIT_FAILED after a message if a shard is unreachable. */
#ifndef QUIPU_CLI_FAN_OUT_H
#define QUIPU_CLI_FAN_OUT_H

#include "cli/options.h"
#include "cli/output.h"

typedef int shard_action(const struct options *shard, struct output *out, void *context);

enum fan_out_mode {
    FAN_OUT_ALL,           /* in slot order, also after a failure */
    FAN_OUT_UNTIL_FAILURE, /* in slot order */
    FAN_OUT_CONCURRENT,    /* in threads that share `out`, and only if every shard is reachable */
};
int fan_out(const struct options *o, struct output *out, enum fan_out_mode mode, shard_action *action, void *context);

/* For an action that prints a report: gives each shard's a heading, or with --json wraps them in
 * {"shards":[{"first":0,"last":8191,"report":...},...]}. The report of a shard that gave none is null. `verdict`,
 * unless NULL, names a boolean member of the reports, which the wrapper gets too: true if it is true in all. */
int fan_out_reports(const struct options *o, struct output *out, shard_action *action, const char *verdict);

#endif
