/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/options.h"

#include "os/text.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define VALUE_SHOWN_BYTES 72
#define DB_ALLOWED "0 to 15"
#define HASH_ALLOWED "a name of 1 to 1024 bytes"
#define TYPES_ALLOWED "all, or a comma-separated list of " DATA_TYPE_NAMES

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

/* Options with a value, and where in struct options its text goes. */
static const struct {
    const char *name, *allowed;
    size_t offset;
} valued[] = {
    { "--node", ENDPOINT_ALLOWED, offsetof(struct options, flags.node) },
    { "--port", "1 to 65535", offsetof(struct options, flags.port) },
    { "--config", "a path", offsetof(struct options, flags.config) },
    { "--user", "a user name", offsetof(struct options, flags.user) },
    { "--password-file", "a path", offsetof(struct options, flags.password_file) },
    { "--token-file", "a path", offsetof(struct options, flags.token_file) },
    { "--tls-ca", "a path", offsetof(struct options, flags.tls_ca) },
    { "--tls-cert", "a path", offsetof(struct options, flags.tls_cert) },
    { "--tls-key", "a path", offsetof(struct options, flags.tls_key) },
    { "--db", DB_ALLOWED, offsetof(struct options, db_text) },
    { "--hash", HASH_ALLOWED, offsetof(struct options, hash) },
    { "--id", "1 to 255 bytes", offsetof(struct options, id) },
    { "--ttl", "a duration such as 60s", offsetof(struct options, ttl) },
    { "--match", "a glob pattern", offsetof(struct options, match) },
    { "--types", TYPES_ALLOWED, offsetof(struct options, types_text) },
    { "--sort", TOP_SORTS, offsetof(struct options, sort) },
};
#define VALUES_COUNT (sizeof valued / sizeof *valued)

static const char **value_at(struct options *o, size_t index)
{
    return (const char **)(void *)((char *)o + valued[index].offset);
}

/* Parses "--node x" and "--node=x". ERR_NOT_FOUND: argv[*at] is not an option with a value. */
static enum err take_value(char **argv, int *at, struct options *o, bool has_own_match,
                           char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *word = argv[*at];
    for (size_t i = 0; i < VALUES_COUNT; i++) {
        const size_t len = strlen(valued[i].name);
        const char **value = value_at(o, i);
        if (value == &o->match && has_own_match) continue;
        if (strncmp(word, valued[i].name, len) != 0 || (word[len] != '\0' && word[len] != '=')) continue;
        *value = word[len] == '=' ? word + len + 1 : argv[++*at];
        if (*value) return ERR_OK;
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

static enum err resolve_keys(struct options *o, char ret_error[OPTIONS_ERROR_BYTES])
{
    char shown[VALUE_SHOWN_BYTES];
    int64_t db = 0;
    o->has_db = o->db_text != NULL;
    if (o->has_db && (bytes_to_int64(bytes_of_text(o->db_text), &db) != ERR_OK || db < 0 || db >= DATABASES)) {
        text_show(bytes_of_text(o->db_text), shown, sizeof shown);
        return options_fail(ret_error, "--db: \"%s\" is not a database; allowed: " DB_ALLOWED, shown);
    }
    o->db = (uint32_t)db;
    if (o->types_text && !data_types_parse(bytes_of_text(o->types_text), &o->types)) {
        text_show(bytes_of_text(o->types_text), shown, sizeof shown);
        return options_fail(ret_error, "--types: \"%s\" is invalid; allowed: " TYPES_ALLOWED, shown);
    }
    if (!o->hash || (o->hash[0] != '\0' && strlen(o->hash) <= NAME_BYTES_MAX)) return ERR_OK;
    return options_fail(ret_error, "--hash: the name is %zu bytes long; allowed: " HASH_ALLOWED, strlen(o->hash));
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

enum err options_parse(int argc, char **argv, struct options *ret_options, char ret_error[OPTIONS_ERROR_BYTES])
{
    struct options o = { .words = argv };
    const char *misplaced = NULL;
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
            const enum err err = take_value(argv, &at, &o, subcommand_has_options(&o), ret_error);
            if (err == ERR_NOT_FOUND && subcommand_has_options(&o))
                argv[o.words_count++] = word;
            else if (err != ERR_OK)
                return err == ERR_NOT_FOUND ? fail_unknown(word, ret_error) : err;
        }
    }
    if (o.json || o.tls) misplaced = o.json ? "--json" : "--tls";
    for (size_t i = VALUES_COUNT; i > 0; i--)
        if (*value_at(&o, i - 1)) misplaced = valued[i - 1].name;
    if (subcommand_parses_itself(&o) && misplaced)
        return options_fail(ret_error, "%s: client options do not apply to serve; put its settings after \"serve\"",
                            misplaced);
    for (; at < argc; at++) argv[o.words_count++] = argv[at];
    if (argc > 0) argv[o.words_count] = NULL;
    if (o.subcommand && !o.help && !o.version && resolve_keys(&o, ret_error) != ERR_OK) return ERR_INVALID;
    *ret_options = o;
    return ERR_OK;
}
