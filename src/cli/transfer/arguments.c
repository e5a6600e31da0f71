/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/arguments.h"

#include "cli/transfer/redis_url.h"

enum { FOR_EXPORT = 1, FOR_FILE = 2, FOR_REDIS = 4 };
enum { MATCH, FORMAT, ENCODING, SKIP, PASSWORD_FILE, TLS_CA, SINGLE_SHARD, SET, DRY_RUN, OPTIONS_COUNT };

static const struct {
    const char *name;
    bool has_value;
    unsigned uses;
} known[OPTIONS_COUNT] = {
    [MATCH] = { "--match", true, FOR_EXPORT | FOR_FILE | FOR_REDIS },
    [FORMAT] = { "--format", true, FOR_EXPORT | FOR_FILE },
    [ENCODING] = { "--encoding", true, FOR_FILE },
    [SKIP] = { "--skip", true, FOR_FILE },
    [PASSWORD_FILE] = { "--source-password-file", true, FOR_REDIS },
    [TLS_CA] = { "--source-tls-ca", true, FOR_REDIS },
    [SINGLE_SHARD] = { "--single-shard", false, FOR_REDIS },
    [SET] = { "--set", false, FOR_FILE | FOR_REDIS },
    [DRY_RUN] = { "--dry-run", false, FOR_FILE | FOR_REDIS },
};

static bool take_option(const struct options *o, const struct output *out, int *at, const char **values)
{
    const char *word = o->words[*at];
    const size_t len = strcspn(word, "=");
    for (size_t i = 0; i < OPTIONS_COUNT; i++) {
        if (!bytes_equal(bytes_of(word, known[i].has_value ? len : strlen(word)), bytes_of_text(known[i].name)))
            continue;
        if (values[i] && known[i].has_value) {
            output_error(out, "%s can be given only once", known[i].name);
            return false;
        }
        values[i] = !known[i].has_value ? word : word[len] == '=' ? word + len + 1 : o->words[++*at];
        if (!values[i]) output_error(out, "%s: a value is missing", word);
        return values[i] != NULL;
    }
    output_error(out, "%.*s: unknown option; see quipu help %s", (int)len, word, o->subcommand);
    return false;
}

bool transfer_arguments_read_layout(const struct output *out, const char *format_name, const char *skip_text,
                                    struct transfer_arguments *a)
{
    static const char *const formats[] = { [FILE_JSONL] = "jsonl", [FILE_CSV] = "csv", [FILE_TSV] = "tsv" };
    int64_t skip = 0;
    for (enum file_format format = FILE_JSONL; format_name && format <= FILE_TSV; format++)
        if (bytes_equal_folded(bytes_of_text(format_name), formats[format])) a->format = format;
    if (format_name && a->format == FILE_DETECT) {
        output_error(out, "--format: \"%s\" is invalid; allowed: jsonl, csv, tsv", format_name);
        return false;
    }
    if (skip_text && (bytes_to_int64(bytes_of_text(skip_text), &skip) != ERR_OK || skip < 0)) {
        output_error(out, "--skip: \"%s\" is invalid; allowed: a number of lines", skip_text);
        return false;
    }
    a->skip = (uint64_t)skip;
    return true;
}

bool transfer_arguments_parse(const struct options *o, const struct output *out, struct transfer_arguments *a)
{
    const char *values[OPTIONS_COUNT] = { 0 };
    const bool exports = strcmp(o->subcommand, "export") == 0;
    *a = (struct transfer_arguments){ 0 };
    for (int at = 0; at < o->words_count; at++) {
        if (options_is_option(o, at)) {
            if (!take_option(o, out, &at, values)) return false;
        } else if (exports || a->source) {
            output_error(out, "too many arguments; usage: quipu %s", exports ? "export > FILE" : "import [FILE|URL]");
            return false;
        } else {
            a->source = o->words[at];
        }
    }
    a->is_redis = a->source && redis_url_detect(a->source);
    const unsigned use = exports ? FOR_EXPORT : a->is_redis ? FOR_REDIS : FOR_FILE;
    for (size_t i = 0; i < OPTIONS_COUNT; i++) {
        if (!values[i] || known[i].uses & use) continue;
        output_error(out, "%s does not apply to %s", known[i].name,
                     exports       ? "export"
                     : a->is_redis ? "a Redis URL"
                                   : "a file");
        return false;
    }
    a->match = values[MATCH];
    a->encoding = values[ENCODING];
    a->password_file = values[PASSWORD_FILE];
    a->tls_ca = values[TLS_CA];
    a->is_single_shard = values[SINGLE_SHARD] != NULL;
    a->sets = values[SET] || o->types; /* most types cannot be added to */
    a->is_dry_run = values[DRY_RUN] != NULL;
    return transfer_arguments_read_layout(out, values[FORMAT], values[SKIP], a);
}
