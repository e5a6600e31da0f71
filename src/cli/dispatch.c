/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/dispatch.h"

#include "cli/connection.h"
#include "cli/help.h"
#include "cli/kubernetes.h"
#include "cli/login.h"
#include "cli/process_list.h"
#include "cli/shard_set.h"
#include "config/settings.h"
#include "config/shards_file.h"
#include "config/users_file.h"
#include "net/tls_context.h"
#include "os/text.h"
#include "server/serve.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

#ifndef QUIPU_VERSION
#error "the build must define QUIPU_VERSION"
#endif

static int subcommand_serve(const struct options *o, struct output *out);
static int subcommand_help(const struct options *o, struct output *out);

#define ON_NODE (CONNECTS | TAKES_JSON)
#define ON_KEYS (ON_NODE | TAKES_DB)
#define PATTERN_DETAILS                                                                                                \
    "An argument with a * before other characters is a glob pattern; for any other pattern, use --match."
#define LIST_DETAILS "PREFIX may end with *. " PATTERN_DETAILS
#define WATCH_DETAILS "NAME* selects a prefix. " PATTERN_DETAILS

static const struct subcommand subcommands[] = {
    { "serve", "[SETTING...]", subcommand_serve, 0, INT_MAX, TAKES_SETTINGS, "run a node",
      "A flag overrides its environment variable, which overrides the config file. If a flag is repeated, the last "
      "is used. BYTES and MS accept units, as in 2gb, 512MiB, 30s and 7d. A switch accepts true and false.",
      "  quipu serve --port 8001 --max-memory 2gb\n"
      "  NODE_ID=localhost:8002 PEERS=localhost:8001 quipu serve\n"
      "  quipu serve --config /etc/quipu/quipu.conf\n" },
    { "get", "NAME...", subcommand_get, 1, INT_MAX, ON_KEYS | TAKES_HASH | TAKES_TYPES, "print the values of counters",
      "With --types, a single hash, sorted set or set is printed with its members.",
      "  quipu get hits\n"
      "  quipu get --hash views home about\n"
      "  quipu get --types all ranking\n" },
    { "incr", "NAME [N]", subcommand_incr, 1, 2, ON_KEYS | TAKES_HASH | TAKES_ID | TAKES_TTL | TAKES_TYPES,
      "add N (default: 1) to a counter and print the new value",
      "N may have a fraction. With --types zset, --hash names a sorted set.",
      "  quipu incr hits\n"
      "  quipu incr spent:acme 0.25\n"
      "  quipu incr logins:ann 1 --ttl 60s\n"
      "  quipu incr usage:acme 250 --id order-17\n" },
    { "set", "NAME N [TTL]", subcommand_set, 2, 3, ON_KEYS | TAKES_HASH | TAKES_TTL | TAKES_TYPES,
      "set a counter, optionally with a TTL",
      "N may have a fraction; with --types string, it is any text. TTL is a duration such as 60s or 7d, or a number of "
      "milliseconds.",
      "  quipu set stock 100\n"
      "  quipu set plan:ann premium --types string\n"
      "  quipu set quota:ann 5 60s\n" },
    { "del", "NAME...", subcommand_del, 1, INT_MAX, ON_KEYS | TAKES_HASH | TAKES_TYPES, "delete counters",
      "With --types all, a key may have any type, such as a meter or a rate limit. Several keys are checked first, and "
      "none is deleted if one is refused.",
      "  quipu del hits stock\n" },
    { "record", "NAME [AMOUNT]", subcommand_record, 0, 2, ON_KEYS | TAKES_ID,
      "add AMOUNT (default: 1) to a meter, or load a file of events",
      "AMOUNT is an integer or a decimal. TIME is in RFC 3339 or Unix milliseconds; without an offset, it is "
      "in UTC. An event with an id and a time counts once for 35 days (--meter-id-retention), by its meter, id and UTC "
      "minute. An id without a time lasts a day. After ten minutes, a replay's amount is "
      "not compared. A file has the columns name, amount, time and optionally id, unless options name others, and "
      "needs --tz for times without an offset. Loading it again with the same options records nothing twice. The exit "
      "status is 1 if any row was refused. Load a corrected file with --replace, and --month or --from.",
      "  quipu record usage:acme 250 --id order-17\n"
      "  quipu record storage:acme 0.25 --at 2026-12-01T09:30:00Z\n"
      "  quipu record --file events.csv --tz Europe/Berlin --dry-run\n"
      "  quipu record --file corrected.csv --replace --month 2026-11\n"
      "  quipu record --file a.jsonl.gz --name 'ai:{subject}' --amount-column data.n\n" },
    { "usage", "[GLOB]", subcommand_usage, 0, INT_MAX, ON_KEYS, "print the sums of meters over a range of time",
      "TIME is a date, RFC 3339 or Unix milliseconds, and a whole minute unless --round is given. For a range that has "
      "ended, the command waits until the sums are final. With --complete, --last ends with the last whole hour, or "
      "day under --by day.",
      "  quipu usage usage:acme --last 24h --by hour\n"
      "  quipu usage 'usage:*' --month 2026-12 --format csv\n" },
    { "accept-usage", "", subcommand_accept_usage, 0, 0, ON_NODE, "accept sums that may lack or repeat events",
      "A member that is lost while it is cut off may take events with it. After a long partition, a resent step or "
      "event may have counted on both sides. Status then shows the range of time, and usage is not complete. Resend "
      "the events or check the sums first: this command only declares them final, in every shard. It needs the admin "
      "role.",
      "  quipu accept-usage\n" },
    { "budget", "get NAME | STEP NAME... [AMOUNT]", subcommand_budget, 1, INT_MAX, ON_KEYS | TAKES_ID | TAKES_TTL,
      "list, set, import, move or delete budgets; top up and spend",
      "Get prints the amounts that are spent, held and available, and the cap, then any allowance and expiring credit. "
      "A terminal and --json name them, and add any scheduled plan, purchased credit and carried credit. STEP is "
      "topup, revoke, reserve, renew, release, settle, charge or refund. Each step needs --id, and applies to all the "
      "named budgets, limits and meters or to none. Reserve and renew need --ttl, and exit with 1 unless the amount is "
      "held; so does charge unless it is spent. A top-up with --ttl expires, and revoke takes back what is left of the "
      "top-up with that id. Set gives a budget an allowance per hour, day, week, month, quarter or year; the current "
      "plan runs until a future --start. List takes a prefix or pattern. Import creates budgets from a CSV, TSV or "
      "JSON Lines file, or - for standard input, with the columns name, allowance, period, tz, start, period_start, "
      "period_end, period_spent, balance and expires_at. It writes nothing if a row is invalid, and is safe to repeat. "
      "Take-over makes the region of --node the "
      "home of the budgets of another region, and needs the admin role.",
      "  quipu budget topup acme 100 --id payment-1\n"
      "  quipu budget reserve acme acme:2026-12 3.50 --cap 0,50 --id job-1 --ttl 60s\n"
      "  quipu budget settle acme 2.75 --id job-1\n"
      "  quipu budget charge acme 0.25 --id job-2 --limit rps:acme=10/1s\n"
      "  quipu budget refund acme 2.75 --id ticket-1 --meter cost:acme=2.75\n"
      "  quipu budget get acme\n"
      "  quipu budget set acme 1000 month --tz Europe/Berlin --start 2027-01-15\n"
      "  quipu budget set acme 2000 month --start renewal\n"
      "  quipu budget set acme 500 month --restart --start 2027-01-15T09:00:05Z\n"
      "  quipu budget list 'team:*' --format csv\n"
      "  quipu budget list --below 10\n"
      "  quipu budget import customers.csv --dry-run\n"
      "  quipu budget history acme\n"
      "  quipu budget take-over --from east --node west-1\n"
      "  quipu budget delete acme\n"
      "  quipu budget delete --match 'acme:*' --dry-run\n" },
    { "ledger", "ACTION [DATABASE] [BUDGET]", subcommand_ledger, 1, INT_MAX, ON_KEYS | TAKES_CHECK,
      "record each change of a budget in SQLite or PostgreSQL",
      "ACTION is enable, disable, status, export, statement, balances, copy or erase. Once the ledger is enabled, each "
      "change of "
      "a budget's credit or plan writes a row, which waits in the cluster until export has stored it in DATABASE. That "
      "is the path of a SQLite file, or a postgresql:// URL. To keep a password out of the command line, set "
      "QUIPU_LEDGER_DATABASE and omit DATABASE. Statement and balances read only the database, and their answers for a "
      "final period never change. A statement with a break in its chain has exit status 3, as has balances with "
      "--check. With --check, a period that is not final has 4. Copy moves all rows and the state to an empty "
      "database. Erase replaces the names and ids of a deleted BUDGET and of its sub-budgets BUDGET:*, and keeps the "
      "amounts. It cannot be undone, and without --db it covers all Redis databases.",
      "  quipu ledger enable\n"
      "  quipu ledger export ledger.db\n"
      "  quipu ledger export postgresql://quipu@db.internal/billing --follow\n"
      "  quipu ledger status --check\n"
      "  quipu ledger statement ledger.db acme --month 2027-01\n"
      "  quipu ledger statement ledger.db acme --month 2027-01 --by meter\n"
      "  quipu ledger balances ledger.db --at 2027-02-01 --format csv\n"
      "  quipu ledger copy ledger.db postgresql://quipu@db.internal/billing\n"
      "  quipu ledger erase ledger.db former-customer\n" },
    { "drain", "NAME", subcommand_drain, 1, 1, ON_KEYS | NEEDS_ONE_NODE,
      "print and reset the amount that was counted on this node", NULL, "  quipu drain usage:acme --node 10.0.0.1\n" },
    { "explain", "KEY", subcommand_explain, 1, 1, ON_KEYS, "print a key's value, TTL and each node's contribution",
      "The remainder is the part that no member can drain. For a rate limit, it prints what is in use, and for a "
      "budget its balance.",
      "  quipu explain limit:ann\n" },
    { "list", "[PREFIX|PATTERN]", subcommand_list, 0, 1, ON_KEYS | TAKES_HASH | TAKES_MATCH | TAKES_TYPES,
      "list all counters, or those with a prefix or pattern", LIST_DETAILS,
      "  quipu list usage:\n"
      "  quipu list '*:acme' --types all\n"
      "  quipu list --match 'user:[0-9]'\n" },
    { "hashes", "[PREFIX|PATTERN]", subcommand_list, 0, 1, ON_KEYS | TAKES_MATCH,
      "list hashes with their number of fields", LIST_DETAILS, "  quipu hashes 'views:*:2026'\n" },
    { "del-hash", "NAME...", subcommand_del, 1, INT_MAX, ON_KEYS, "delete hashes with all their fields", NULL,
      "  quipu del-hash views\n" },
    { "watch", "[NAME|PATTERN...]", subcommand_watch, 0, INT_MAX, ON_KEYS | TAKES_MATCH | TAKES_TYPES,
      "print counters as they change", WATCH_DETAILS, "  quipu watch hits 'user:*' '*:acme'\n" },
    { "top", "[NAME|PATTERN...]", subcommand_top, 0, INT_MAX, ON_KEYS | TAKES_MATCH | TAKES_SORT,
      "show the busiest or the most limited keys of the cluster",
      "Requests, and rejections by a rate limit, budget or bound, cover the last minute on all nodes. Under heavy "
      "traffic they are estimates. " WATCH_DETAILS,
      "  quipu top\n"
      "  quipu top 'limit:*' --sort rejections\n" },
    { "import", "[FILE|URL]", subcommand_import, 0, 1, ON_KEYS | TAKES_TYPES,
      "load a CSV, TSV or JSON Lines file, or copy from Redis",
      "The numbers in a file, or in standard input, are added to the counters. Budgets, meters and other types need "
      "--set if their key exists. A URL has the form redis://HOST:PORT/DB, or rediss:// for TLS. All types are "
      "imported, unless --types selects some. The exit status is 1 if anything that is selected is left out.",
      "  quipu import counters.csv\n"
      "  quipu import --merge lost.jsonl\n"
      "  quipu import redis://10.0.0.9:6379 --match 'usage:*' --dry-run\n" },
    { "export", "", subcommand_export, 0, 0, CONNECTS | TAKES_DB | TAKES_TYPES,
      "write all keys and budgets to standard output",
      "Without --db and --types, all databases and types are exported. With --from, no node is contacted and nothing "
      "is changed. Keys keep "
      "their expiry times, so those that have expired since the backup are omitted.",
      "  quipu export --from counters.tar --match 'usage:*' > lost.jsonl\n"
      "  quipu export > keys.jsonl\n"
      "  quipu export --format csv --match '*:acme'\n" },
    { "peers", "", subcommand_peers, 0, 0, ON_NODE, "list the node's connected peers",
      "In a sharded cluster, these are the other nodes of its shard.", "  quipu peers --node 10.0.0.1\n" },
    { "join", "HOST:PORT", subcommand_join, 1, 1, ON_NODE | NEEDS_ONE_NODE | TAKES_CHECK,
      "connect the node to another, and merge their clusters", NULL, "  quipu join 10.0.0.1:8000 --node 10.0.0.4\n" },
    { "leave", "", subcommand_leave, 0, 0, ON_NODE | NEEDS_ONE_NODE,
      "hand over the node's data, leave the cluster and stop",
      "A node that is started again rejoins. If a supervisor would restart it, as in a container, stop it there and"
      " use forget instead. In a region that has used strict, the node refuses to leave if the remaining voters would"
      " have no majority.",
      "  quipu leave --node 10.0.0.3\n" },
    { "forget", "NODE", subcommand_forget, 1, 1, ON_NODE,
      "remove a member that is permanently down; its counts are kept",
      "The node refuses if that would let a minority vote on strict commands and budgets. With --override-vote, "
      "acknowledged strict writes that only the forgotten nodes hold are lost. Keep those nodes stopped, or they can "
      "grant the same credit again. Strict resumes once every member of the region that is down is forgotten.",
      "  quipu forget 10.0.0.3:8000 --node 10.0.0.1\n" },
    { "status", "", subcommand_status, 0, 0, ON_NODE | TAKES_CHECK,
      "show the members of the cluster as the node sees them",
      "It warns of wrong clocks, long waits and refused strict commands on any member. VOTER marks the members that "
      "vote on strict commands. KEYS is the number of keys. Piped output has no headings or voters, and shows the "
      "number of stored values instead of keys: each field, set member and meter bucket counts.",
      "  quipu status --node 10.0.0.1,10.0.0.2 --token-file root.token\n"
      "  quipu status --config /etc/quipu/quipu.conf --check\n" },
    { "verify", "", subcommand_verify, 0, 0, ON_NODE | TAKES_CHECK, "compare the counters of all members",
      "The exit status is 1 if they differ.", "  quipu verify --check\n" },
    { "bench", "[http|resp]", subcommand_bench, 0, INT_MAX, ON_NODE,
      "measure increment throughput, latency and replication lag",
      "In a sharded cluster, it measures the node's shard.", "  quipu bench resp --pipeline 16 --seconds 10\n" },
    { "backup", "[FILE]", subcommand_backup, 0, 1, ON_NODE, "write a backup of the node's data",
      "Without FILE, or with -, the backup goes to standard output. Of a sharded cluster, it holds one node of each "
      "shard.",
      "  quipu backup counters.tar\n" },
    { "restore", "FILE DIR [SHARD]", subcommand_restore, 2, 3, TAKES_JSON, "create a data directory from a backup",
      "A node that starts on DIR is a new cluster, and shows the original members as down. Its budgets wait until you "
      "replace or forget them. If FILE is -, the backup is read from standard input. For a sharded cluster, SHARD is "
      "the node's range of slots. If root runs it, the files get the owner of DIR.",
      "  quipu restore counters.tar /var/lib/quipu\n"
      "  quipu restore counters.tar /var/lib/quipu 0-8191\n" },
    { "check", "PATH", subcommand_check, 1, 1, TAKES_JSON, "validate a backup or a stopped node's directory",
      "The exit status is 1 if it is corrupt.", "  quipu check /var/lib/quipu\n  quipu check counters.tar\n" },
    { "hash-password", "", subcommand_hash_password, 0, 0, 0, "hash a password from standard input for the users file",
      NULL, "  quipu hash-password < password.txt\n" },
    { "create-token", "USERS_FILE NAME ROLE [PREFIXES]", subcommand_create_token, 2, 4, TAKES_JSON | TAKES_REPLACE,
      "add a user to the users file and print its token",
      "ROLE is reader, spender, writer or admin. A spender may spend from budgets and use limits and meters, but "
      "cannot add credit or erase usage. PREFIXES is a comma-separated list; the default is all keys. Copy the file "
      "to every node and reload it.",
      "  quipu create-token users web writer page:,user: > web.token\n"
      "  quipu create-token --replace users web > new.token\n" },
    { "help", "[SUBCOMMAND]", subcommand_help, 0, 1, 0, "show help for a subcommand", NULL, "  quipu help serve\n" },
};
#define SUBCOMMANDS_COUNT (sizeof subcommands / sizeof *subcommands)

