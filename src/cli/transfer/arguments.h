/* SPDX-License-Identifier: Apache-2.0 */
/* arguments: the options of import and export. */
#ifndef QUIPU_CLI_TRANSFER_ARGUMENTS_H
#define QUIPU_CLI_TRANSFER_ARGUMENTS_H

#include "cli/options.h"
#include "cli/output.h"
#include "cli/transfer/row.h"

/* A string that was not given is NULL. */
struct transfer_arguments {
    const char *source, *match, *encoding, *password_file, *tls_ca;
    enum file_format format;
    uint64_t skip;
    int64_t tag_parts; /* --tag-budgets; 0: not given */
    bool sets, is_dry_run, is_redis, is_single_shard;
};

/* False after a message. */
MUST_USE bool transfer_arguments_parse(const struct options *o, const struct output *out, struct transfer_arguments *a);
/* Sets a->format and a->skip from the values of their options, which may be NULL. False after a message. */
MUST_USE bool transfer_arguments_read_layout(const struct output *out, const char *format_name, const char *skip_text,
                                             struct transfer_arguments *a);

#endif
