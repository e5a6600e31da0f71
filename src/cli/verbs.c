/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/verbs.h"

#include "access/password.h"
#include "cli/commands/bench.h"
#include "cli/login.h"
#include "cli/transfer/arguments.h"
#include "config/settings.h"
#include "config/users_file.h"
#include "net/tls_door.h"
#include "os/text.h"
#include "server/serve.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

#ifndef QUIPU_VERSION
#error "the build says which version this is"
#endif

static int verb_serve(const struct options *o, struct output *out);
static int verb_help(const struct options *o, struct output *out);

struct verb {
    const char *name, *arguments, *help;
    int (*run)(const struct options *o, struct output *out);
    int words_min, words_max;
};

static const struct verb verbs[] = {
    { "serve", "[SETTING...]", "run a node", verb_serve, 0, INT_MAX },
    { "get", "NAME...", "print the values of counters", verb_get, 1, INT_MAX },
    { "incr", "NAME [N]", "add N (default: 1) and print the new value", verb_incr, 1, 2 },
    { "set", "NAME N [TTL_MS]", "set a counter to N, optionally with a TTL in milliseconds", verb_set, 2, 3 },
    { "del", "NAME...", "delete counters", verb_del, 1, INT_MAX },
    { "drain", "NAME", "print and reset the amount that was counted on this node", verb_drain, 1, 1 },
    { "list", "[PREFIX]", "list all counters, or those that start with PREFIX (also written PREFIX*)", verb_list, 0,
      1 },
    { "hashes", "[PREFIX]", "list hashes with their number of fields", verb_list, 0, 1 },
    { "del-hash", "NAME...", "delete hashes with all their fields", verb_del, 1, INT_MAX },
    { "watch", "[NAME...]", "print counters as they change; NAME* matches a prefix", verb_watch, 0, INT_MAX },
    { "top", "[NAME...]", "show the fastest-changing counters; NAME* matches a prefix", verb_top, 0, INT_MAX },
    { "import", "[FILE|URL]", "add the rows of a CSV, TSV or JSON Lines file, or copy from redis://HOST:PORT/DB",
      verb_import, 0, INT_MAX },
    { "export", "", "write the counters and hashes of all databases, or of --db, to standard output", verb_export, 0,
      INT_MAX },
    { "peers", "", "list the node's connected peers", verb_peers, 0, 0 },
    { "join", "HOST:PORT", "connect the node to another node and its cluster", verb_join, 1, 1 },
    { "leave", "", "hand the node's data to its peers, remove it from the cluster and stop it", verb_leave, 0, 0 },
    { "forget", "NODE", "remove a member that is permanently down; its counts are kept", verb_forget, 1, 1 },
    { "status", "", "show the members of the cluster as the node sees them", verb_status, 0, 0 },
    { "verify", "", "compare the counters of all members; exit status 1 if they differ", verb_verify, 0, 0 },
    { "bench", "[http|resp]", "measure increment throughput, latency and replication lag", verb_bench, 0, INT_MAX },
    { "backup", "[FILE]", "write a backup of the node's data to FILE (default, or -: standard output)", verb_backup, 0,
      1 },
    { "restore", "FILE DIR", "create the data directory DIR from a backup; - is standard input", verb_restore, 2, 2 },
    { "check", "DIR", "validate a stopped node's data directory; exit status 1 if it is corrupt", verb_check, 1, 1 },
    { "hash-password", "", "hash a password from standard input for the users file", verb_hash_password, 0, 0 },
    { "create-token", "USERS_FILE NAME ROLE [PREFIXES]", "add a user to the users file and print its bearer token",
      verb_create_token, 3, 4 },
    { "help", "[SUBCOMMAND]", "show help for a subcommand", verb_help, 0, 1 },
};
#define VERBS_COUNT (sizeof verbs / sizeof *verbs)

static const struct verb *verb_find(const char *name)
{
    for (size_t i = 0; i < VERBS_COUNT; i++) {
        if (strcmp(name, verbs[i].name) == 0) return &verbs[i];
    }
    return NULL;
}

/* Always the exit status. */
static int complain_verb(const struct output *out, const char *name)
{
    const char *names[VERBS_COUNT];
    char shown[72];
    text_show(bytes_of_text(name), shown, sizeof shown);
    for (size_t i = 0; i < VERBS_COUNT; i++) names[i] = verbs[i].name;
    const char *nearest = text_nearest(name, names, VERBS_COUNT);
    output_complain(out, "unknown subcommand \"%s\"; %s %s", shown, nearest ? "did you mean" : "see",
                    nearest ? nearest : "quipu --help");
    return EXIT_USAGE;
}