static const struct subcommand *subcommand_find(const char *name)
{
    for (size_t i = 0; i < SUBCOMMANDS_COUNT; i++) {
        if (strcmp(name, subcommands[i].name) == 0) return &subcommands[i];
    }
    return NULL;
}

/* Reports an unknown subcommand and returns the exit status. */
static int report_unknown(const struct output *out, const char *name)
{
    const char *names[SUBCOMMANDS_COUNT];
    for (size_t i = 0; i < SUBCOMMANDS_COUNT; i++) names[i] = subcommands[i].name;
    const char *nearest = text_nearest(name, names, SUBCOMMANDS_COUNT);
    return output_usage_error(out, "unknown subcommand \"%s\"; %s %s", text_brief(name).text,
                              nearest ? "did you mean" : "see", nearest ? nearest : "quipu --help");
}

/* An option that was given although the subcommand would ignore it, or NULL. */
static const char *misplaced_option(const struct subcommand *subcommand, const struct options *o)
{
    const unsigned lacks = ~subcommand->traits;
    if (o->db > 0 && lacks & TAKES_DB) return "--db";
    return options_find_given(o, lacks & (TAKES_ID | TAKES_TTL | TAKES_MATCH | TAKES_SORT | TAKES_CHECK |
                                          TAKES_REPLACE | TAKES_TYPES | TAKES_HASH));
}

