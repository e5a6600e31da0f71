/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/options.h"

#include "config/spelling.h"
#include "node/counters.h"
#include "os/text.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NODE_DEFAULT "localhost"
#define VALUE_SHOWN_BYTES 72

/* Always ERR_INVALID. */
static enum err fail(char ret_error[OPTIONS_ERROR_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static enum err fail(char ret_error[OPTIONS_ERROR_BYTES], const char *format, ...)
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

/* Options with a value, and the variables that stand in for some of them. */
enum {
    VALUE_NODE,
    VALUE_PORT,
    VALUE_USER,
    VALUE_PASSWORD_FILE,
    VALUE_TOKEN_FILE,
    VALUE_TLS_CA,
    VALUE_TLS_CERT,
    VALUE_TLS_KEY,
    VALUE_DB,
    VALUE_HASH,
    VALUE_ID,
    VALUES_COUNT
};
static const struct {
    const char *name, *variable, *allowed;
} valued[VALUES_COUNT] = {
    [VALUE_NODE] = { "--node", NULL, ENDPOINT_ALLOWED }, /* see resolve_node */
    [VALUE_PORT] = { "--port", NULL, "1 to 65535" },
    [VALUE_USER] = { "--user", "QUIPU_USER", "a user name" },
    [VALUE_PASSWORD_FILE] = { "--password-file", "QUIPU_PASSWORD_FILE", "a path" },
    [VALUE_TOKEN_FILE] = { "--token-file", "QUIPU_TOKEN_FILE", "a path" },
    [VALUE_TLS_CA] = { "--tls-ca", "QUIPU_TLS_CA", "a path" },
    [VALUE_TLS_CERT] = { "--tls-cert", "QUIPU_TLS_CERT", "a path" },
    [VALUE_TLS_KEY] = { "--tls-key", "QUIPU_TLS_KEY", "a path" },
    [VALUE_DB] = { "--db", NULL, "0 to 15" },
    [VALUE_HASH] = { "--hash", NULL, "a name of 1 to 1024 bytes" },
    [VALUE_ID] = { "--id", NULL, "1 to 255 bytes" },
};

/* "--node x" and "--node=x". ERR_NOT_FOUND: argv[*at] is no such option. */
static enum err take_value(char **argv, int *at, const char *values[VALUES_COUNT], char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *word = argv[*at];
    for (size_t i = 0; i < VALUES_COUNT; i++) {
        const size_t len = strlen(valued[i].name);
        if (strncmp(word, valued[i].name, len) != 0 || (word[len] != '\0' && word[len] != '=')) continue;
        values[i] = word[len] == '=' ? word + len + 1 : argv[++*at];
        if (values[i]) return ERR_OK;
        return fail(ret_error, "%s: a value is missing; allowed: %s", valued[i].name, valued[i].allowed);
    }
    return ERR_NOT_FOUND;
}

/* What the variable says, where no option does; NULL: nothing. */
static const char *value_or_variable(const char *const values[VALUES_COUNT], size_t which)
{
    const char *variable = values[which] ? NULL : getenv(valued[which].variable);
    return variable && variable[0] ? variable : values[which];
}

static bool is_either(const char *word, const char *name, const char *letter)
{
    return strcmp(word, name) == 0 || strcmp(word, letter) == 0;
}

static enum err fail_unknown(const char *word, char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *names[VALUES_COUNT + 4] = { "--json", "--tls", "--help", "--version" };
    for (size_t i = 0; i < VALUES_COUNT; i++) names[4 + i] = valued[i].name;
    char shown[VALUE_SHOWN_BYTES];
    text_show(bytes_of_text(word), shown, sizeof shown);
    const char *nearest = text_nearest(word, names, sizeof names / sizeof *names);
    return fail(ret_error, "%s: unknown option; %s %s", shown, nearest ? "did you mean" : "see",
                nearest ? nearest : "quipu --help");
}

static enum err resolve_port(struct options *o, const char *given, char ret_error[OPTIONS_ERROR_BYTES])
{
    int64_t port = PORT_DEFAULT;
    if (given && (bytes_to_int64(bytes_of_text(given), &port) != ERR_OK || port < 1 || port > UINT16_MAX)) {
        char shown[VALUE_SHOWN_BYTES];
        text_show(bytes_of_text(given), shown, sizeof shown);
        return fail(ret_error, "--port: \"%s\" is invalid; allowed: %s", shown, valued[VALUE_PORT].allowed);
    }
    o->port = (uint16_t)port;
    return ERR_OK;
}

static enum err resolve_node(struct options *o, const char *given, const char *port,
                             char ret_error[OPTIONS_ERROR_BYTES])
{
    char shown[VALUE_SHOWN_BYTES];
    const char *name = "--node", *value = given;
    if (resolve_port(o, port, ret_error) != ERR_OK) return ERR_INVALID;
    if (!value) {
        name = "NODE_ID";
        value = getenv(name);
    }
    if (!value || (!given && value[0] == '\0')) value = NODE_DEFAULT;
    spelling_show(value, shown, sizeof shown);
    if (strchr(value, '@')) return fail(ret_error, "%s: remove the credentials; use --user and --password-file", name);
    o->nodes = value;
    for (struct bytes list = bytes_of_text(value); list.len > 0 || o->nodes_count == 0; o->nodes_count++) {
        struct typed_address address;
        if (spelling_address(spelling_next_item(&list), o->port, &address) != ERR_OK)
            return fail(ret_error, "%s: \"%s\" is invalid; allowed: " ENDPOINT_ALLOWED, name, shown);
        if (port && address.endpoint.port != o->port)
            return fail(ret_error, "--port: %s \"%s\" has another port; use --node HOST:PORT alone", name, shown);
        if (o->nodes_count > 0 && address.db != o->db)
            return fail(ret_error, "%s: the URLs name different databases", name);
        if (o->nodes_count == 0) o->node = address.endpoint;
        o->db = address.db;
        o->has_db |= address.has_db;
        o->tls |= address.uses_tls;
    }
    return ERR_OK;
}

/* The flags beat the variables. Who has a password alone is `default`, as with Redis. */
static enum err resolve_user(struct options *o, const char *const values[VALUES_COUNT],
                             char ret_error[OPTIONS_ERROR_BYTES])
{
    const bool names_user = values[VALUE_USER] || values[VALUE_PASSWORD_FILE];
    if (names_user && values[VALUE_TOKEN_FILE])
        return fail(ret_error, "--token-file: cannot be combined with --user or --password-file");
    if (!names_user) o->token_file = value_or_variable(values, VALUE_TOKEN_FILE);
    if (o->token_file) return ERR_OK;
    o->user = value_or_variable(values, VALUE_USER);
    o->password_file = value_or_variable(values, VALUE_PASSWORD_FILE);
    if (o->user && !o->password_file && !isatty(STDIN_FILENO))
        return fail(ret_error, "--user: needs a password; add --password-file FILE");
    if (o->user && strchr(o->user, ':')) return fail(ret_error, "--user: a user name cannot contain a colon");
    if (o->password_file && !o->user) o->user = "default";
    return ERR_OK;
}

/* Who names one of the files wants TLS; the variables, which a node has as well, only say which files. */
static enum err resolve_tls(struct options *o, const char *const values[VALUES_COUNT],
                            char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *variable = getenv("QUIPU_TLS");
    if (values[VALUE_TLS_CA] || values[VALUE_TLS_CERT] || values[VALUE_TLS_KEY]) o->tls = true;
    bool is_on;
    if (variable && spelling_boolean(bytes_of_text(variable), &is_on) == ERR_OK) o->tls |= is_on;
    if (!o->tls) return ERR_OK;
    const char *ca = value_or_variable(values, VALUE_TLS_CA), *cert = value_or_variable(values, VALUE_TLS_CERT),
               *key = value_or_variable(values, VALUE_TLS_KEY);
    if (!cert != !key)
        return fail(ret_error, "%s: also requires %s", cert ? "--tls-cert" : "--tls-key",
                    cert ? "--tls-key" : "--tls-cert");
    o->tls_files = (struct tls_files){
        .cert = cert ? cert : "", .key = key ? key : "", .ca = ca ? ca : "", .believes_system = true
    };
    return ERR_OK;
}

static enum err resolve_keys(struct options *o, const char *const values[VALUES_COUNT],
                             char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *db_text = values[VALUE_DB] ? values[VALUE_DB] : "0";
    int64_t db;
    if (bytes_to_int64(bytes_of_text(db_text), &db) != ERR_OK || db < 0 || db >= DATABASES) {
        char shown[VALUE_SHOWN_BYTES];
        text_show(bytes_of_text(db_text), shown, sizeof shown);
        return fail(ret_error, "--db: \"%s\" is not a database; allowed: %s", shown, valued[VALUE_DB].allowed);
    }
    if (values[VALUE_DB]) o->db = (uint32_t)db;
    o->has_db |= values[VALUE_DB] != NULL;
    o->hash = values[VALUE_HASH];
    if (!o->hash || (o->hash[0] != '\0' && strlen(o->hash) <= NAME_BYTES_MAX)) return ERR_OK;
    return fail(ret_error, "--hash: the name is %zu bytes long; allowed: %s", strlen(o->hash),
                valued[VALUE_HASH].allowed);
}

/* The words of serve are not options but settings, which it parses itself. */
static bool verb_parses_itself(const struct options *o)
{
    return o->verb && strcmp(o->verb, "serve") == 0;
}

/* What is no option of all verbs may be one of its own. */
static bool verb_has_options(const struct options *o)
{
    return o->verb && (strcmp(o->verb, "bench") == 0 || is_either(o->verb, "import", "export"));
}

static bool verb_has_check(const struct options *o)
{
    return o->verb && (is_either(o->verb, "status", "verify") || strcmp(o->verb, "join") == 0);
}

enum err options_parse(int argc, char **argv, struct options *ret_options, char ret_error[OPTIONS_ERROR_BYTES])
{
    struct options o = { .words = argv };
    const char *values[VALUES_COUNT] = { 0 }, *misplaced = NULL;
    bool options_ended = false;
    int at = 1;
    for (; at < argc && !verb_parses_itself(&o); at++) {
        char *word = argv[at];
        if (options_ended || !looks_like_option(word)) {
            o.literal_count += o.verb && options_ended;
            if (o.verb)
                argv[o.words_count++] = word;
            else
                o.verb = word;
        } else if (strcmp(word, "--") == 0) {
            options_ended = true;
        } else if (strcmp(word, "--json") == 0) {
            o.json = true;
        } else if (strcmp(word, "--check") == 0 && verb_has_check(&o)) {
            o.check = true;
        } else if (is_either(word, "--help", "-h")) {
            o.help = true;
        } else if (is_either(word, "--version", "-V")) {
            o.version = true;
        } else if (strcmp(word, "--tls") == 0) {
            o.tls = true;
        } else {
            const enum err err = take_value(argv, &at, values, ret_error);
            if (err == ERR_NOT_FOUND && verb_has_options(&o))
                argv[o.words_count++] = word;
            else if (err != ERR_OK)
                return err == ERR_NOT_FOUND ? fail_unknown(word, ret_error) : err;
        }
    }
    if (o.json || o.tls) misplaced = o.json ? "--json" : "--tls";
    for (size_t i = VALUES_COUNT; i > 0; i--)
        if (values[i - 1]) misplaced = valued[i - 1].name;
    if (verb_parses_itself(&o) && misplaced)
        return fail(ret_error, "%s: client options do not apply to serve; put its settings after \"serve\"", misplaced);
    for (; at < argc; at++) argv[o.words_count++] = argv[at];
    if (argc > 0) argv[o.words_count] = NULL;
    bool needs_node = o.verb && !verb_parses_itself(&o) && !o.help && !o.version;
    if (needs_node && resolve_node(&o, values[VALUE_NODE], values[VALUE_PORT], ret_error) != ERR_OK) return ERR_INVALID;
    if (needs_node && resolve_user(&o, values, ret_error) != ERR_OK) return ERR_INVALID;
    if (needs_node && resolve_tls(&o, values, ret_error) != ERR_OK) return ERR_INVALID;
    if (needs_node && resolve_keys(&o, values, ret_error) != ERR_OK) return ERR_INVALID;
    o.id = values[VALUE_ID];
    *ret_options = o;
    return ERR_OK;
}
