/* SPDX-License-Identifier: Apache-2.0 */
/* dispatch: runs the subcommand that the command line names. */
#ifndef QUIPU_CLI_DISPATCH_H
#define QUIPU_CLI_DISPATCH_H

#include "cli/options.h"
#include "cli/output.h"

/* The whole program; returns its exit status. */
int dispatch_command_line(int argc, char **argv);

/* The client subcommands. Each gets as many words as its row of the table allows and returns an exit status. */
int subcommand_get(const struct options *o, struct output *out);
int subcommand_incr(const struct options *o, struct output *out);
int subcommand_set(const struct options *o, struct output *out);
int subcommand_del(const struct options *o, struct output *out);
int subcommand_record(const struct options *o, struct output *out);
int subcommand_usage(const struct options *o, struct output *out);
int subcommand_budget(const struct options *o, struct output *out);
int subcommand_ledger(const struct options *o, struct output *out);
int subcommand_drain(const struct options *o, struct output *out);
int subcommand_explain(const struct options *o, struct output *out);
int subcommand_list(const struct options *o, struct output *out);
int subcommand_watch(const struct options *o, struct output *out);
int subcommand_peers(const struct options *o, struct output *out);
int subcommand_join(const struct options *o, struct output *out);
int subcommand_forget(const struct options *o, struct output *out);
int subcommand_accept_usage(const struct options *o, struct output *out);
int subcommand_leave(const struct options *o, struct output *out);
int subcommand_status(const struct options *o, struct output *out);
int subcommand_create_token(const struct options *o, struct output *out);
int subcommand_hash_password(const struct options *o, struct output *out);
int subcommand_bench(const struct options *o, struct output *out);
int subcommand_top(const struct options *o, struct output *out);
int subcommand_import(const struct options *o, struct output *out);
int subcommand_export(const struct options *o, struct output *out);
int subcommand_verify(const struct options *o, struct output *out);
int subcommand_backup(const struct options *o, struct output *out);
int subcommand_restore(const struct options *o, struct output *out);
int subcommand_check(const struct options *o, struct output *out);

/* Whether the action of `quipu ledger` reads only the database. */
bool subcommand_ledger_is_offline(const struct options *o);

#endif
