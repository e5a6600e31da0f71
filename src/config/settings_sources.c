/* SPDX-License-Identifier: Apache-2.0 */
#include "config/settings_sources.h"

#include "config/config_file.h"
#include "config/spelling.h"
#include "config/users_file.h"
#include "os/text.h"

#include <errno.h>
#include <stdio.h>

#define VALUE_SHOWN_BYTES 72 /* of a value in a message */
#define PATH_SHOWN_BYTES 160
#define PREFIX "QUIPU_" /* of variables */

/* Prefixes the message with its place in the config file, unless line is 0. */
static enum err at_line(const struct raw_settings *raw, uint32_t line, enum err err)
{
    char path[PATH_SHOWN_BYTES], message[SETTINGS_ERROR_BYTES];
    if (line == 0 || err != ERR_INVALID) return err;
    text_show(bytes_of_text(raw->items[ROW_CONFIG].value), path, sizeof path);
    snprintf(message, sizeof message, "%s", raw->ret_error);
    return text_fail(raw->ret_error, "%s, line %u: %s", path, line, message);
}

static void set_value(struct raw_settings *raw, size_t id, struct raw_setting word)
{
    const struct raw_setting *before = &raw->items[id];
    if (before->source > word.source) return;
    if (before->source == word.source && strcmp(before->value, word.value) != 0) raw->overridden |= UINT64_C(1) << id;
    raw->items[id] = word;
}

enum err raw_settings_reject(const struct raw_settings *raw, enum row_id id, const char *problem, const char *allowed)
{
    char shown[VALUE_SHOWN_BYTES];
    spelling_show(raw->items[id].value, shown, sizeof shown);
    return at_line(
        raw, raw->items[id].line,
        text_fail(raw->ret_error, "%s: \"%s\" %s; allowed: %s", raw->items[id].name, shown, problem, allowed));
}

static void read_environment(struct raw_settings *raw, char **environment)
{
    for (size_t i = 0; i < ROW_COUNT; i++) {
        const struct row *row = &settings_rows[i];
        size_t len = strlen(row->variable);
        raw->items[i] = (struct raw_setting){ row->flag, row->fallback, SOURCE_DEFAULT, 0 };
        for (char **at = environment; at && *at; at++) {
            if (strncmp(*at, row->variable, len) != 0 || (*at)[len] != '=') continue;
            if ((*at)[len + 1] == '\0') break; /* empty counts as unset, which for PEERS also means none */
            raw->items[i] = (struct raw_setting){ row->variable, *at + len + 1, SOURCE_ENVIRONMENT, 0 };
            break;
        }
    }
}

static enum err fail_unknown(const struct raw_settings *raw, struct bytes flag, enum source source)
{
    const char *names[ROW_COUNT];
    char shown[VALUE_SHOWN_BYTES], name[VALUE_SHOWN_BYTES];
    for (size_t i = 0; i < ROW_COUNT; i++)
        names[i] = settings_rows[i].flag + (source == SOURCE_FILE ? strlen("--") : 0);
    text_show(flag, shown, sizeof shown);
    snprintf(name, sizeof name, "%.*s", (int)flag.len, (const char *)flag.ptr);
    const char *nearest = text_nearest(name, names, ROW_COUNT);
    if (nearest) return text_fail(raw->ret_error, "%s: unknown setting; did you mean %s?", shown, nearest);
    return text_fail(raw->ret_error, "%s: unknown setting; see quipu serve --help", shown);
}

static bool is_flag(const char *word, const char *name, const char *letter)
{
    return strcmp(word, name) == 0 || strcmp(word, letter) == 0;
}

/* Consumes the flag at argv[at], and its value if that is a separate argument. */
static enum err take_flag(struct raw_settings *raw, int argc, char **argv, int at, int *ret_next)
{
    const char *word = argv[at], *equals = strchr(word, '=');
    struct bytes name = bytes_of(word, equals ? (size_t)(equals - word) : strlen(word));
    size_t id = 0;
    while (id < ROW_COUNT && !(word[1] == '-' && config_name_is(name, settings_rows[id].flag))) id++;
    if (id == ROW_COUNT) return fail_unknown(raw, name, SOURCE_FLAG);
    const struct row *row = &settings_rows[id];
    bool boolean;
    const bool is_boolean_next = at + 1 < argc && spelling_boolean(bytes_of_text(argv[at + 1]), &boolean) == ERR_OK;
    const bool takes_next = !equals && (row->value_name || is_boolean_next);
    if (takes_next && at + 1 >= argc) {
        return text_fail(raw->ret_error, "%s: a value is missing; allowed: %s", row->flag, row->allowed);
    }
    const char *value = equals ? equals + 1 : takes_next ? argv[at + 1] : "1";
    set_value(raw, id, (struct raw_setting){ row->flag, value, SOURCE_FLAG, 0 });
    *ret_next = at + (takes_next ? 2 : 1);
    return ERR_OK;
}

