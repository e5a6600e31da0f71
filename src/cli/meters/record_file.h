/* SPDX-License-Identifier: Apache-2.0 */
/* record_file: `quipu record --file`. It reads the input once, and may be repeated after any failure.
 *
 *   table_file --> event_reader --> event_sender --> event_report */
#ifndef QUIPU_CLI_METERS_RECORD_FILE_H
#define QUIPU_CLI_METERS_RECORD_FILE_H

#include "cli/options.h"
#include "cli/output.h"

/* Returns the exit status. */
int record_file(const struct options *o, struct output *out);

#endif
