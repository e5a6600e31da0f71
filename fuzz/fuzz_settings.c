/* SPDX-License-Identifier: Apache-2.0 */
/* The input's lines are command-line arguments, and after an empty line the environment. Either the settings are valid,
 * or the error is one printable line. The last line ends at an unmapped page. Anything after the first NUL is the
 * config file. */
#include "config/config_file.h"
#include "config/settings.h"
#include "os/text.h"

#include "fuzz/harness.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define WORDS_MAX 64

struct words {
    char *argv[WORDS_MAX + 1], *environment[WORDS_MAX + 1];
    int argc, environment_count;
};

/* Splits NUL-terminated text at line feeds. */
static void split(char *text, struct words *ret_words)
{
    bool in_environment = false;
    for (char *line; (line = strsep(&text, "\n"));) {
        if (config_name_is(bytes_of(line, strcspn(line, "=")), "config")) continue; /* never open other files */
        if (!in_environment && line[0] == '\0')
            in_environment = true;
        else if (in_environment && ret_words->environment_count < WORDS_MAX)
            ret_words->environment[ret_words->environment_count++] = line;
        else if (!in_environment && ret_words->argc < WORDS_MAX)
            ret_words->argv[ret_words->argc++] = line;
    }
}

static void check_line(const char *error)
{
    size_t len = strlen(error);
    REQUIRE(len > 0);
    REQUIRE(len < SETTINGS_ERROR_BYTES);
    for (size_t i = 0; i < len; i++) REQUIRE((unsigned char)error[i] >= ' ');
}

static void check_endpoint(const struct endpoint *e)
{
    struct endpoint again;
    REQUIRE(endpoint_parse(bytes_of_text(e->text), &again) == ERR_OK);
    REQUIRE(strcmp(again.host, e->host) == 0);
    REQUIRE(again.port == e->port);
}

static void check_help(void)
{
    struct buffer out = { 0 };
    settings_help(&out);
    REQUIRE(buffer_end(&out) == ERR_OK);
    for (size_t i = 0; i < out.len; i++) REQUIRE(out.ptr[i] == '\n' || (out.ptr[i] >= ' ' && out.ptr[i] <= '~'));
    buffer_release(&out);
}

/* Whether both clients and peers must authenticate. */
static bool both_log_in(const struct settings *s)
{
    return (s->users_file[0] || s->tls_clients == TLS_VERIFY_REQUIRED) && (s->peer_secret_file[0] || s->tls_ca[0]);
}

static void check_settings(const struct settings *s)
{
    struct endpoint peer;
    if (s->action == SETTINGS_HELP) check_help();
    if (s->action != SETTINGS_SERVE) return;
    check_endpoint(&s->node);
    check_endpoint(&s->listen);
    REQUIRE(s->insecure || endpoint_is_loopback(&s->listen) || both_log_in(s));
    REQUIRE(endpoint_is_loopback(&s->listen) || !endpoint_is_loopback(&s->node));
    REQUIRE(s->peers_count <= PEERS_COUNT_MAX);
    for (uint32_t i = 0; i < s->peers_count; i++) {
        REQUIRE(endpoint_parse(bytes_of_text(s->peers[i]), &peer) == ERR_OK);
        REQUIRE(strcmp(s->peers[i], s->node.text) != 0);
    }
    REQUIRE(s->data_dir_none == (s->data_dir[0] == '\0'));
    REQUIRE(!(s->data_dir_none && s->durability_sync));
    REQUIRE(s->workers >= 1 && s->workers <= 64);
    REQUIRE(s->cluster[0] != '\0' && s->discover_port > 0);
    REQUIRE(s->heartbeat_ms >= 10 && s->heartbeat_ms < s->peer_timeout_ms);
    REQUIRE(s->backoff_ms_min >= 10 && s->backoff_ms_min <= s->backoff_ms_max);
    REQUIRE(s->log_format <= LOG_JSON && s->log_level <= LOG_DEBUG);
}

/* The suggestion for a misspelled variable must be a valid variable. */
static void check_suggestion(const char *variable)
{
    const char *suggestion = settings_suggest_variable(variable);
    REQUIRE(!suggestion || (strcmp(suggestion, variable) != 0 && !settings_suggest_variable(suggestion)));
}

/* The same input has no changes. Without the variables or flags, the result may be an error. */
static void check_rereading(const struct settings *s, char **environment)
{
    struct buffer names = { 0 };
    struct client_settings client;
    char error[SETTINGS_ERROR_BYTES];
    if (s->action != SETTINGS_SERVE) return;
    REQUIRE(settings_list_changed(s, environment, &names, error) == ERR_OK && names.len == 0);
    if (settings_list_changed(s, NULL, &names, error) != ERR_OK) check_line(error);
    buffer_release(&names);
    if (settings_read_for_client(s->origin.config_file, &client, error) == ERR_OK)
        check_endpoint(&client.node);
    else
        check_line(error);
}

/* Writes the config file, and returns the variable that names it. */
static char *write_config(const uint8_t *data, size_t size)
{
    static FILE *file;
    static char variable[64];
    if (!file) file = tmpfile();
    const uint8_t *nul = size > 0 ? memchr(data, 0, size) : NULL;
    const ssize_t len = nul ? data + size - nul - 1 : 0;
    REQUIRE(file && ftruncate(fileno(file), 0) == 0);
    REQUIRE(len == 0 || pwrite(fileno(file), nul + 1, (size_t)len, 0) == len);
    snprintf(variable, sizeof variable, "QUIPU_CONFIG=/proc/self/fd/%d", fileno(file));
    return variable;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct words words = { .environment = { write_config(data, size) }, .environment_count = 1 };
    struct settings settings;
    char error[SETTINGS_ERROR_BYTES];
    struct buffer text = { 0 };
    buffer_bytes(&text, bytes_of(data, size));
    buffer_u8(&text, 0);
    REQUIRE(buffer_end(&text) == ERR_OK);
    split((char *)fence_copy(0, buffer_view(&text)).ptr, &words);
    for (int i = 0; i < words.environment_count; i++) check_suggestion(words.environment[i]);
    enum err err = settings_parse(words.argc, words.argv, words.environment, &settings, error);
    REQUIRE(err == ERR_OK || err == ERR_INVALID);
    if (err == ERR_OK) {
        check_settings(&settings);
        check_rereading(&settings, words.environment);
        settings_release(&settings);
    } else {
        check_line(error);
    }
    buffer_release(&text);
    return 0;
}
