/* SPDX-License-Identifier: Apache-2.0 */
/* options: parses the command line of the client subcommands by option_table.h. Common options may appear at any
 * position, and a subcommand's own options anywhere after it.
 *
 * getopt_long would not do: it takes the operand -5 for an option, and it accepts abbreviations, which every new option
 * could make ambiguous. */
#ifndef QUIPU_CLI_OPTIONS_H
#define QUIPU_CLI_OPTIONS_H

#include "base/err.h"
#include "cli/client.h"
#include "cli/option_table.h"
#include "command/data_type.h"
#include "os/endpoint.h"

#include <stdbool.h>

#define OPTIONS_ERROR_BYTES 512
#define OPTION_REPEATS_MAX 16
#define TOP_SORTS "requests, rejections or change"

/* As given on the command line. A string that was not given is NULL. */
struct option_flags {
    const char *node, *port, *config, *user, *password_file, *token_file, *tls_ca, *tls_cert,
        *tls_key; /* connection.h */
    const char *db, *types;
    /* record, usage, import and export */
    const char *at, *file, *zone, *date_order, *decimal, *amount, *source, *format, *encoding, *skip, *timeout;
    const char *from, *to, *month, *last, *by, *request_id, *round, *match, *source_password_file, *source_tls_ca;
    const char *saved_data; /* export --from */
    const char *tag_budgets, *resume;
    bool merge, allow_overlap;
    const char *name, *amount_column, *time_column, *id_column;
    bool dry_run, growing, replace, complete, partial, set, single_shard;
    /* budget */
    const char *cap, *consistency, *start, *max_holds, *as_of, *below, *expires_at, *revoke_id;
    bool restart, update, force;
    const char *limits[OPTION_REPEATS_MAX + 1], *meters[OPTION_REPEATS_MAX + 1];
    /* ledger */
    const char *when_full, *max_age;
    bool discard, follow, take_over, reopen;
    /* forget */
    bool override_vote;
    /* bench */
    const char *connections, *pipeline, *counters, *seconds;
    bool keep;
};

struct options {
    const char *subcommand; /* NULL: none */
    bool help, version, json;
    bool check;   /* status, verify and join: a warning is a failure */
    bool replace; /* create-token */
    struct option_flags flags;
    struct endpoint node; /* from here to tls_files: set by connection_resolve */
    const char *nodes;    /* the list that `node` is chosen from: see nodes.h */
    uint32_t nodes_count;
    bool retries_nodes;               /* the subcommand chooses among them itself, and waits if none responds */
    uint16_t port;                    /* for hosts in the list that have none */
    const char *token_file;           /* or NULL */
    const char *user, *password_file; /* NULL: no login */
    bool tls;                         /* whether to connect with TLS */
    struct tls_files tls_files;       /* valid if tls is set */
    struct caller caller;             /* built from the above by login.h */
    struct shard_set *shards;         /* of the cluster; unknown until ask_shards */
    const struct remote_shard *shard; /* the one that `nodes` lists, after shard_select; otherwise NULL */
    uint32_t db;                      /* --db */
    bool has_db;                      /* whether --db or a URL in --node names one */
    const char *hash;                 /* --hash: names are fields of this hash; or NULL */
    const char *id;                   /* --id: the idempotency key of incr; or NULL */
    const char *ttl;                  /* --ttl of incr and set; or NULL */
    const char *match;                /* --match, except of import and export; or NULL */
    data_types types;                 /* --types; 0: not given */
    const char *sort;                 /* --sort of top; or NULL */
    int words_count;                  /* words after the subcommand, without options (serve gets all) */
    int literal_count;                /* how many of the words follow "--" */
    char **words;                     /* words[words_count] is NULL */
};

/* Takes the common options, and compacts argv in place. ERR_INVALID with one line in ret_error: exit status 2. */
MUST_USE enum err options_parse(int argc, char **argv, struct options *ret_options,
                                char ret_error[OPTIONS_ERROR_BYTES]);
/* Then takes the subcommand's own options from o->words, which leaves the operands. Fails as above. */
MUST_USE enum err options_parse_own(struct options *o, char ret_error[OPTIONS_ERROR_BYTES]);
bool options_is_given(const struct options *o, const struct option_row *row);
/* The name of an option that was given and has one of these traits (subcommand.h), or NULL. */
const char *options_find_given(const struct options *o, unsigned traits);

#endif
