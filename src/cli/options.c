/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/options.h"

#include "node/counters.h"
#include "os/text.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define VALUE_SHOWN_BYTES 72

enum err options_fail(char ret_error[OPTIONS_ERROR_BYTES], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(ret_error, OPTIONS_ERROR_BYTES, format, args);
    va_end(args);
    return ERR_INVALID;
}

/* "-5" is a number, "-" a name. */
static bool looks_like_option(const char *word)
{
    return word[0] == '-' && word[1] != '\0' && !(word[1] >= '0' && word[1] <= '9');
}

bool options_is_option(const struct options *o, int at)
{
    return at < o->words_count - o->literal_count && looks_like_option(o->words[at]);
}

/* Options with a value. */
enum {
    VALUE_NODE,
    VALUE_PORT,
    VALUE_CONFIG,
    VALUE_USER,
    VALUE_PASSWORD_FILE,
    VALUE_TOKEN_FILE,
    VALUE_TLS_CA,
    VALUE_TLS_CERT,
    VALUE_TLS_KEY,
    VALUE_DB,
    VALUE_HASH,
    VALUE_ID,
    VALUE_TTL,
    VALUE_MATCH,
    VALUE_TYPES,
    VALUE_SORT,
    VALUES_COUNT
};
static const struct {
    const char *name, *allowed;
} valued[VALUES_COUNT] = {
    [VALUE_NODE] = { "--node", ENDPOINT_ALLOWED },
    [VALUE_PORT] = { "--port", "1 to 65535" },
    [VALUE_CONFIG] = { "--config", "a path" },
    [VALUE_USER] = { "--user", "a user name" },
    [VALUE_PASSWORD_FILE] = { "--password-file", "a path" },
    [VALUE_TOKEN_FILE] = { "--token-file", "a path" },
    [VALUE_TLS_CA] = { "--tls-ca", "a path" },
    [VALUE_TLS_CERT] = { "--tls-cert", "a path" },
    [VALUE_TLS_KEY] = { "--tls-key", "a path" },
    [VALUE_DB] = { "--db", "0 to 15" },
    [VALUE_HASH] = { "--hash", "a name of 1 to 1024 bytes" },
    [VALUE_ID] = { "--id", "1 to 255 bytes" },
    [VALUE_TTL] = { "--ttl", "a duration such as 60s" },
    [VALUE_SORT] = { "--sort", TOP_SORTS },
    [VALUE_MATCH] = { "--match", "a glob pattern" },
    [VALUE_TYPES] = { "--types", "all, or a comma-separated list of " DATA_TYPE_NAMES },
};

/* Parses "--node x" and "--node=x". ERR_NOT_FOUND: argv[*at] is not an option with a value. */
static enum err take_value(char **argv, int *at, const char *values[VALUES_COUNT], bool has_own_match,
                           char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *word = argv[*at];
    for (size_t i = 0; i < VALUES_COUNT; i++) {
        const size_t len = strlen(valued[i].name);
        if (i == VALUE_MATCH && has_own_match) continue;
        if (strncmp(word, valued[i].name, len) != 0 || (word[len] != '\0' && word[len] != '=')) continue;
        values[i] = word[len] == '=' ? word + len + 1 : argv[++*at];
        if (values[i]) return ERR_OK;
        return options_fail(ret_error, "%s: a value is missing; allowed: %s", valued[i].name, valued[i].allowed);
    }
    return ERR_NOT_FOUND;
}

static bool is_either(const char *word, const char *name, const char *letter)
{
    return strcmp(word, name) == 0 || strcmp(word, letter) == 0;
}

static enum err fail_unknown(const char *word, char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *names[VALUES_COUNT + 6] = { "--json", "--tls", "--help", "--version", "--check", "--replace" };
    for (size_t i = 0; i < VALUES_COUNT; i++) names[6 + i] = valued[i].name;
    char shown[VALUE_SHOWN_BYTES];
    text_show(bytes_of_text(word), shown, sizeof shown);
    const char *nearest = text_nearest(word, names, sizeof names / sizeof *names);
    return options_fail(ret_error, "%s: unknown option; %s %s", shown, nearest ? "did you mean" : "see",
                        nearest ? nearest : "quipu --help");
}