/* The option that was given although the verb would ignore it, or NULL. */
static const char *misplaced_option(const struct verb *verb, const struct options *o)
{
    char word[32];
    snprintf(word, sizeof word, " %s ", verb->name);
    if (o->id && verb->run != verb_incr) return "--id";
    if (strstr(" get incr set del list ", word)) return NULL;
    if (o->hash) return "--hash";
    return o->db > 0 && !strstr(" drain hashes del-hash watch top import export ", word) ? "--db" : NULL;
}

/* Help */

static void help_options(struct output *out)
{
    buffer_text(&out->text,
                "  --node HOST:PORT  node to connect to, as an address or URL; of a list, the first ready one "
                "(default: NODE_ID, or localhost:8000)\n"
                "  --port PORT       port for a host that is given without one (default: 8000)\n"
                "  --user NAME       user to log in as; prompts without --password-file (QUIPU_USER)\n"
                "  --password-file FILE  read the password from this file (QUIPU_PASSWORD_FILE)\n"
                "  --token-file FILE  log in with the token in this file (QUIPU_TOKEN_FILE)\n"
                "  --tls             use TLS and verify the node's certificate and host name (QUIPU_TLS=1)\n"
                "  --tls-ca FILE     trust these CA certificates instead of the system's (QUIPU_TLS_CA)\n"
                "  --tls-cert FILE, --tls-key FILE  client certificate and key (QUIPU_TLS_CERT, QUIPU_TLS_KEY)\n"
                "  --db N            database number, 0 to 15 (default: 0)\n"
                "  --hash NAME       get, incr, set, del and list work on the fields of this hash\n"
                "  --json            print JSON\n"
                "  --                end of options\n"
                "  -h, --help        show this help\n"
                "  -V, --version     print the version\n");
}

/* Installed shell completions, also those of older releases, look for the heading "verbs:". */
static void help_all(struct output *out)
{
    buffer_text(&out->text, "usage: quipu SUBCOMMAND [ARGUMENT...] [OPTION...]\n\n"
                            "  quipu serve              run a node on localhost:8000\n"
                            "  quipu incr hits 5        add 5 to a counter\n"
                            "  quipu get hits           print its value\n\n"
                            "verbs:\n");
    for (size_t i = 0; i < VERBS_COUNT; i++) {
        char usage[64];
        snprintf(usage, sizeof usage, "%s %s", verbs[i].name, verbs[i].arguments);
        buffer_printf(&out->text, "  %-19s  %s\n", usage, verbs[i].help);
    }
    buffer_text(&out->text, "\noptions:\n");
    help_options(out);
    buffer_text(&out->text, "\nexit status: 0 (success), 1 (failure), 2 (usage error)\n");
}

static void help_one(struct output *out, const struct verb *verb)
{
    buffer_printf(&out->text, "usage: quipu %s%s%s\n\n%s\n", verb->name, verb->arguments[0] ? " " : "", verb->arguments,
                  verb->help);
    if (verb->run == verb_serve) {
        buffer_text(&out->text,
                    "\nsettings (a flag overrides its environment variable; if a flag is repeated, the last is used):\n"
                    "  BYTES and MS accept units, as in 2gb, 512MiB, 30s and 7d; a switch accepts true and false\n");
        settings_help(&out->text);
    } else {
        buffer_text(&out->text, "\noptions:\n");
        if (verb->run == verb_incr)
            buffer_text(&out->text,
                        "  --id ID           count once if repeated with this id; on failure, try the other nodes\n");
        if (verb->run == verb_bench) buffer_text(&out->text, BENCH_OPTIONS);
        if (verb->run == verb_import) buffer_text(&out->text, IMPORT_OPTIONS);
        if (verb->run == verb_export) buffer_text(&out->text, EXPORT_OPTIONS);
        if (verb->run == verb_status || verb->run == verb_verify || verb->run == verb_join)
            buffer_text(&out->text, "  --check           exit status 1 on any warning, such as an unreachable node\n");
        help_options(out);
    }
}

static int verb_help(const struct options *o, struct output *out)
{
    if (o->words_count == 0) {
        help_all(out);
        return EXIT_OK;
    }
    const struct verb *verb = verb_find(o->words[0]);
    if (!verb) return complain_verb(out, o->words[0]);
    help_one(out, verb);
    return EXIT_OK;
}

