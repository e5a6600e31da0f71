/* SPDX-License-Identifier: Apache-2.0 */
/* tally: how often each command was executed, for INFO commandstats, and how often it failed with which error. Each
 * worker has one that it alone writes; a reader adds them up.
 *
 * A clock read for each command would cost a tenth of it. So times are estimated: one batch in TALLY_SAMPLE is timed,
 * if it is all of one command, and stands for the others. */
#ifndef QUIPU_RESP_TALLY_H
#define QUIPU_RESP_TALLY_H

#include "base/err.h"
#include "base/lock.h"
#include "base/stats.h"
#include "resp/reply.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define TALLY_COMMANDS_MAX 256u /* subcommands included */
#define TALLY_SAMPLE 64u
#define SCRIPT_CODES_MAX 128u
#define SCRIPT_CODE_BYTES_MAX 31u

struct command;

struct command_tally {
    atomic_uint_fast64_t succeeded, failed, rejected, us; /* disjoint, so that no reader sees a result decrease */
};

struct tally {
    struct tally *next;
    uint64_t batches;
    struct command_tally commands[TALLY_COMMANDS_MAX]; /* by command_number */
    atomic_uint_fast64_t errors[REPLY_ERROR_COUNT];
};

/* An error code that a script has made up. */
struct script_code {
    char text[SCRIPT_CODE_BYTES_MAX + 1];
    uint64_t count;
};

/* Of the process. Zero-initialised is empty. */
struct tallies {
    struct spinlock lock;
    struct tally *first;
    struct command_tally since[TALLY_COMMANDS_MAX]; /* at the last CONFIG RESETSTAT */
    atomic_uint_fast64_t errors_since[REPLY_ERROR_COUNT];
    struct script_code script_codes[SCRIPT_CODES_MAX]; /* since the last CONFIG RESETSTAT; under the lock */
    uint32_t script_codes_count;
    atomic_uint_fast64_t script_errors; /* ever, with such a code */
};

/* NULL without memory. It goes with the tallies, as what it has counted must not. */
struct tally *tally_new(struct tallies *all);
void tallies_release(struct tallies *all);

struct tally_sum {
    uint64_t calls, failed, rejected, us;
};
struct tally_sum tallies_sum(struct tallies *all, uint32_t number);
/* Counts an error under its first word. False if that cannot be a code, or there are too many. */
bool tallies_count_script_error(struct tallies *all, const char *text);
/* The lines of INFO errorstats. */
void tallies_write_errors(struct tallies *all, struct buffer *out);
void tallies_reset(struct tallies *all);
/* As Prometheus text. These counts ignore CONFIG RESETSTAT, and have scripts' own error codes under ERR. */
void tallies_write_metrics(struct tallies *all, struct buffer *out);

#endif
