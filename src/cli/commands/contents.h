/* SPDX-License-Identifier: Apache-2.0 */
/* contents: the report of check and restore on a data directory. Implemented in check.c. */
#ifndef QUIPU_CLI_COMMANDS_CONTENTS_H
#define QUIPU_CLI_COMMANDS_CONTENTS_H

#include "cli/output.h"
#include "server/disk/inspect.h"

/* files_open_read_only. NULL after a message. */
struct files *contents_open_directory(const struct output *out, const char *directory);
/* Reports why inspect refused the directory. Returns 1, the exit status. */
int contents_report_error(const struct output *out, const char *directory, const struct files *files,
                          const struct contents *contents, enum err err);
/* Prints one line per corrupt range. */
void contents_put_corrupt_ranges(struct output *out, const struct journal_report *report);
/* Prints the whole report for --json. The warning may be NULL. */
void contents_put_json(struct output *out, const struct contents *contents, const char *warning);

#endif
