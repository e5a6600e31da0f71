/* SPDX-License-Identifier: Apache-2.0 */
#include "config/settings_sources.h"

#include "config/config_file.h"
#include "config/spelling.h"
#include "config/users_file.h"
#include "os/text.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#define VALUE_SHOWN_BYTES 72 /* of a value in a message */
#define PATH_SHOWN_BYTES 160
#define PREFIX "QUIPU_" /* of variables */

/* Always ERR_INVALID. */
static enum err fail(const struct words *w, const char *format, ...) __attribute__((format(printf, 2, 3)));
static enum err fail(const struct words *w, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(w->ret_error, SETTINGS_ERROR_BYTES, format, args);
    va_end(args);
    return ERR_INVALID;
}

/* Prefixes the message with its place in the config file, unless line is 0. */
static enum err at_line(const struct words *w, uint32_t line, enum err err)
{
    char path[PATH_SHOWN_BYTES], message[SETTINGS_ERROR_BYTES];
    if (line == 0 || err != ERR_INVALID) return err;
    text_show(bytes_of_text(w->items[ROW_CONFIG].value), path, sizeof path);
    snprintf(message, sizeof message, "%s", w->ret_error);
    return fail(w, "%s, line %u: %s", path, line, message);
}

static void words_set(struct words *w, size_t id, struct word word)
{
    const struct word *before = &w->items[id];
    if (before->source > word.source) return;
    if (before->source == word.source && strcmp(before->value, word.value) != 0) w->overridden |= UINT64_C(1) << id;
    w->items[id] = word;
}

enum err words_reject(const struct words *w, enum row_id id, const char *complaint, const char *allowed)
{
    char shown[VALUE_SHOWN_BYTES];
    spelling_show(w->items[id].value, shown, sizeof shown);
    return at_line(w, w->items[id].line,
                   fail(w, "%s: \"%s\" %s; allowed: %s", w->items[id].name, shown, complaint, allowed));
}

static void words_from_environment(struct words *w, char **environment)
{
    for (size_t i = 0; i < ROW_COUNT; i++) {
        const struct row *row = &settings_rows[i];
        size_t len = strlen(row->variable);
        w->items[i] = (struct word){ row->flag, row->fallback, SOURCE_DEFAULT, 0 };
        for (char **at = environment; at && *at; at++) {
            if (strncmp(*at, row->variable, len) != 0 || (*at)[len] != '=') continue;
            if ((*at)[len + 1] == '\0') break; /* empty counts as unset; and no peers is what that means for peers */
            w->items[i] = (struct word){ row->variable, *at + len + 1, SOURCE_ENVIRONMENT, 0 };
            break;
        }
    }
}

static enum err fail_unknown(const struct words *w, struct bytes flag, enum source source)
{
    const char *names[ROW_COUNT];
    char shown[VALUE_SHOWN_BYTES], name[VALUE_SHOWN_BYTES];
    for (size_t i = 0; i < ROW_COUNT; i++)
        names[i] = settings_rows[i].flag + (source == SOURCE_FILE ? strlen("--") : 0);
    text_show(flag, shown, sizeof shown);
    snprintf(name, sizeof name, "%.*s", (int)flag.len, (const char *)flag.ptr);
    const char *nearest = text_nearest(name, names, ROW_COUNT);
    if (nearest) return fail(w, "%s: unknown setting; did you mean %s?", shown, nearest);
    return fail(w, "%s: unknown setting; see quipu serve --help", shown);
}

static bool is_wish(const char *word, const char *name, const char *letter)
{
    return strcmp(word, name) == 0 || strcmp(word, letter) == 0;
}

/* Takes the flag at argv[at], with its value if that is a word of its own. */
static enum err words_take(struct words *w, int argc, char **argv, int at, int *ret_next)
{
    const char *word = argv[at], *equals = strchr(word, '=');
    struct bytes name = bytes_of(word, equals ? (size_t)(equals - word) : strlen(word));
    size_t id = 0;
    while (id < ROW_COUNT && !(word[1] == '-' && config_name_is(name, settings_rows[id].flag))) id++;
    if (id == ROW_COUNT) return fail_unknown(w, name, SOURCE_FLAG);
    const struct row *row = &settings_rows[id];
    bool boolean;
    const bool is_boolean_next = at + 1 < argc && spelling_boolean(bytes_of_text(argv[at + 1]), &boolean) == ERR_OK;
    const bool takes_next = !equals && (row->value_name || is_boolean_next);
    if (takes_next && at + 1 >= argc) {
        return fail(w, "%s: a value is missing; allowed: %s", row->flag, row->allowed);
    }
    const char *value = equals ? equals + 1 : takes_next ? argv[at + 1] : "1";
    words_set(w, id, (struct word){ row->flag, value, SOURCE_FLAG, 0 });
    *ret_next = at + (takes_next ? 2 : 1);
    return ERR_OK;
}

