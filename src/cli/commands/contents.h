/* SPDX-License-Identifier: Apache-2.0 */
/* contents: opens a data directory or a backup, and reports on it. Implemented in check.c. */
#ifndef QUIPU_CLI_COMMANDS_CONTENTS_H
#define QUIPU_CLI_COMMANDS_CONTENTS_H

#include "cli/output.h"
#include "server/disk/inspect.h"

enum contents_source { CONTENTS_DIRECTORY, CONTENTS_BACKUP, CONTENTS_SHARD /* of a backup */ };
/* name is for messages. False stops the visit. */
typedef bool contents_visitor(void *context, const char *name, struct files *files, enum contents_source source);
/* Opens a directory, a backup, or each shard of a backup, read-only. False after a message, or if the visitor failed.
 */
bool contents_visit(const struct output *out, const char *path, contents_visitor *visitor, void *context);
/* Reports why inspect refused the directory. */
void contents_report_error(const struct output *out, const char *directory, const struct files *files,
                           const struct contents *contents, enum err err);
/* Prints one line per corrupt range. */
void contents_put_corrupt_ranges(struct output *out, const struct journal_report *report);
/* The whole report for --json. The warning may be NULL. */
json_t *contents_json(struct output *out, const struct contents *contents, const char *warning);

#endif
