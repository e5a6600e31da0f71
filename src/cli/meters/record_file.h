/* SPDX-License-Identifier: Apache-2.0 */
/* record_file: `quipu record --file`. It reads the input once, and may be repeated after any failure.
 *
 *   file --> row_reader --> event_reader --> event_sender --> event_report */
#ifndef QUIPU_CLI_METERS_RECORD_FILE_H
#define QUIPU_CLI_METERS_RECORD_FILE_H

#include "cli/options.h"
#include "cli/output.h"

/* As given, or NULL. */
struct record_arguments {
    const char *file, *dry_run, *at, *zone, *date_order, *decimal, *amount, *source, *format, *encoding, *skip,
        *timeout;
};

/* Returns the exit status. */
int record_file(const struct options *o, struct output *out, const struct record_arguments *arguments);

#endif
