/* SPDX-License-Identifier: Apache-2.0 */
/* saving: what backup and restore show while they take long, and a file that is there whole or not at all. */
#ifndef QUIPU_CLI_SAVING_H
#define QUIPU_CLI_SAVING_H

#include "cli/output.h"

#include <limits.h>
#include <stdint.h>

/* From the second second on, a line on a terminal. Begin with what is done, the time, and zeros. */
struct progress {
    const char *what;  /* "saved" */
    const char *unit;  /* "keys"; NULL: bytes */
    uint64_t began_ms; /* by clock_ms */
    uint64_t done, total, shown_ms;
};
void progress_add(struct progress *p, uint64_t amount);
/* "16.0 MiB" */
#define SIZE_TEXT_BYTES 16
void size_text(uint64_t bytes, char ret_text[SIZE_TEXT_BYTES]);

/* From here on the first interruption is only noted, so that what was begun can be taken back. */
void interruptions_note(void);
bool interruptions_noted(void);
/* If there was one the process ends here, by it. */
void interruptions_obey(void);

/* Gets its name when all of it is on disk, and then takes the place of the file that had it. Until then it stands
 * beside it under a name of its own, and goes when the process is interrupted. One at a time. */
struct saved_file {
    char name[PATH_MAX]; /* without links */
    char name_now[PATH_MAX];
    int fd;
};
/* Each is false after a message. */
MUST_USE bool saved_file_open(const struct output *out, const char *name, struct saved_file *ret_file);
MUST_USE bool saved_file_keep(const struct output *out, struct saved_file *file);
void saved_file_drop(struct saved_file *file);

#endif