static enum err resolve_keys(struct options *o, const char *const values[VALUES_COUNT],
                             char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *db_text = values[VALUE_DB] ? values[VALUE_DB] : "0";
    int64_t db;
    if (bytes_to_int64(bytes_of_text(db_text), &db) != ERR_OK || db < 0 || db >= DATABASES) {
        char shown[VALUE_SHOWN_BYTES];
        text_show(bytes_of_text(db_text), shown, sizeof shown);
        return options_fail(ret_error, "--db: \"%s\" is not a database; allowed: %s", shown, valued[VALUE_DB].allowed);
    }
    o->db = (uint32_t)db;
    o->has_db = values[VALUE_DB] != NULL;
    if (values[VALUE_TYPES] && !data_types_parse(bytes_of_text(values[VALUE_TYPES]), &o->types)) {
        char shown[VALUE_SHOWN_BYTES];
        text_show(bytes_of_text(values[VALUE_TYPES]), shown, sizeof shown);
        return options_fail(ret_error, "--types: \"%s\" is invalid; allowed: %s", shown, valued[VALUE_TYPES].allowed);
    }
    o->hash = values[VALUE_HASH];
    if (!o->hash || (o->hash[0] != '\0' && strlen(o->hash) <= NAME_BYTES_MAX)) return ERR_OK;
    return options_fail(ret_error, "--hash: the name is %zu bytes long; allowed: %s", strlen(o->hash),
                        valued[VALUE_HASH].allowed);
}

/* The words of serve are not options but settings, which it parses itself. */
static bool subcommand_parses_itself(const struct options *o)
{
    return o->subcommand && strcmp(o->subcommand, "serve") == 0;
}

/* These subcommands have options of their own, so unknown options are passed on to them. */
static bool subcommand_has_options(const struct options *o)
{
    return o->subcommand && (strcmp(o->subcommand, "bench") == 0 || is_either(o->subcommand, "import", "export") ||
                             is_either(o->subcommand, "record", "usage"));
}

/* False if the word is not a known switch. */
static bool take_switch(struct options *o, const char *word)
{
    bool *value = strcmp(word, "--json") == 0          ? &o->json
                  : strcmp(word, "--check") == 0       ? &o->check
                  : strcmp(word, "--replace") == 0     ? &o->replace
                  : strcmp(word, "--tls") == 0         ? &o->tls
                  : is_either(word, "--help", "-h")    ? &o->help
                  : is_either(word, "--version", "-V") ? &o->version
                                                       : NULL;
    if (value) *value = true;
    return value != NULL;
}

static void store_values(struct options *o, const char *const values[VALUES_COUNT])
{
    o->flags = (struct connection_flags){ .node = values[VALUE_NODE],
                                          .port = values[VALUE_PORT],
                                          .config = values[VALUE_CONFIG],
                                          .user = values[VALUE_USER],
                                          .password_file = values[VALUE_PASSWORD_FILE],
                                          .token_file = values[VALUE_TOKEN_FILE],
                                          .tls_ca = values[VALUE_TLS_CA],
                                          .tls_cert = values[VALUE_TLS_CERT],
                                          .tls_key = values[VALUE_TLS_KEY] };
    o->id = values[VALUE_ID];
    o->ttl = values[VALUE_TTL];
    o->match = values[VALUE_MATCH];
    o->sort = values[VALUE_SORT];
}

enum err options_parse(int argc, char **argv, struct options *ret_options, char ret_error[OPTIONS_ERROR_BYTES])
{
    struct options o = { .words = argv };
    const char *values[VALUES_COUNT] = { 0 }, *misplaced = NULL;
    bool options_ended = false;
    int at = 1;
    for (; at < argc && !subcommand_parses_itself(&o); at++) {
        char *word = argv[at];
        if (options_ended || !looks_like_option(word)) {
            o.literal_count += o.subcommand && options_ended;
            if (o.subcommand)
                argv[o.words_count++] = word;
            else
                o.subcommand = word;
        } else if (strcmp(word, "--") == 0) {
            options_ended = true;
        } else if (!take_switch(&o, word)) {
            const enum err err = take_value(argv, &at, values, subcommand_has_options(&o), ret_error);
            if (err == ERR_NOT_FOUND && subcommand_has_options(&o))
                argv[o.words_count++] = word;
            else if (err != ERR_OK)
                return err == ERR_NOT_FOUND ? fail_unknown(word, ret_error) : err;
        }
    }
    if (o.json || o.tls) misplaced = o.json ? "--json" : "--tls";
    for (size_t i = VALUES_COUNT; i > 0; i--)
        if (values[i - 1]) misplaced = valued[i - 1].name;
    if (subcommand_parses_itself(&o) && misplaced)
        return options_fail(ret_error, "%s: client options do not apply to serve; put its settings after \"serve\"",
                            misplaced);
    for (; at < argc; at++) argv[o.words_count++] = argv[at];
    if (argc > 0) argv[o.words_count] = NULL;
    if (o.subcommand && !o.help && !o.version && resolve_keys(&o, values, ret_error) != ERR_OK) return ERR_INVALID;
    store_values(&o, values);
    *ret_options = o;
    return ERR_OK;
}