/* Help */

static int subcommand_help(const struct options *o, struct output *out)
{
    if (o->words_count == 0) {
        help_overview(&out->text, subcommands, SUBCOMMANDS_COUNT);
        return EXIT_OK;
    }
    const struct subcommand *subcommand = subcommand_find(o->words[0]);
    if (!subcommand) return report_unknown(out, o->words[0]);
    help_subcommand(&out->text, subcommand);
    return EXIT_OK;
}

static void show_version(struct output *out)
{
    buffer_text(&out->text, "quipu " QUIPU_VERSION "\n");
}

/* Running a subcommand */

static int serve(struct settings *settings, const struct output *out)
{
    struct users *users = NULL;
    struct secrets *secrets = NULL;
    struct tls_context *tls = NULL;
    char file_error[USERS_FILE_ERROR_BYTES], tls_error[TLS_KEYS_ERROR_BYTES], pod_error[SCALING_ERROR_BYTES];
    struct kubernetes kubernetes;
    const bool is_pod = settings->kubernetes_account[0] != '\0';
    int status = EXIT_USAGE;
    log_setup(settings->log_format, settings->log_level);
    if (shards_file_read(settings, file_error) != ERR_OK || users_file_read(settings, &users, file_error) != ERR_OK ||
        secrets_file_read(settings, &secrets, file_error) != ERR_OK)
        output_error(out, "%s", file_error);
    else if (tls_context_open(settings, &tls, tls_error) != ERR_OK)
        output_error(out, "%s", tls_error);
    else if (is_pod && kubernetes_init(&kubernetes, settings, pod_error) != ERR_OK)
        output_error(out, "%s", pod_error);
    else
        status = serve_run(settings, &(struct guards){ users, tls, secrets }, is_pod ? &kubernetes.source : NULL);
    tls_context_close(tls);
    secrets_free(secrets);
    users_free(users);
    return status;
}