static enum err words_from_flags(struct words *w, int argc, char **argv)
{
    enum err err = ERR_OK;
    for (int at = 0; at < argc && err == ERR_OK;) {
        char shown[VALUE_SHOWN_BYTES];
        if (is_wish(argv[at], "--help", "-h")) {
            w->wish = SETTINGS_HELP;
            return ERR_OK;
        }
        if (is_wish(argv[at], "--version", "-V")) {
            w->wish = SETTINGS_VERSION;
            return ERR_OK;
        }
        text_show(bytes_of_text(argv[at]), shown, sizeof shown);
        if (argv[at][0] != '-')
            return fail(w, "\"%s\": unexpected argument; serve accepts only flags, which start with --", shown);
        err = words_take(w, argc, argv, at, &at);
    }
    return err;
}

static enum err words_from_line(struct words *w, const struct config_reader *r)
{
    size_t id = 0;
    while (id < ROW_COUNT && !config_name_is(r->name, settings_rows[id].flag) &&
           !config_name_is(r->name, settings_rows[id].variable))
        id++;
    if (id == ROW_COUNT) return fail_unknown(w, r->name, SOURCE_FILE);
    if (id == ROW_CONFIG) return fail(w, "a config file cannot name another one");
    const struct row *row = &settings_rows[id];
    const char *name = row->flag + strlen("--");
    if (r->is_bare && row->value_name) return fail(w, "%s: a value is missing; allowed: %s", name, row->allowed);
    w->file.ptr[r->value.ptr + r->value.len - w->file.ptr] = '\0';
    words_set(w, id, (struct word){ name, r->is_bare ? "1" : (const char *)r->value.ptr, SOURCE_FILE, r->line });
    return ERR_OK;
}

static enum err words_from_file(struct words *w, const char *path)
{
    char shown[PATH_SHOWN_BYTES];
    text_show(bytes_of_text(path), shown, sizeof shown);
    enum err err = file_read_whole(path, CONFIG_FILE_BYTES_MAX, &w->file);
    if (err == ERR_IO || err == ERR_TOO_LONG)
        return fail(w, "config file %s: %s", shown, err == ERR_IO ? strerror(errno) : "larger than 1 MiB");
    if (err != ERR_OK || !buffer_reserve(&w->file, 1)) return ERR_NOMEM; /* for the last value's NUL */
    struct config_reader r = { .rest = buffer_view(&w->file) };
    while (err == ERR_OK && (err = config_next(&r)) == ERR_OK) err = words_from_line(w, &r);
    if (r.error) err = fail(w, "%s", r.error);
    return err == ERR_STALE ? ERR_OK : at_line(w, r.line, err);
}

enum err words_collect(struct words *w, int argc, char **argv, char **environment)
{
    words_from_environment(w, environment);
    const enum err err = words_from_flags(w, argc, argv);
    const char *path = w->items[ROW_CONFIG].value;
    return err == ERR_OK && w->wish == SETTINGS_SERVE && path ? words_from_file(w, path) : err;
}

/* Without what all begin with, which says nothing; NODE_ID and PEERS do not have it, and are easily given it. */
static const char *bare(const char *variable)
{
    return strncmp(variable, PREFIX, sizeof PREFIX - 1) == 0 ? variable + sizeof PREFIX - 1 : variable;
}

const char *settings_meant(const char *variable)
{
    static const char *const of_clients[] = { "NODE", "USER", "PASSWORD_FILE", "TOKEN_FILE", "TLS" };
    const char *names[ROW_COUNT];
    char name[VALUE_SHOWN_BYTES];
    const size_t len = strcspn(variable, "=");
    if (bare(variable) == variable || len >= sizeof name) return NULL;
    memcpy(name, variable, len);
    name[len] = '\0';
    for (size_t i = 0; i < sizeof of_clients / sizeof *of_clients; i++)
        if (strcmp(bare(name), of_clients[i]) == 0) return NULL;
    for (size_t i = 0; i < ROW_COUNT; i++) {
        if (strcmp(name, settings_rows[i].variable) == 0) return NULL;
        names[i] = bare(settings_rows[i].variable);
    }
    const char *nearest = text_nearest(bare(name), names, ROW_COUNT);
    for (size_t i = 0; i < ROW_COUNT; i++)
        if (names[i] == nearest) return settings_rows[i].variable;
    return NULL;
}
