/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/verbs.h"

#include "access/password.h"
#include "cli/commands/bench.h"
#include "cli/login.h"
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
    { "get", "NAME...", "show the values of counters", verb_get, 1, INT_MAX },
    { "incr", "NAME [N]", "add N, 1 if it is not given, and show the new value", verb_incr, 1, 2 },
    { "set", "NAME N [TTL_MS]", "set a counter to N, for so many milliseconds if that is given", verb_set, 2, 3 },
    { "del", "NAME...", "delete counters", verb_del, 1, INT_MAX },
    { "drain", "NAME", "take out what was counted on the node itself, and show how much", verb_drain, 1, 1 },
    { "list", "[PREFIX]", "show all counters, or those whose names begin with PREFIX; PREFIX* is the same", verb_list,
      0, 1 },
    { "hashes", "[PREFIX]", "list hashes with their number of fields", verb_list, 0, 1 },
    { "del-hash", "NAME...", "delete hashes with all their fields", verb_del, 1, INT_MAX },
    { "watch", "[NAME...]", "show counters as they change; NAME* stands for all that begin so", verb_watch, 0,
      INT_MAX },
    { "top", "[NAME...]", "show which counters change fastest; NAME* as with watch", verb_top, 0, INT_MAX },
    { "import", "[FILE]",
      "add what lines of a name, a tab and a number say, as list prints them; else from standard input", verb_import, 0,
      1 },
    { "peers", "", "list the nodes that the node hears", verb_peers, 0, 0 },
    { "join", "HOST:PORT", "make the node contact another one", verb_join, 1, 1 },
    { "leave", "", "make the node leave the cluster and stop, once its peers have all that it has", verb_leave, 0, 0 },
    { "forget", "NODE", "strike a member off that will not come back; its counts stay", verb_forget, 1, 1 },
    { "status", "", "show the members of the cluster as the node sees them", verb_status, 0, 0 },
    { "verify", "", "compare the counters of all members; exit status 1 if they differ", verb_verify, 0, 0 },
    { "bench", "[http|resp]", "count as fast as the node answers, and show how fast that was", verb_bench, 0, INT_MAX },
    { "backup", "[FILE]", "save the node's data, as it is now, to a file or, without one or with -, to standard output",
      verb_backup, 0, 1 },
    { "restore", "FILE DIR", "make a data directory, DIR, of a backup; - is standard input", verb_restore, 2, 2 },
    { "check", "DIR", "read a data directory that no node uses; exit status 1 if it is damaged", verb_check, 1, 1 },
    { "hash-password", "", "print the hash of a password on standard input, for a users file", verb_hash_password, 0,
      0 },
    { "help", "[VERB]", "say more about a verb", verb_help, 0, 1 },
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
    output_complain(out, "no such verb: \"%s\"; %s %s", shown, nearest ? "did you mean" : "see",
                    nearest ? nearest : "quipu --help");
    return EXIT_USAGE;
}

/* The option that was given although the verb would ignore it, or NULL. */
static const char *misplaced_option(const struct verb *verb, const struct options *o)
{
    char word[32];
    snprintf(word, sizeof word, " %s ", verb->name);
    if (strstr(" get incr set del list ", word)) return NULL;
    if (o->hash) return "--hash";
    return o->db > 0 && !strstr(" drain hashes del-hash watch top import ", word) ? "--db" : NULL;
}

/* Help */

static void help_options(struct output *out)
{
    buffer_text(&out->text,
                "  --node HOST:PORT  the node to ask (default: NODE_ID, or localhost:8000)\n"
                "  --user NAME       who asks, where that needs a login (QUIPU_USER)\n"
                "  --password-file FILE  has his password in its first line (QUIPU_PASSWORD_FILE)\n"
                "  --tls             ask over TLS; the node's certificate must be good for its name (QUIPU_TLS=1)\n"
                "  --tls-ca FILE     believe these authorities and not the system's (QUIPU_TLS_CA)\n"
                "  --tls-cert FILE, --tls-key FILE  show this certificate (QUIPU_TLS_CERT, QUIPU_TLS_KEY)\n"
                "  --db N            the database, 0 to 15 (default: 0)\n"
                "  --hash NAME       get, incr, set, del and list work on the fields of this hash\n"
                "  --json            answers for programs\n"
                "  --                what follows is no option\n"
                "  -h, --help        this text\n"
                "  -V, --version     the version\n");
}

static void help_all(struct output *out)
{
    buffer_text(&out->text, "usage: quipu VERB [ARGUMENT...] [OPTION...]\n\n"
                            "  quipu serve              run a node on localhost:8000\n"
                            "  quipu incr hits 5        count\n"
                            "  quipu get hits           look\n\nverbs:\n");
    for (size_t i = 0; i < VERBS_COUNT; i++) {
        char usage[64];
        snprintf(usage, sizeof usage, "%s %s", verbs[i].name, verbs[i].arguments);
        buffer_printf(&out->text, "  %-20s %s\n", usage, verbs[i].help);
    }
    buffer_text(&out->text, "\noptions:\n");
    help_options(out);
    buffer_text(&out->text, "\nexit status: 0, 1 (failed), 2 (usage)\n");
}

static void help_one(struct output *out, const struct verb *verb)
{
    buffer_printf(&out->text, "usage: quipu %s%s%s\n\n%s\n", verb->name, verb->arguments[0] ? " " : "", verb->arguments,
                  verb->help);
    if (verb->run == verb_serve) {
        buffer_text(&out->text, "\nsettings, each with its environment variable; a flag beats it, the last of equal "
                                "flags holds:\n");
        settings_help(&out->text);
    } else {
        buffer_text(&out->text, "\noptions:\n");
        if (verb->run == verb_bench) buffer_text(&out->text, BENCH_OPTIONS);
        if (verb->run == verb_status || verb->run == verb_verify || verb->run == verb_join)
            buffer_text(&out->text,
                        "  --check           exit status 1 on any warning, such as a node that is not reached\n");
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
    output_complain(out, "%s; usage: quipu %s%s%s", few ? "a word is missing" : "too many words", verb->name,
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
        output_complain(out, "a verb is missing; see quipu --help");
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
    if (o->words_count < verb->words_min) return complain_words(out, verb, true);
    if (o->words_count > verb->words_max) return complain_words(out, verb, false);
    const bool has_node = verb->run != verb_serve && verb->run != verb_restore && verb->run != verb_check;
    const bool asks = has_node && verb->run != verb_help && verb->run != verb_hash_password;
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