static enum err read_flags(struct raw_settings *raw, int argc, char **argv)
{
    enum err err = ERR_OK;
    for (int at = 0; at < argc && err == ERR_OK;) {
        if (is_flag(argv[at], "--help", "-h")) {
            raw->action = SETTINGS_HELP;
            return ERR_OK;
        }
        if (is_flag(argv[at], "--version", "-V")) {
            raw->action = SETTINGS_VERSION;
            return ERR_OK;
        }
        if (argv[at][0] != '-')
            return text_fail(raw->ret_error,
                             "\"%s\": unexpected argument; serve accepts only flags, which start with --",
                             text_brief(argv[at]).text);
        err = take_flag(raw, argc, argv, at, &at);
    }
    return err;
}

static enum err read_line(struct raw_settings *raw, const struct config_reader *r)
{
    size_t id = 0;
    while (id < ROW_COUNT && !config_name_is(r->name, settings_rows[id].flag) &&
           !config_name_is(r->name, settings_rows[id].variable))
        id++;
    if (id == ROW_COUNT) return fail_unknown(raw, r->name, SOURCE_FILE);
    if (id == ROW_CONFIG) return text_fail(raw->ret_error, "a config file cannot name another one");
    const struct row *row = &settings_rows[id];
    const char *name = row->flag + strlen("--");
    if (r->is_name_only && row->value_name)
        return text_fail(raw->ret_error, "%s: a value is missing; allowed: %s", name, row->allowed);
    raw->file.ptr[r->value.ptr + r->value.len - raw->file.ptr] = '\0';
    set_value(raw, id,
              (struct raw_setting){ name, r->is_name_only ? "1" : (const char *)r->value.ptr, SOURCE_FILE, r->line });
    return ERR_OK;
}

static enum err read_file(struct raw_settings *raw, const char *path)
{
    char shown[PATH_SHOWN_BYTES];
    text_show(bytes_of_text(path), shown, sizeof shown);
    enum err err = file_read_whole(path, CONFIG_FILE_BYTES_MAX, &raw->file);
    if (err == ERR_IO || err == ERR_TOO_LONG)
        return text_fail(raw->ret_error, "config file %s: %s", shown,
                         err == ERR_IO ? strerror(errno) : "larger than 1 MiB");
    if (err != ERR_OK || !buffer_reserve(&raw->file, 1)) return ERR_NOMEM; /* for the last value's NUL */
    struct config_reader r = { .rest = buffer_view(&raw->file) };
    while (err == ERR_OK && (err = config_next(&r)) == ERR_OK) err = read_line(raw, &r);
    if (r.error) err = text_fail(raw->ret_error, "%s", r.error);
    return err == ERR_STALE ? ERR_OK : at_line(raw, r.line, err);
}

enum err raw_settings_collect(struct raw_settings *raw, int argc, char **argv, char **environment)
{
    read_environment(raw, environment);
    const enum err err = read_flags(raw, argc, argv);
    const char *path = raw->items[ROW_CONFIG].value;
    return err == ERR_OK && raw->action == SETTINGS_SERVE && path ? read_file(raw, path) : err;
}

/* Strips the common prefix for comparison. NODE_ID and PEERS lack it, but users easily add it. */
static const char *without_prefix(const char *variable)
{
    return strncmp(variable, PREFIX, sizeof PREFIX - 1) == 0 ? variable + sizeof PREFIX - 1 : variable;
}

const char *settings_suggest_variable(const char *variable)
{
    static const char *const client_variables[] = { "NODE", "USER", "PASSWORD_FILE", "TOKEN_FILE", "TLS" };
    const char *names[ROW_COUNT];
    char name[VALUE_SHOWN_BYTES];
    const size_t len = strcspn(variable, "=");
    if (without_prefix(variable) == variable || len >= sizeof name) return NULL;
    memcpy(name, variable, len);
    name[len] = '\0';
    for (size_t i = 0; i < sizeof client_variables / sizeof *client_variables; i++)
        if (strcmp(without_prefix(name), client_variables[i]) == 0) return NULL;
    for (size_t i = 0; i < ROW_COUNT; i++) {
        if (strcmp(name, settings_rows[i].variable) == 0) return NULL;
        names[i] = without_prefix(settings_rows[i].variable);
    }
    const char *nearest = text_nearest(without_prefix(name), names, ROW_COUNT);
    for (size_t i = 0; i < ROW_COUNT; i++)
        if (names[i] == nearest) return settings_rows[i].variable;
    return NULL;
}
