/* SPDX-License-Identifier: Apache-2.0 */
/* saving: the progress display of long operations, deferred interruption, and atomic file replacement. */
#ifndef QUIPU_CLI_COMMANDS_SAVING_H
#define QUIPU_CLI_COMMANDS_SAVING_H

#include "cli/output.h"

#include <limits.h>
#include <stdint.h>

/* The backup of a sharded cluster is a tar archive of the shards' backups. They have their ranges in their names. */
#define SHARD_BACKUP_PREFIX "shard-"
#define SHARD_BACKUP_SUFFIX ".tar"

/* A progress line on a terminal, shown after the first second. Set the first three fields and zero the rest. */
struct progress {
    const char *action; /* "saved" */
    const char *unit;   /* "keys"; NULL: bytes */
    uint64_t began_ms;  /* by clock_ms */
    uint64_t done, total, shown_ms;
};
void progress_add(struct progress *p, uint64_t amount);
/* "16.0 MiB" */
#define SIZE_TEXT_BYTES 16
void size_text(uint64_t bytes, char ret_text[SIZE_TEXT_BYTES]);

/* From now on the first SIGINT, SIGTERM or SIGHUP is only recorded, so that unfinished work can be undone. */
void interruptions_defer(void);
bool interruptions_pending(void);
/* Terminates the process with the recorded signal, if there was one. */
void interruptions_raise(void);

/* A file that atomically replaces its target once it is fully on disk. Until then it has a temporary name in the same
 * directory, and is removed if the process is interrupted. Only one may be open at a time. */
struct saved_file {
    char name[PATH_MAX]; /* with symbolic links resolved */
    char temporary_name[PATH_MAX];
    int fd;
};
/* These return false after a message. */
MUST_USE bool saved_file_open(const struct output *out, const char *name, struct saved_file *ret_file);
MUST_USE bool saved_file_keep(const struct output *out, struct saved_file *file);
void saved_file_drop(struct saved_file *file);

#endif