static int subcommand_serve(const struct options *o, struct output *out)
{
    struct settings settings;
    char error[SETTINGS_ERROR_BYTES];
    enum err err = settings_parse(o->words_count, o->words, environ, &settings, error);
    if (err != ERR_OK) {
        output_error(out, "%s", error);
        return err == ERR_INVALID ? EXIT_USAGE : EXIT_FAILED;
    }
    int status = EXIT_OK;
    if (settings.action == SETTINGS_HELP)
        help_subcommand(&out->text, subcommand_find("serve"));
    else if (settings.action == SETTINGS_VERSION)
        show_version(out);
    else
        status = serve(&settings, out);
    settings_release(&settings);
    return status;
}

/* False after a message. */
static bool check_usage(const struct subcommand *subcommand, const struct options *o, const struct output *out)
{
    const char *misplaced = misplaced_option(subcommand, o);
    const bool has_few = o->words_count < subcommand->words_min;
    if (misplaced) return output_error(out, "%s does not apply to %s", misplaced, subcommand->name);
    if (o->nodes_count > 1 && subcommand->traits & NEEDS_ONE_NODE)
        return output_error(out, "%s acts on one particular node; give --node a single address", subcommand->name);
    if (o->match && o->words_count > 0) return output_error(out, "give either --match or arguments, not both");
    if (has_few || o->words_count > subcommand->words_max)
        return output_error(out, "%s; usage: quipu %s%s%s", has_few ? "missing argument" : "too many arguments",
                            subcommand->name, subcommand->arguments[0] ? " " : "", subcommand->arguments);
    return true;
}