static void show_version(struct output *out)
{
    buffer_text(&out->text, "quipu " QUIPU_VERSION "\n");
}

/* Verbs */

static int serve(const struct settings *settings, const struct output *out)
{
    struct users *users = NULL;
    struct secrets *secrets = NULL;
    struct tls_door *tls = NULL;
    char file_error[USERS_FILE_ERROR_BYTES], tls_error[TLS_KEYS_ERROR_BYTES];
    int status = EXIT_USAGE;
    log_setup(settings->log_format, settings->log_level);
    if (users_file_read(settings, &users, file_error) != ERR_OK ||
        secrets_file_read(settings, &secrets, file_error) != ERR_OK)
        output_complain(out, "%s", file_error);
    else if (tls_door_open(settings, &tls, tls_error) != ERR_OK)
        output_complain(out, "%s", tls_error);
    else
        status = serve_run(settings, &(struct guards){ users, tls, secrets });
    tls_door_close(tls);
    secrets_free(secrets);
    users_free(users);
    return status;
}

static int verb_serve(const struct options *o, struct output *out)
{
    struct settings settings;
    char error[SETTINGS_ERROR_BYTES];
    enum err err = settings_parse(o->words_count, o->words, environ, &settings, error);
    if (err != ERR_OK) {
        output_complain(out, "%s", error);
        return err == ERR_INVALID ? EXIT_USAGE : EXIT_FAILED;
    }
    int status = EXIT_OK;
    if (settings.wish == SETTINGS_HELP)
        help_one(out, verb_find("serve"));
    else if (settings.wish == SETTINGS_VERSION)
        show_version(out);
    else
        status = serve(&settings, out);
    settings_release(&settings);
    return status;
}

static int complain_words(const struct output *out, const struct verb *verb, bool few)
{
    output_complain(out, "%s; usage: quipu %s%s%s", few ? "missing argument" : "too many arguments", verb->name,
                    verb->arguments[0] ? " " : "", verb->arguments);
    return EXIT_USAGE;
}

/* Of a verb that asks a node. */
static int run_as_user(const struct verb *verb, const struct options *o, struct output *out)
{
    struct options known = *o;
    struct buffer secret = { 0 };
    const int status = login_read(out, &known, &secret) ? verb->run(&known, out) : EXIT_FAILED;
    login_forget(&known, &secret);
    return status;
}

static int run(const struct options *o, struct output *out)
{
    const struct verb *verb = o->verb ? verb_find(o->verb) : NULL;
    if (o->version) {
        show_version(out);
        return EXIT_OK;
    }
    if (!o->verb && !o->help) {
        output_complain(out, "missing subcommand; see quipu --help");
        return EXIT_USAGE;
    }
    if (!o->verb) {
        help_all(out);
        return EXIT_OK;
    }
    if (!verb) {
        out->verb = NULL;
        return complain_verb(out, o->verb);
    }
    if (o->help && verb->run != verb_help) {
        help_one(out, verb);
        return EXIT_OK;
    }
    if (misplaced_option(verb, o)) {
        output_complain(out, "%s does not apply to %s", misplaced_option(verb, o), verb->name);
        return EXIT_USAGE;
    }
    if (o->nodes_count > 1 && (verb->run == verb_leave || verb->run == verb_drain || verb->run == verb_join)) {
        output_complain(out, "%s acts on one particular node; give --node a single address", verb->name);
        return EXIT_USAGE;
    }
    if (o->words_count < verb->words_min) return complain_words(out, verb, true);
    if (o->words_count > verb->words_max) return complain_words(out, verb, false);
    const bool has_node = verb->run != verb_serve && verb->run != verb_restore && verb->run != verb_check;
    const bool asks =
        has_node && verb->run != verb_help && verb->run != verb_hash_password && verb->run != verb_create_token;
    return asks ? run_as_user(verb, o, out) : verb->run(o, out);
}

int verbs_run(int argc, char **argv)
{
    struct options options;
    struct output out;
    char error[OPTIONS_ERROR_BYTES];
    if (options_parse(argc, argv, &options, error) != ERR_OK) {
        output_init(&out, NULL, false);
        output_complain(&out, "%s", error);
        return EXIT_USAGE;
    }
    output_init(&out, options.verb, options.json);
    int status = run(&options, &out);
    bool written = output_end(&out);
    return written || status != EXIT_OK ? status : EXIT_FAILED;
}
