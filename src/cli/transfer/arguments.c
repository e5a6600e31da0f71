/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/arguments.h"

#include "config/spelling.h"

#define FORMATS "jsonl, csv, tsv" /* in the order of enum file_format */

bool arguments_read_layout(const struct option_flags *flags, const struct output *out, struct input *in)
{
    const int index = flags->format ? spelling_find(bytes_of_text(flags->format), FORMATS) : 0;
    int64_t skip = 0;
    if (index < 0) return output_refuse(out, "--format", flags->format, FORMATS);
    if (flags->skip && (bytes_to_int64(bytes_of_text(flags->skip), &skip) != ERR_OK || skip < 0))
        return output_refuse(out, "--skip", flags->skip, "a number of lines");
    if (flags->format) in->format = (enum file_format)(FILE_JSONL + index);
    in->skip = (uint64_t)skip;
    return true;
}