/* For export --from, and the ledger's reports. They must not probe for a node, or ask for a password. */
static int run_offline(const struct subcommand *subcommand, const struct options *o, struct output *out,
                       const char *cause)
{
    const char *misplaced = options_find_given(o, CONNECTS);
    if (misplaced) output_error(out, "%s does not apply with %s, which contacts no node", misplaced, cause);
    return !misplaced && check_usage(subcommand, o, out) ? subcommand->run(o, out) : EXIT_USAGE;
}

static int run_connected(const struct subcommand *subcommand, const struct options *o, struct output *out)
{
    struct options resolved = *o;
    struct client_settings config;
    struct buffer secret = { 0 };
    struct shard_set shards = { 0 };
    char error[OPTIONS_ERROR_BYTES];
    resolved.shards = &shards;
    enum err err = options_parse_own(&resolved, error);
    if (err == ERR_OK && resolved.flags.saved_data) return run_offline(subcommand, &resolved, out, "--from");
    if (err == ERR_OK && subcommand->run == subcommand_ledger && subcommand_ledger_is_offline(&resolved))
        return run_offline(subcommand, &resolved, out, resolved.words[0]);
    if (err == ERR_OK) err = connection_resolve(&resolved, &config, error);
    if (err != ERR_OK) {
        output_error(out, "%s", error);
        return err == ERR_INVALID ? EXIT_USAGE : EXIT_FAILED;
    }
    if (!check_usage(subcommand, &resolved, out)) return EXIT_USAGE;
    resolved.retries_nodes = subcommand->run == subcommand_ledger && strcmp(resolved.words[0], "export") == 0;
    const int status = login_read(out, &resolved, &secret) ? subcommand->run(&resolved, out) : EXIT_FAILED;
    login_release(&resolved, &secret);
    shard_set_release(&shards);
    return status;
}

