/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/arguments.h"

#include "cli/subcommand.h"
#include "cli/transfer/redis_url.h"

bool transfer_arguments_read_layout(const struct output *out, const char *format_name, const char *skip_text,
                                    struct transfer_arguments *a)
{
    static const char *const formats[] = { [FILE_JSONL] = "jsonl", [FILE_CSV] = "csv", [FILE_TSV] = "tsv" };
    int64_t skip = 0;
    for (enum file_format format = FILE_JSONL; format_name && format <= FILE_TSV; format++)
        if (bytes_equal_folded(bytes_of_text(format_name), formats[format])) a->format = format;
    if (format_name && a->format == FILE_DETECT) return output_refuse(out, "--format", format_name, "jsonl, csv, tsv");
    if (skip_text && (bytes_to_int64(bytes_of_text(skip_text), &skip) != ERR_OK || skip < 0))
        return output_refuse(out, "--skip", skip_text, "a number of lines");
    a->skip = (uint64_t)skip;
    return true;
}

bool transfer_arguments_parse(const struct options *o, const struct output *out, struct transfer_arguments *a)
{
    const struct option_flags *flags = &o->flags;
    *a = (struct transfer_arguments){ .source = o->words[0],
                                      .match = flags->match,
                                      .encoding = flags->encoding,
                                      .password_file = flags->source_password_file,
                                      .tls_ca = flags->source_tls_ca,
                                      .sets = flags->set || o->types, /* most types cannot be added to */
                                      .is_dry_run = flags->dry_run,
                                      .is_redis = o->words[0] && redis_url_detect(o->words[0]),
                                      .is_single_shard = flags->single_shard };
    const char *misplaced = options_find_given(o, a->is_redis ? NEEDS_FILE : NEEDS_URL);
    if (misplaced) output_error(out, "%s does not apply to %s", misplaced, a->is_redis ? "a Redis URL" : "a file");
    if (flags->tag_budgets &&
        (bytes_to_int64(bytes_of_text(flags->tag_budgets), &a->tag_parts) != ERR_OK || a->tag_parts < 1))
        return output_refuse(out, "--tag-budgets", flags->tag_budgets, "a number of parts, at least 1");
    return !misplaced && transfer_arguments_read_layout(out, flags->format, flags->skip, a);
}
