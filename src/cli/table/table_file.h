/* SPDX-License-Identifier: Apache-2.0 */
/* table_file: reads a file or standard input into a table (table.h), and prints the table's messages.
 *
 *  (1) A regular file can be read several times. Each pass ends where the first whole one did, also if the file grows.
 *  (2) If a program still has the file open for writing, a last line without a line end is left out. */
#ifndef QUIPU_CLI_TABLE_TABLE_FILE_H
#define QUIPU_CLI_TABLE_TABLE_FILE_H

#include "cli/options.h"
#include "cli/output.h"
#include "cli/table/table.h"

#include <sys/types.h>

/* It must not move, since the options point into it. */
struct table_file {
    struct table_options options; /* for each table that reads it */
    const struct output *out;
    const char *name; /* in messages */
    int fd;
    bool is_regular, has_ended;
    off_t start;
    uint64_t size; /* as it was opened; after a whole pass, what that has read */
    enum table_end end;
    struct time_zone zone;
    struct buffer zone_file;
    /* Runs before each read, and may wait for input. False stops. May be NULL. */
    bool (*before_read)(void *context);
    void *context;
};

/* These return false after a message. The first reads the options that concern files; call table_file_close after it in
 * any case. A path that is NULL or "-" is standard input. */
MUST_USE bool table_file_init(struct table_file *f, const struct option_flags *flags, const struct output *out);
MUST_USE bool table_file_open(struct table_file *f, const char *path);
/* Corrupt gzip data can give wrong rows before its checksum fails. A pipe cannot be checked, and passes. */
MUST_USE bool table_file_check_gzip(const struct table_file *f);
/* One pass, with a progress display unless `action` is NULL. After false, the caller reports t->error, if it is set. */
MUST_USE bool table_file_read(struct table_file *f, struct table *t, const char *action);
void table_file_close(struct table_file *f);

/* Prints the prefix, the file's name, the line and the text. Returns false. */
bool table_file_report(const struct table *t, const char *prefix, uint64_t line, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Reports the line of rule (2), with advice for the next run. False if there is one and the user did not expect it. */
bool table_file_report_waiting(const struct table *t, const char *advice);

/* From --format. False after a message. */
MUST_USE bool table_file_read_format(const struct option_flags *flags, const struct output *out,
                                     enum file_format *format);

#endif
