/* SPDX-License-Identifier: Apache-2.0 */
/* command_stats: calls per command and errors per code, for INFO and metrics. Each worker is the only writer of its own
 * counts; readers sum them.
 *
 * Reading the clock for each command would add a tenth to its cost. So durations are estimated: one batch in
 * TIMING_SAMPLE_PERIOD is timed, if it consists of a single kind of command, and the result is scaled up. */
#ifndef QUIPU_RESP_DIAGNOSTICS_COMMAND_STATS_H
#define QUIPU_RESP_DIAGNOSTICS_COMMAND_STATS_H

#include "base/lock.h"
#include "base/stats.h"
#include "resp/reply.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define COMMAND_STATS_MAX 320u /* subcommands included */
#define TIMING_SAMPLE_PERIOD 64u
#define SCRIPT_CODES_MAX 128u
#define SCRIPT_CODE_BYTES_MAX 31u

struct call_counts {
    atomic_uint_fast64_t succeeded, failed, rejected, us; /* disjoint, so that no reader sees a result decrease */
};

struct command_stats {
    struct command_stats *next;
    uint64_t batches;
    struct call_counts commands[COMMAND_STATS_MAX]; /* by command_number */
    atomic_uint_fast64_t errors[REPLY_ERROR_COUNT];
};

/* An error code defined by a script. */
struct script_code {
    char text[SCRIPT_CODE_BYTES_MAX + 1];
    uint64_t count;
};

/* One per process. Zero-initialised is empty. */
struct resp_stats {
    struct spinlock lock;
    struct command_stats *first;
    struct call_counts since[COMMAND_STATS_MAX]; /* at the last CONFIG RESETSTAT */
    atomic_uint_fast64_t errors_since[REPLY_ERROR_COUNT];
    struct script_code script_codes[SCRIPT_CODES_MAX]; /* since the last CONFIG RESETSTAT; under the lock */
    uint32_t script_codes_count;
    atomic_uint_fast64_t script_errors; /* total with such a code; never reset */
};

/* NULL if out of memory. It lives until resp_stats_release, so that a stopped worker's counts are kept. */
struct command_stats *command_stats_new(struct resp_stats *all);
void resp_stats_release(struct resp_stats *all);

struct call_totals {
    uint64_t calls, failed, rejected, us;
};
struct call_totals resp_stats_sum(struct resp_stats *all, uint32_t number);
/* Counts an error under its first word. False if that is not a valid code, or there are too many codes. */
bool resp_stats_count_script_error(struct resp_stats *all, const char *text);
/* The lines of INFO errorstats. */
void resp_stats_write_errors(struct resp_stats *all, struct buffer *out);
void resp_stats_reset(struct resp_stats *all);
/* As Prometheus text. These counts ignore CONFIG RESETSTAT, and have scripts' own error codes under ERR. */
void resp_stats_write_metrics(struct resp_stats *all, struct buffer *out);

#endif
