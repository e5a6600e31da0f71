/* SPDX-License-Identifier: Apache-2.0 */
/* arguments: the options of import and export. */
#ifndef QUIPU_CLI_TRANSFER_ARGUMENTS_H
#define QUIPU_CLI_TRANSFER_ARGUMENTS_H

#include "cli/options.h"
#include "cli/output.h"
#include "cli/transfer/row.h"

#define IMPORT_OPTIONS                                                                                                 \
    "  --dry-run         check the rows, also against the node, but write nothing\n"                                   \
    "  --match PATTERN   only keys that match this glob pattern\n"                                                     \
    "  --set             replace values instead of adding to them (always on for Redis and with --types)\n"            \
    "  --format FORMAT   jsonl, csv or tsv (default: detect); only tsv has the escapes \\\\ and \\xHH\n"               \
    "  --encoding NAME   the file's encoding if not UTF-8 or UTF-16, such as windows-1252\n"                           \
    "  --skip N          omit the rows in the first N lines, to resume an import\n"                                    \
    "  --single-shard    of a Redis Cluster, copy only the primary in the URL\n"                                       \
    "  --source-password-file FILE  password for Redis (default: from the URL, or REDISCLI_AUTH)\n"                    \
    "  --source-tls-ca FILE  CA certificates for a rediss:// URL (default: the system's)\n"
#define EXPORT_OPTIONS                                                                                                 \
    "  --format FORMAT   jsonl (default), csv or tsv\n"                                                                \
    "  --match PATTERN   only keys that match this glob pattern\n"

/* A string that was not given is NULL. */
struct transfer_arguments {
    const char *source, *match, *encoding, *password_file, *tls_ca;
    enum file_format format;
    uint64_t skip;
    bool sets, is_dry_run, is_redis, is_single_shard;
};

/* False after a message. */
MUST_USE bool transfer_arguments_parse(const struct options *o, const struct output *out, struct transfer_arguments *a);
/* Sets a->format and a->skip from the values of their options, which may be NULL. False after a message. */
MUST_USE bool transfer_arguments_read_layout(const struct output *out, const char *format_name, const char *skip_text,
                                             struct transfer_arguments *a);

#endif