static int run(const struct options *o, struct output *out)
{
    const struct subcommand *subcommand = o->subcommand ? subcommand_find(o->subcommand) : NULL;
    if (o->version) {
        show_version(out);
        return EXIT_OK;
    }
    if (!o->subcommand && !o->help) return output_usage_error(out, "missing subcommand; see quipu --help");
    if (!o->subcommand) return subcommand_help(o, out);
    if (!subcommand) {
        out->subcommand = NULL;
        return report_unknown(out, o->subcommand);
    }
    if (o->help && subcommand->run != subcommand_help) {
        help_subcommand(&out->text, subcommand);
        return EXIT_OK;
    }
    if (subcommand->traits & CONNECTS) return run_connected(subcommand, o, out);
    return check_usage(subcommand, o, out) ? subcommand->run(o, out) : EXIT_USAGE;
}

int dispatch_command_line(int argc, char **argv)
{
    struct options options;
    struct output out;
    char error[OPTIONS_ERROR_BYTES];
    if (process_list_hide_passwords(argc, argv) != ERR_OK) {
        output_init(&out, NULL, false);
        output_error(&out, "%s", err_text(ERR_NOMEM));
        return EXIT_FAILED;
    }
    if (options_parse(argc, argv, &options, error) != ERR_OK) {
        output_init(&out, NULL, false);
        return output_usage_error(&out, "%s", error);
    }
    output_init(&out, options.subcommand, options.json);
    int status = run(&options, &out);
    bool written = output_end(&out);
    return written || status != EXIT_OK ? status : EXIT_FAILED;
}
