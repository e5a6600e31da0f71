/* SPDX-License-Identifier: Apache-2.0 */
/* Lookup folds the case of a name eight bytes at a time, hashes it to a slot and compares two words. The slots are
 * filled once, before main, and never change. */
#include "resp/table.h"

#include "resp/commands/algebra.h"
#include "resp/commands/budget_dumps.h"
#include "resp/commands/budgets.h"
#include "resp/commands/hyperloglog.h"
#include "resp/commands/limit.h"
#include "resp/commands/members.h"
#include "resp/commands/meters.h"
#include "resp/commands/sets.h"
#include "resp/commands/sorted_sets.h"
#include "resp/consistency.h"
#include "resp/handler.h"
#include "resp/script/commands.h"
#include "resp/topology/commands.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define FOLDED_BYTES_MAX 16u /* the few longer names are found by linear search */

#define CONNECTION (COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST)
#define PRE_AUTH (CONNECTION | COMMAND_NOSCRIPT | COMMAND_NO_AUTH | COMMAND_ALLOW_BUSY)
#define ANYTIME (COMMAND_LOADING | COMMAND_STALE)
#define ADMINISTRATIVE (ANYTIME | COMMAND_NOSCRIPT | COMMAND_ADMIN)
#define PUBSUB_FLAGS (COMMAND_PUBSUB | COMMAND_LOADING | COMMAND_STALE)
#define TRANSACTION (COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST | COMMAND_ALLOW_BUSY)
#define FAST_WRITE (COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST)
#define EVALUATES                                                                                                      \
    (COMMAND_NOSCRIPT | COMMAND_STALE | COMMAND_SKIP_MONITOR | COMMAND_NO_MANDATORY_KEYS | COMMAND_MOVABLEKEYS)
#define READS_COUNTED (COMMAND_READONLY | COMMAND_MOVABLEKEYS)
#define FAST_READ (COMMAND_READONLY | COMMAND_FAST)

#define NAME(text) .name = (text), .name_len = sizeof(text) - 1
#define NEEDS(name) .right = RIGHT_##name
#define ABOUT(since_text, group_text, summary_text)                                                                    \
    .since = (since_text), .group = (group_text), .summary = (summary_text)
#define ONE_KEY .key_first = 1, .key_last = 1, .key_step = 1
#define TWO_KEYS .key_first = 1, .key_last = 2, .key_step = 1
#define ALL_KEYS .key_first = 1, .key_last = -1, .key_step = 1
#define PAIRS .key_first = 1, .key_last = -1, .key_step = 2
#define STORES(more) .flags = COMMAND_WRITE | COMMAND_DENYOOM | (more), .traits = TRAIT_STORES_RESULT
#define CHILDREN(list) .children = (list), .children_count = sizeof(list) / sizeof(list)[0]

/* A step has its own consistency level, so it cannot be part of a script or a transaction. */
#define BUDGET_STEP(access) BUDGET_CALL(access, quipu_budget)
#define BUDGET_CALL(access, run)                                                                                       \
    .flags = (access) | COMMAND_NOSCRIPT | COMMAND_NO_MULTI, .key_first = 2, .key_last = 2, .key_step = 1,             \
    .traits = TRAIT_NAMES_BUDGET, .handler = (run)

static const struct command budget_children[] = {
    { NAME("charge"), NEEDS(SPEND), .arity = -5, BUDGET_STEP(COMMAND_WRITE | COMMAND_DENYOOM),
      ABOUT("0.7.0", "budget", "Spends an amount if it is available.") },
    { NAME("delete"), NEEDS(WRITE), .arity = -3, BUDGET_STEP(COMMAND_WRITE),
      ABOUT("0.7.0", "budget", "Deletes a budget with its history and its requests.") },
    { NAME("dump"), NEEDS(READ), .arity = -3, BUDGET_CALL(COMMAND_READONLY, quipu_budget_dump),
      ABOUT("1.0.0", "budget", "Returns a page of a budget's stored rows, for quipu export.") },
    { NAME("get"), NEEDS(READ), .arity = -3, BUDGET_STEP(COMMAND_READONLY),
      ABOUT("0.6.0", "budget", "Returns what is spent, held and available, and the cap.") },
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .handler = command_help,
      ABOUT("0.6.0", "budget", "Lists the subcommands.") },
    { NAME("history"), NEEDS(READ), .arity = -3, BUDGET_STEP(COMMAND_READONLY),
      ABOUT("0.7.0", "budget", "Returns a page of holds, top-ups, refunds and past periods.") },
    { NAME("import"), NEEDS(WRITE), .arity = -3, BUDGET_STEP(COMMAND_WRITE | COMMAND_DENYOOM),
      ABOUT("0.9.0", "budget", "Creates a budget with its plan and balance, or updates its plan.") },
    { NAME("info"), NEEDS(READ), .arity = -3, BUDGET_STEP(COMMAND_READONLY),
      ABOUT("0.7.0", "budget", "Returns the balance and the allowance as a map.") },
    { NAME("list"), NEEDS(READ), .arity = -2, .flags = COMMAND_READONLY | COMMAND_NOSCRIPT | COMMAND_NO_MULTI,
      .handler = quipu_budget, ABOUT("0.7.0", "budget", "Returns a page of budgets, ordered by name.") },
    { NAME("refund"), NEEDS(WRITE), .arity = -5, BUDGET_STEP(COMMAND_WRITE | COMMAND_DENYOOM),
      ABOUT("0.6.0", "budget", "Takes back a cost.") },
    { NAME("release"), NEEDS(SPEND), .arity = -4, BUDGET_STEP(COMMAND_WRITE),
      ABOUT("0.6.0", "budget", "Ends a hold without a cost.") },
    { NAME("renew"), NEEDS(SPEND), .arity = -5, BUDGET_STEP(COMMAND_WRITE),
      ABOUT("0.6.0", "budget", "Extends a hold.") },
    { NAME("reserve"), NEEDS(SPEND), .arity = -6, BUDGET_STEP(COMMAND_WRITE | COMMAND_DENYOOM),
      ABOUT("0.6.0", "budget", "Holds an amount if it is available.") },
    { NAME("restore"), NEEDS(WRITE), .arity = -8, BUDGET_CALL(COMMAND_WRITE | COMMAND_DENYOOM, quipu_budget_restore),
      ABOUT("1.0.0", "budget", "Creates or replaces a budget from its stored rows, for quipu import.") },
    { NAME("revoke"), NEEDS(WRITE), .arity = -4, BUDGET_STEP(COMMAND_WRITE),
      ABOUT("0.8.0", "budget", "Ends what is left of a top-up.") },
    { NAME("set"), NEEDS(WRITE), .arity = -5, BUDGET_STEP(COMMAND_WRITE | COMMAND_DENYOOM),
      ABOUT("0.7.0", "budget", "Sets or schedules an allowance that renews each period.") },
    { NAME("settle"), NEEDS(SPEND), .arity = -5, BUDGET_STEP(COMMAND_WRITE),
      ABOUT("0.6.0", "budget", "Ends a hold and counts the cost.") },
    { NAME("topup"), NEEDS(WRITE), .arity = -5, BUDGET_STEP(COMMAND_WRITE | COMMAND_DENYOOM),
      ABOUT("0.6.0", "budget", "Adds credit.") },
};

static const struct command client_children[] = {
    { NAME("getname"), NEEDS(READ), .arity = 2, .flags = ANYTIME | COMMAND_NOSCRIPT, .categories = CATEGORY_CONNECTION,
      .handler = client_getname, ABOUT("2.6.9", "connection", "Returns this connection's name.") },
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .categories = CATEGORY_CONNECTION,
      .handler = command_help, ABOUT("5.0.0", "connection", "Lists the subcommands.") },
    { NAME("id"), NEEDS(READ), .arity = 2, .flags = ANYTIME | COMMAND_NOSCRIPT, .categories = CATEGORY_CONNECTION,
      .handler = client_id, ABOUT("5.0.0", "connection", "Returns this connection's ID.") },
    { NAME("info"), NEEDS(READ), .arity = 2, .flags = ANYTIME | COMMAND_NOSCRIPT, .categories = CATEGORY_CONNECTION,
      .handler = client_info, ABOUT("6.2.0", "connection", "Describes this connection.") },
    { NAME("kill"), NEEDS(ADMIN), .arity = -3, .flags = ADMINISTRATIVE, .categories = CATEGORY_CONNECTION,
      .handler = client_kill, ABOUT("2.4.0", "connection", "Closes matching connections.") },
    { NAME("list"), NEEDS(ADMIN), .arity = -2, .flags = ADMINISTRATIVE, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_NOT_AUDITED, .handler = client_list,
      ABOUT("2.4.0", "connection", "Describes all connections, one per line.") },
    { NAME("no-evict"), NEEDS(ADMIN), .arity = 3, .flags = ADMINISTRATIVE, .categories = CATEGORY_CONNECTION,
      .handler = client_switch, ABOUT("7.0.0", "connection", "Accepted, but exempts no connection from eviction.") },
    { NAME("no-touch"), NEEDS(READ), .arity = 3, .flags = ANYTIME | COMMAND_NOSCRIPT, .categories = CATEGORY_CONNECTION,
      .handler = client_switch, ABOUT("7.2.0", "connection", "No effect: access times are not tracked.") },
    { NAME("reply"), NEEDS(READ), .arity = 3, .flags = ANYTIME | COMMAND_NOSCRIPT, .categories = CATEGORY_CONNECTION,
      .handler = client_reply, ABOUT("3.2.0", "connection", "Controls replies: ON, OFF or SKIP.") },
    { NAME("setinfo"), NEEDS(READ), .arity = 4, .flags = ANYTIME | COMMAND_NOSCRIPT, .categories = CATEGORY_CONNECTION,
      .handler = client_setinfo, ABOUT("7.2.0", "connection", "Records the client library's LIB-NAME or LIB-VER.") },
    { NAME("setname"), NEEDS(READ), .arity = 3, .flags = ANYTIME | COMMAND_NOSCRIPT, .categories = CATEGORY_CONNECTION,
      .handler = client_setname, ABOUT("2.6.9", "connection", "Names this connection.") },
};

static const struct command cluster_children[] = {
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .handler = command_help,
      ABOUT("5.0.0", "cluster", "Lists the subcommands.") },
    { NAME("info"), NEEDS(READ), .arity = 2, .flags = COMMAND_STALE, .handler = cluster_info,
      ABOUT("3.0.0", "cluster", "Summarizes the slot map.") },
    { NAME("keyslot"), NEEDS(READ), .arity = 3, .flags = COMMAND_STALE, .handler = cluster_keyslot,
      ABOUT("3.0.0", "cluster", "Returns a key's slot.") },
    { NAME("myid"), NEEDS(READ), .arity = 2, .flags = COMMAND_STALE, .handler = cluster_myid,
      ABOUT("3.0.0", "cluster", "Returns this node's ID in the slot map.") },
    { NAME("nodes"), NEEDS(READ), .arity = 2, .flags = COMMAND_STALE, .handler = cluster_nodes,
      ABOUT("3.0.0", "cluster", "Describes the members and their slots, one per line.") },
    { NAME("shards"), NEEDS(READ), .arity = 2, .flags = COMMAND_STALE, .handler = cluster_shards,
      ABOUT("7.0.0", "cluster", "Lists each master with its slots and replicas.") },
    { NAME("slots"), NEEDS(READ), .arity = 2, .flags = COMMAND_STALE, .handler = cluster_slots,
      ABOUT("3.0.0", "cluster", "Lists the preferred node of each slot range.") },
};

static const struct command command_children[] = {
    { NAME("count"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .categories = CATEGORY_CONNECTION,
      .handler = command_count, ABOUT("2.8.13", "server", "Returns the number of commands.") },
    { NAME("docs"), NEEDS(READ), .arity = -2, .flags = ANYTIME, .categories = CATEGORY_CONNECTION,
      .handler = command_docs, ABOUT("7.0.0", "server", "Returns command summaries.") },
    { NAME("getkeys"), NEEDS(READ), .arity = -3, .flags = ANYTIME, .categories = CATEGORY_CONNECTION,
      .handler = command_getkeys, ABOUT("2.8.13", "server", "Returns the key arguments of a command.") },
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .categories = CATEGORY_CONNECTION,
      .handler = command_help, ABOUT("5.0.0", "server", "Lists the subcommands.") },
    { NAME("info"), NEEDS(READ), .arity = -2, .flags = ANYTIME, .categories = CATEGORY_CONNECTION,
      .handler = command_info, ABOUT("2.8.13", "server", "Returns the arity, flags and key positions of commands.") },
    { NAME("list"), NEEDS(READ), .arity = -2, .flags = ANYTIME, .categories = CATEGORY_CONNECTION,
      .handler = command_list, ABOUT("7.0.0", "server", "Lists the names of commands.") },
};

static const struct command config_children[] = {
    { NAME("get"), NEEDS(ADMIN), .arity = -3, .flags = ADMINISTRATIVE, .traits = TRAIT_NOT_AUDITED,
      .handler = config_get, ABOUT("2.0.0", "server", "Returns the settings that match a pattern.") },
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .handler = command_help,
      ABOUT("5.0.0", "server", "Lists the subcommands.") },
    { NAME("resetstat"), NEEDS(ADMIN), .arity = 2, .flags = ADMINISTRATIVE, .handler = config_resetstat,
      ABOUT("2.0.0", "server", "Resets the INFO statistics.") },
    { NAME("rewrite"), NEEDS(ADMIN), .arity = 2, .flags = ADMINISTRATIVE, .handler = config_rewrite,
      ABOUT("2.8.0", "server", "Always fails: there is no configuration file.") },
    { NAME("set"), NEEDS(ADMIN), .arity = -4, .flags = ADMINISTRATIVE, .traits = TRAIT_AUDIT_NO_VALUES,
      .handler = config_set, ABOUT("2.0.0", "server", "Changes settings on this node until it restarts.") },
};

static const struct command acl_children[] = {
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .handler = command_help,
      ABOUT("6.0.0", "server", "Lists the subcommands.") },
    { NAME("whoami"), NEEDS(READ), .arity = 2, .flags = ANYTIME | COMMAND_NOSCRIPT, .handler = acl_whoami,
      ABOUT("6.0.0", "server", "Returns this connection's user name.") },
};

static const struct command latency_children[] = {
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .handler = command_help,
      ABOUT("2.8.13", "server", "Lists the subcommands.") },
    { NAME("history"), NEEDS(ADMIN), .arity = 3, .flags = ADMINISTRATIVE, .traits = TRAIT_NOT_AUDITED,
      .handler = latency_history, ABOUT("2.8.13", "server", "Shows the recent latency spikes of one event.") },
    { NAME("latest"), NEEDS(ADMIN), .arity = 2, .flags = ADMINISTRATIVE, .traits = TRAIT_NOT_AUDITED,
      .handler = latency_latest,
      ABOUT("2.8.13", "server", "Shows the last and the worst latency spike of each event.") },
    { NAME("reset"), NEEDS(ADMIN), .arity = -2, .flags = ADMINISTRATIVE, .handler = latency_reset,
      ABOUT("2.8.13", "server", "Discards the recorded spikes.") },
};

static const struct command memory_children[] = {
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .handler = command_help,
      ABOUT("4.0.0", "server", "Lists the subcommands.") },
    { NAME("usage"), NEEDS(READ), .arity = -3, .flags = COMMAND_READONLY, .key_first = 2, .key_last = 2, .key_step = 1,
      .handler = keys_memory, ABOUT("4.0.0", "server", "Returns a key's memory usage in bytes.") },
};

static const struct command object_children[] = {
    { NAME("encoding"), NEEDS(READ), .arity = 3, .flags = COMMAND_READONLY, .categories = CATEGORY_KEYSPACE,
      .key_first = 2, .key_last = 2, .key_step = 1, .handler = keys_encoding,
      ABOUT("2.2.3", "generic", "Returns Redis's name for the encoding of such a value.") },
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .categories = CATEGORY_KEYSPACE, .handler = command_help,
      ABOUT("6.2.0", "generic", "Lists the subcommands.") },
};

static const struct command pubsub_children[] = {
    { NAME("channels"), NEEDS(READ_ALL), .arity = -2, .flags = PUBSUB_FLAGS, .handler = pubsub_channels,
      ABOUT("2.8.0", "pubsub", "Lists channels with subscribers.") },
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .handler = command_help,
      ABOUT("6.2.0", "pubsub", "Lists the subcommands.") },
    { NAME("numpat"), NEEDS(READ), .arity = 2, .flags = PUBSUB_FLAGS, .handler = pubsub_numpat,
      ABOUT("2.8.0", "pubsub", "Counts subscribed patterns.") },
    { NAME("numsub"), NEEDS(READ_ALL), .arity = -2, .flags = PUBSUB_FLAGS, .handler = pubsub_numsub,
      ABOUT("2.8.0", "pubsub", "Counts the subscribers of each channel.") },
};

static const struct command script_children[] = {
    { NAME("exists"), NEEDS(READ), .arity = -3, .flags = COMMAND_NOSCRIPT, .categories = CATEGORY_SCRIPTING,
      .handler = script_exists, ABOUT("2.6.0", "scripting", "Shows which scripts are cached.") },
    { NAME("flush"), NEEDS(ADMIN), .arity = -2, .flags = COMMAND_NOSCRIPT, .categories = CATEGORY_SCRIPTING,
      .handler = script_flush, ABOUT("2.6.0", "scripting", "Empties the script cache.") },
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .categories = CATEGORY_SCRIPTING,
      .handler = command_help, ABOUT("5.0.0", "scripting", "Lists the subcommands.") },
    { NAME("kill"), NEEDS(ADMIN), .arity = 2, .flags = COMMAND_NOSCRIPT | COMMAND_ALLOW_BUSY,
      .categories = CATEGORY_SCRIPTING, .handler = script_kill,
      ABOUT("2.6.0", "scripting", "Aborts the running scripts that have not written.") },
    { NAME("load"), NEEDS(READ), .arity = 3, .flags = COMMAND_NOSCRIPT | COMMAND_STALE,
      .categories = CATEGORY_SCRIPTING, .handler = script_load,
      ABOUT("2.6.0", "scripting", "Caches a script and returns its SHA-1.") },
};

static const struct command sentinel_children[] = {
    { NAME("get-master-addr-by-name"), NEEDS(READ), .arity = 3, .flags = ANYTIME | COMMAND_NOSCRIPT,
      .handler = sentinel_address, ABOUT("2.8.4", "sentinel", "Returns the primary's host and port.") },
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .handler = command_help,
      ABOUT("6.2.0", "sentinel", "Lists the subcommands.") },
    { NAME("master"), NEEDS(READ), .arity = 3, .flags = ANYTIME | COMMAND_NOSCRIPT, .handler = sentinel_master,
      ABOUT("2.8.4", "sentinel", "Describes the primary.") },
    { NAME("masters"), NEEDS(READ), .arity = 2, .flags = ANYTIME | COMMAND_NOSCRIPT, .handler = sentinel_masters,
      ABOUT("2.8.4", "sentinel", "Describes the primary, in a list.") },
    { NAME("replicas"), NEEDS(READ), .arity = 3, .flags = ANYTIME | COMMAND_NOSCRIPT, .handler = sentinel_replicas,
      ABOUT("5.0.0", "sentinel", "Returns an empty list: no node is read-only.") },
    { NAME("sentinels"), NEEDS(READ), .arity = 3, .flags = ANYTIME | COMMAND_NOSCRIPT, .handler = sentinel_sentinels,
      ABOUT("2.8.4", "sentinel", "Describes the other members.") },
    { NAME("slaves"), NEEDS(READ), .arity = 3, .flags = ANYTIME | COMMAND_NOSCRIPT, .handler = sentinel_replicas,
      ABOUT("2.8.0", "sentinel", "The same as REPLICAS.") },
};

static const struct command slowlog_children[] = {
    { NAME("get"), NEEDS(ADMIN), .arity = -2, .flags = ADMINISTRATIVE & ~COMMAND_NOSCRIPT, .traits = TRAIT_NOT_AUDITED,
      .handler = slowlog_get, ABOUT("2.2.12", "server", "Returns recent slow log entries.") },
    { NAME("help"), NEEDS(READ), .arity = 2, .flags = ANYTIME, .handler = command_help,
      ABOUT("6.2.0", "server", "Lists the subcommands.") },
    { NAME("len"), NEEDS(ADMIN), .arity = 2, .flags = ADMINISTRATIVE & ~COMMAND_NOSCRIPT, .traits = TRAIT_NOT_AUDITED,
      .handler = slowlog_len, ABOUT("2.2.12", "server", "Counts slow log entries.") },
    { NAME("reset"), NEEDS(ADMIN), .arity = 2, .flags = ADMINISTRATIVE & ~COMMAND_NOSCRIPT, .handler = slowlog_reset,
      ABOUT("2.2.12", "server", "Clears the slow log.") },
};

static const struct command commands[] = {
    { NAME("acl"), .arity = -2, CHILDREN(acl_children), ABOUT("6.0.0", "server", "User subcommands.") },
    { NAME("append"), NEEDS(WRITE), .arity = 3, .flags = FAST_WRITE, .categories = CATEGORY_STRING, ONE_KEY,
      .handler = text_append, ABOUT("2.0.0", "string", "Sets a key to this node's value followed by more bytes.") },
    { NAME("asking"), NEEDS(READ), .arity = 1, .flags = COMMAND_FAST, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_NEEDS_CONNECTION, .handler = cluster_asking,
      ABOUT("3.0.0", "cluster", "Does nothing, because slots never migrate.") },
    { NAME("auth"), NEEDS(OPEN), .arity = -2, .flags = PRE_AUTH, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_CREDENTIALS, .handler = command_auth,
      ABOUT("1.0.0", "connection", "Logs in with a password.") },
    { NAME("bgsave"), NEEDS(ADMIN), .arity = -1, .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT, .handler = server_bgsave,
      ABOUT("1.0.0", "server", "Starts a snapshot, which compacts the journal.") },
    { NAME("client"), .arity = -2, .traits = TRAIT_NEEDS_CONNECTION, CHILDREN(client_children),
      ABOUT("2.4.0", "connection", "Connection subcommands.") },
    { NAME("cluster"), .arity = -2, CHILDREN(cluster_children), ABOUT("3.0.0", "cluster", "Slot map subcommands.") },
    { NAME("command"), NEEDS(READ), .arity = -1, .flags = ANYTIME, .categories = CATEGORY_CONNECTION,
      .handler = command_all, CHILDREN(command_children), ABOUT("2.8.13", "server", "Describes all commands.") },
    { NAME("config"), .arity = -2, CHILDREN(config_children), ABOUT("2.0.0", "server", "Configuration subcommands.") },
    { NAME("copy"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_DENYOOM,
      .categories = CATEGORY_KEYSPACE, TWO_KEYS, .handler = keys_copy,
      ABOUT("6.2.0", "generic", "Sets a key to this node's value of another.") },
    { NAME("dbsize"), NEEDS(READ), .arity = 1, .flags = FAST_READ, .categories = CATEGORY_KEYSPACE,
      .handler = server_dbsize, ABOUT("1.0.0", "server", "Counts the keys in the selected database.") },
    { NAME("decr"), NEEDS(WRITE), .arity = 2, .flags = FAST_WRITE, .categories = CATEGORY_STRING, ONE_KEY,
      .traits = TRAIT_INCREMENTS, .handler = counter_decr,
      ABOUT("1.0.0", "string", "Subtracts 1 from a counter, which starts at 0.") },
    { NAME("decrby"), NEEDS(WRITE), .arity = 3, .flags = FAST_WRITE, .categories = CATEGORY_STRING, ONE_KEY,
      .traits = TRAIT_INCREMENTS, .handler = counter_decrby,
      ABOUT("1.0.0", "string", "Subtracts a number from a counter, which starts at 0.") },
    { NAME("del"), NEEDS(WRITE), .arity = -2, .flags = COMMAND_WRITE, .categories = CATEGORY_KEYSPACE, ALL_KEYS,
      .handler = keys_del,
      ABOUT("1.0.0", "generic", "Deletes keys; increments that this node has not seen yet survive.") },
    { NAME("discard"), NEEDS(READ), .arity = 1, .flags = TRANSACTION, .categories = CATEGORY_TRANSACTION,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_NOT_QUEUED, .handler = command_discard,
      ABOUT("2.0.0", "transactions", "Aborts the transaction and unwatches all keys.") },
    { NAME("echo"), NEEDS(READ), .arity = 2, .flags = CONNECTION, .categories = CATEGORY_CONNECTION,
      .handler = command_echo, ABOUT("1.0.0", "connection", "Returns its argument.") },
    { NAME("eval"), NEEDS(READ), .arity = -3, .flags = EVALUATES, .categories = CATEGORY_SCRIPTING,
      .traits = TRAIT_RUNS_SCRIPT, .handler = script_eval,
      ABOUT("2.6.0", "scripting", "Runs a Lua script, atomically on this node.") },
    { NAME("eval_ro"), NEEDS(READ), .arity = -3, .flags = EVALUATES | COMMAND_READONLY,
      .categories = CATEGORY_SCRIPTING, .traits = TRAIT_RUNS_SCRIPT, .handler = script_eval,
      ABOUT("7.0.0", "scripting", "Runs a Lua script that may only read.") },
    { NAME("evalsha"), NEEDS(READ), .arity = -3, .flags = EVALUATES, .categories = CATEGORY_SCRIPTING,
      .traits = TRAIT_RUNS_SCRIPT, .handler = script_evalsha, ABOUT("2.6.0", "scripting", "Runs a cached script.") },
    { NAME("evalsha_ro"), NEEDS(READ), .arity = -3, .flags = EVALUATES | COMMAND_READONLY,
      .categories = CATEGORY_SCRIPTING, .traits = TRAIT_RUNS_SCRIPT, .handler = script_evalsha,
      ABOUT("7.0.0", "scripting", "Runs a cached script that may only read.") },
    { NAME("exec"), NEEDS(READ), .arity = 1,
      .flags = COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_SKIP_SLOWLOG,
      .categories = CATEGORY_TRANSACTION, .traits = TRAIT_NEEDS_CONNECTION | TRAIT_NOT_QUEUED | TRAIT_RUNS_QUEUE,
      .handler = command_exec,
      ABOUT("1.2.0", "transactions", "Executes the commands since MULTI, atomically on this node.") },
    { NAME("exists"), NEEDS(READ), .arity = -2, .flags = FAST_READ, .categories = CATEGORY_KEYSPACE, ALL_KEYS,
      .handler = counter_exists, ABOUT("1.0.0", "generic", "Counts how many of the given keys exist.") },
    { NAME("expire"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_FAST, .categories = CATEGORY_KEYSPACE,
      ONE_KEY, .traits = TRAIT_SETS_TTL | TRAIT_CHANGES_TTL, .handler = expiry_expire,
      ABOUT("1.0.0", "generic", "Sets a key's TTL in seconds.") },
    { NAME("expireat"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_FAST,
      .categories = CATEGORY_KEYSPACE, ONE_KEY, .traits = TRAIT_SETS_TTL | TRAIT_CHANGES_TTL,
      .handler = expiry_expireat, ABOUT("1.2.0", "generic", "Sets a key's expiry time in Unix seconds.") },
    { NAME("expiretime"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_KEYSPACE, ONE_KEY,
      .handler = expiry_expiretime, ABOUT("7.0.0", "generic", "Returns a key's expiry time in Unix seconds.") },
    { NAME("flushall"), NEEDS(ADMIN), .arity = -1, .flags = COMMAND_WRITE,
      .categories = CATEGORY_KEYSPACE | CATEGORY_DANGEROUS, .handler = keys_flush,
      ABOUT("1.0.0", "server", "Deletes all keys; increments that this node has not seen yet survive.") },
    { NAME("flushdb"), NEEDS(ADMIN), .arity = -1, .flags = COMMAND_WRITE,
      .categories = CATEGORY_KEYSPACE | CATEGORY_DANGEROUS, .handler = keys_flushdb,
      ABOUT("1.0.0", "server", "Deletes all keys of the selected database.") },
    { NAME("get"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_STRING, ONE_KEY,
      .handler = counter_get, ABOUT("1.0.0", "string", "Returns the value of a counter.") },
    { NAME("getdel"), NEEDS(WRITE), .arity = 2, .flags = COMMAND_WRITE | COMMAND_FAST, .categories = CATEGORY_STRING,
      ONE_KEY, .handler = assign_getdel, ABOUT("6.2.0", "string", "Returns the value of a counter and deletes it.") },
    { NAME("getex"), NEEDS(WRITE), .arity = -2, .flags = COMMAND_WRITE | COMMAND_FAST, .categories = CATEGORY_STRING,
      ONE_KEY, .traits = TRAIT_TTL_OPTION | TRAIT_CHANGES_TTL, .handler = assign_getex,
      ABOUT("6.2.0", "string", "Returns the value of a counter and changes its TTL.") },
    { NAME("getrange"), NEEDS(READ), .arity = 4, .flags = COMMAND_READONLY, .categories = CATEGORY_STRING, ONE_KEY,
      .handler = text_getrange, ABOUT("2.4.0", "string", "Returns a part of a value.") },
    { NAME("getset"), NEEDS(WRITE), .arity = 3, .flags = FAST_WRITE, .categories = CATEGORY_STRING, ONE_KEY,
      .handler = assign_getset, ABOUT("1.0.0", "string", "Sets a counter and returns its previous value.") },
    { NAME("hdel"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_FAST, .categories = CATEGORY_HASH,
      ONE_KEY, .handler = members_remove, ABOUT("2.0.0", "hash", "Deletes fields.") },
    { NAME("hello"), NEEDS(OPEN), .arity = -1, .flags = PRE_AUTH, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_AUTH_OPTION, .handler = command_hello,
      ABOUT("6.0.0", "connection", "Negotiates the protocol version.") },
    { NAME("hexists"), NEEDS(READ), .arity = 3, .flags = FAST_READ, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = members_exists, ABOUT("2.0.0", "hash", "Tests whether a field exists.") },
    { NAME("hget"), NEEDS(READ), .arity = 3, .flags = FAST_READ, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = members_get, ABOUT("2.0.0", "hash", "Returns the value of a field.") },
    { NAME("hgetall"), NEEDS(READ), .arity = 2, .flags = COMMAND_READONLY, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = hash_hgetall, ABOUT("2.0.0", "hash", "Returns all fields with their values.") },
    { NAME("hincrby"), NEEDS(WRITE), .arity = 4, .flags = FAST_WRITE, .categories = CATEGORY_HASH, ONE_KEY,
      .traits = TRAIT_INCREMENTS, .handler = hash_hincrby,
      ABOUT("2.0.0", "hash", "Adds a number to a field, which starts at 0.") },
    { NAME("hincrbyfloat"), NEEDS(WRITE), .arity = 4, .flags = FAST_WRITE, .categories = CATEGORY_HASH, ONE_KEY,
      .traits = TRAIT_INCREMENTS, .handler = hash_hincrbyfloat,
      ABOUT("2.6.0", "hash", "Adds a decimal to a field, which starts at 0.") },
    { NAME("hkeys"), NEEDS(READ), .arity = 2, .flags = COMMAND_READONLY, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = hash_hkeys, ABOUT("2.0.0", "hash", "Returns the names of all fields.") },
    { NAME("hlen"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = members_length, ABOUT("2.0.0", "hash", "Counts the fields.") },
    { NAME("hmget"), NEEDS(READ), .arity = -3, .flags = FAST_READ, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = members_get_many, ABOUT("2.0.0", "hash", "Returns the values of several fields.") },
    { NAME("hmset"), NEEDS(WRITE), .arity = -4, .flags = FAST_WRITE, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = hash_hmset, ABOUT("2.0.0", "hash", "Sets fields and replies OK.") },
    { NAME("host:"), NEEDS(OPEN), .arity = -1, .flags = PRE_AUTH, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_NOT_QUEUED, .handler = command_reject_http,
      ABOUT("0.1.0", "connection", "Closes the connection, to block cross-protocol HTTP requests.") },
    { NAME("hrandfield"), NEEDS(READ), .arity = -2, .flags = COMMAND_READONLY, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = hash_hrandfield, ABOUT("6.2.0", "hash", "Returns random fields.") },
    { NAME("hscan"), NEEDS(READ), .arity = -3, .flags = COMMAND_READONLY, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = scan_hscan, ABOUT("2.8.0", "hash", "Returns some fields and a cursor.") },
    { NAME("hset"), NEEDS(WRITE), .arity = -4, .flags = FAST_WRITE, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = members_add, ABOUT("2.0.0", "hash", "Sets fields and counts the new ones.") },
    { NAME("hsetnx"), NEEDS(WRITE), .arity = 4, .flags = FAST_WRITE, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = hash_hsetnx, ABOUT("2.0.0", "hash", "Sets a field unless it exists.") },
    { NAME("hstrlen"), NEEDS(READ), .arity = 3, .flags = FAST_READ, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = hash_hstrlen, ABOUT("3.2.0", "hash", "Returns the length of a field's value.") },
    { NAME("hvals"), NEEDS(READ), .arity = 2, .flags = COMMAND_READONLY, .categories = CATEGORY_HASH, ONE_KEY,
      .handler = hash_hvals, ABOUT("2.0.0", "hash", "Returns the values of all fields.") },
    { NAME("incr"), NEEDS(WRITE), .arity = 2, .flags = FAST_WRITE, .categories = CATEGORY_STRING, ONE_KEY,
      .traits = TRAIT_INCREMENTS, .handler = counter_incr,
      ABOUT("1.0.0", "string", "Adds 1 to a counter, which starts at 0.") },
    { NAME("incrby"), NEEDS(WRITE), .arity = 3, .flags = FAST_WRITE, .categories = CATEGORY_STRING, ONE_KEY,
      .traits = TRAIT_INCREMENTS, .handler = counter_incrby,
      ABOUT("1.0.0", "string", "Adds a number to a counter, which starts at 0.") },
    { NAME("incrbyfloat"), NEEDS(WRITE), .arity = 3, .flags = FAST_WRITE, .categories = CATEGORY_STRING, ONE_KEY,
      .traits = TRAIT_INCREMENTS, .handler = counter_incrbyfloat,
      ABOUT("2.6.0", "string", "Adds a decimal to a counter, which starts at 0.") },
    { NAME("increx"), NEEDS(WRITE), .arity = -2, .flags = FAST_WRITE, .categories = CATEGORY_STRING, ONE_KEY,
      .traits = TRAIT_TTL_OPTION | TRAIT_INCREMENTS, .handler = counter_increx,
      ABOUT("8.8.0", "string", "Adds to a counter within bounds and sets its TTL, atomically on this node.") },
    { NAME("info"), NEEDS(READ), .arity = -1, .flags = ANYTIME, .categories = CATEGORY_DANGEROUS,
      .handler = server_info, ABOUT("1.0.0", "server", "Returns this node's status and statistics.") },
    { NAME("keys"), NEEDS(READ), .arity = 2, .flags = COMMAND_READONLY,
      .categories = CATEGORY_KEYSPACE | CATEGORY_DANGEROUS, .handler = scan_keys,
      ABOUT("1.0.0", "generic", "Lists the keys that match a pattern.") },
    { NAME("lastsave"), NEEDS(ADMIN), .arity = 1, .flags = CONNECTION,
      .categories = CATEGORY_ADMIN | CATEGORY_DANGEROUS, .traits = TRAIT_NOT_AUDITED, .handler = server_lastsave,
      ABOUT("1.0.0", "server", "Returns the current time, unless a BGSAVE has yet to succeed.") },
    { NAME("latency"), .arity = -2, CHILDREN(latency_children),
      ABOUT("2.8.13", "server", "Latency monitor subcommands.") },
    { NAME("memory"), .arity = -2, CHILDREN(memory_children), ABOUT("4.0.0", "server", "Memory subcommands.") },
    { NAME("mget"), NEEDS(READ), .arity = -2, .flags = FAST_READ, .categories = CATEGORY_STRING, ALL_KEYS,
      .handler = counter_mget, ABOUT("1.0.0", "string", "Returns the values of several counters.") },
    { NAME("monitor"), NEEDS(ADMIN), .arity = 1, .flags = ADMINISTRATIVE, .traits = TRAIT_NEEDS_CONNECTION,
      .handler = command_monitor, ABOUT("1.0.0", "server", "Streams the commands that this node executes.") },
    { NAME("mset"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_DENYOOM, .categories = CATEGORY_STRING,
      PAIRS, .handler = assign_mset, ABOUT("1.0.1", "string", "Sets several counters.") },
    { NAME("msetnx"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_DENYOOM,
      .categories = CATEGORY_STRING, PAIRS, .handler = assign_msetnx,
      ABOUT("1.0.1", "string", "Sets several counters if none of them exists.") },
    { NAME("object"), .arity = -2, CHILDREN(object_children),
      ABOUT("2.2.3", "generic", "Key inspection subcommands.") },
    { NAME("multi"), NEEDS(READ), .arity = 1, .flags = TRANSACTION, .categories = CATEGORY_TRANSACTION,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_NOT_QUEUED, .handler = command_multi,
      ABOUT("1.2.0", "transactions", "Queues the following commands until EXEC.") },
    { NAME("persist"), NEEDS(WRITE), .arity = 2, .flags = COMMAND_WRITE | COMMAND_FAST, .categories = CATEGORY_KEYSPACE,
      ONE_KEY, .traits = TRAIT_CHANGES_TTL, .handler = expiry_persist,
      ABOUT("2.2.0", "generic", "Removes a key's TTL.") },
    { NAME("pexpire"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_FAST,
      .categories = CATEGORY_KEYSPACE, ONE_KEY, .traits = TRAIT_SETS_TTL | TRAIT_CHANGES_TTL, .handler = expiry_pexpire,
      ABOUT("2.6.0", "generic", "Sets a key's TTL in milliseconds.") },
    { NAME("pexpireat"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_FAST,
      .categories = CATEGORY_KEYSPACE, ONE_KEY, .traits = TRAIT_SETS_TTL | TRAIT_CHANGES_TTL,
      .handler = expiry_pexpireat, ABOUT("2.6.0", "generic", "Sets a key's expiry time in Unix milliseconds.") },
    { NAME("pexpiretime"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_KEYSPACE, ONE_KEY,
      .handler = expiry_pexpiretime, ABOUT("7.0.0", "generic", "Returns a key's expiry time in Unix milliseconds.") },
    { NAME("pfadd"), NEEDS(WRITE), .arity = -2, .flags = FAST_WRITE, .categories = CATEGORY_HYPERLOGLOG, ONE_KEY,
      .handler = hll_pfadd, ABOUT("2.8.9", "hyperloglog", "Adds elements to a HyperLogLog.") },
    { NAME("pfcount"), NEEDS(READ), .arity = -2, .flags = COMMAND_READONLY, .categories = CATEGORY_HYPERLOGLOG,
      ALL_KEYS, .handler = hll_pfcount, ABOUT("2.8.9", "hyperloglog", "Estimates the number of distinct elements.") },
    { NAME("pfmerge"), NEEDS(WRITE), .arity = -2, .flags = COMMAND_WRITE | COMMAND_DENYOOM,
      .categories = CATEGORY_HYPERLOGLOG, ALL_KEYS, .handler = hll_pfmerge,
      ABOUT("2.8.9", "hyperloglog", "Merges HyperLogLogs into the first.") },
    { NAME("ping"), NEEDS(READ), .arity = -1, .flags = COMMAND_FAST, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_WHILE_SUBSCRIBED, .handler = command_ping,
      ABOUT("1.0.0", "connection", "Returns PONG, or its argument.") },
    { NAME("post"), NEEDS(OPEN), .arity = -1, .flags = PRE_AUTH, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_NOT_QUEUED, .handler = command_reject_http,
      ABOUT("0.1.0", "connection", "Closes the connection, to block cross-protocol HTTP requests.") },
    { NAME("psetex"), NEEDS(WRITE), .arity = 4, .flags = COMMAND_WRITE | COMMAND_DENYOOM, .categories = CATEGORY_STRING,
      ONE_KEY, .traits = TRAIT_SETS_TTL, .handler = assign_psetex,
      ABOUT("2.6.0", "string", "Sets a counter with a TTL in milliseconds.") },
    { NAME("psubscribe"), NEEDS(READ), .arity = -2, .flags = PUBSUB_FLAGS | COMMAND_NOSCRIPT,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_WHILE_SUBSCRIBED, .handler = pubsub_psubscribe,
      ABOUT("2.0.0", "pubsub", "Subscribes to channels by pattern.") },
    { NAME("pttl"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_KEYSPACE, ONE_KEY,
      .handler = expiry_pttl, ABOUT("2.6.0", "generic", "Returns a key's TTL in milliseconds.") },
    { NAME("publish"), NEEDS(READ), .arity = 3, .flags = PUBSUB_FLAGS | COMMAND_FAST, .handler = pubsub_publish,
      ABOUT("2.0.0", "pubsub", "Always fails: channels carry only keyspace notifications.") },
    { NAME("pubsub"), .arity = -2, CHILDREN(pubsub_children),
      ABOUT("2.8.0", "pubsub", "Pub/Sub inspection subcommands.") },
    { NAME("punsubscribe"), NEEDS(READ), .arity = -1, .flags = PUBSUB_FLAGS | COMMAND_NOSCRIPT,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_WHILE_SUBSCRIBED, .handler = pubsub_punsubscribe,
      ABOUT("2.0.0", "pubsub", "Unsubscribes from patterns.") },
    { NAME("quipu.addids"), NEEDS(WRITE), .arity = 4, .flags = COMMAND_WRITE | COMMAND_DENYOOM, ONE_KEY,
      .handler = quipu_addids, ABOUT("0.5.0", "meter", "For import: adds exported ids to a meter.") },
    { NAME("quipu.addreceipt"), NEEDS(WRITE), .arity = 4,
      .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_NOSCRIPT | COMMAND_NO_MULTI, ONE_KEY,
      .handler = quipu_addreceipt,
      ABOUT("0.5.0", "generic", "For import: loads a recent id, before the key's value.") },
    { NAME("quipu.buckets"), NEEDS(READ), .arity = -3, .flags = COMMAND_READONLY, ONE_KEY, .handler = quipu_buckets,
      ABOUT("0.4.0", "meter", "Returns the finest retained buckets of a meter, and optionally its ids.") },
    { NAME("quipu.budget"), .arity = -2, CHILDREN(budget_children),
      ABOUT("0.6.0", "budget", "Reserves, settles and credits amounts on budgets.") },
    { NAME("quipu.cluster"), NEEDS(READ), .arity = 1, .flags = ANYTIME, .handler = quipu_cluster,
      ABOUT("0.1.0", "server", "Shows the members of the cluster as this node sees them.") },
    { NAME("quipu.consistency"), NEEDS(READ), .arity = -1, .flags = ANYTIME | COMMAND_NOSCRIPT | COMMAND_NO_MULTI,
      .categories = CATEGORY_CONNECTION, .traits = TRAIT_NEEDS_CONNECTION, .handler = quipu_consistency,
      ABOUT("0.3.0", "connection", "Shows or sets this connection's consistency level.") },
    { NAME("quipu.drain"), NEEDS(WRITE), .arity = -2, .flags = COMMAND_WRITE | COMMAND_FAST,
      .categories = CATEGORY_STRING, ONE_KEY, .traits = TRAIT_NODE_LOCAL, .handler = quipu_drain,
      ABOUT("0.1.0", "string", "Returns and resets the amount that was counted on this node.") },
    { NAME("quipu.explain"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_STRING, ONE_KEY,
      .traits = TRAIT_NODE_LOCAL, .handler = quipu_explain,
      ABOUT("0.1.0", "string", "Returns each replica's contribution to a counter.") },
    { NAME("quipu.forget"), NEEDS(ADMIN), .arity = -2, .flags = ADMINISTRATIVE, .handler = quipu_forget,
      ABOUT("0.1.0", "server", "Removes a member that is permanently down; its counts are kept.") },
    { NAME("quipu.join"), NEEDS(ADMIN), .arity = 2, .flags = ADMINISTRATIVE, .handler = quipu_join,
      ABOUT("0.1.0", "server", "Connects this node to another, and returns its peers.") },
    { NAME("quipu.leave"), NEEDS(ADMIN), .arity = 1, .flags = ADMINISTRATIVE | COMMAND_NO_MULTI, .handler = quipu_leave,
      ABOUT("0.1.0", "server", "Hands this node's data to its peers, leaves the cluster and stops.") },
    { NAME("quipu.limit"), NEEDS(SPEND), .arity = -4, .flags = FAST_WRITE | COMMAND_NOSCRIPT, ONE_KEY,
      .traits = TRAIT_CHECKS_LIMIT | TRAIT_SETS_TTL, .handler = quipu_limit,
      ABOUT("0.7.0", "generic", "Counts a request if all its sliding-window rate limits admit it.") },
    { NAME("quipu.local"), NEEDS(READ), .arity = 1, .flags = CONNECTION | COMMAND_NOSCRIPT,
      .categories = CATEGORY_CONNECTION, .traits = TRAIT_NEEDS_CONNECTION, .handler = quipu_local,
      ABOUT("0.3.0", "connection", "Runs this connection's commands on this node, without redirects.") },
    { NAME("quipu.peers"), NEEDS(READ), .arity = 1, .flags = ANYTIME, .handler = quipu_peers,
      ABOUT("0.1.0", "server", "Lists connected peers.") },
    { NAME("quipu.pfdump"), NEEDS(READ), .arity = 2, .flags = COMMAND_READONLY, .categories = CATEGORY_HYPERLOGLOG,
      ONE_KEY, .handler = quipu_pfdump,
      ABOUT("0.4.0", "hyperloglog", "Returns a HyperLogLog in the format of Redis.") },
    { NAME("quipu.pfload"), NEEDS(WRITE), .arity = 3, .flags = COMMAND_WRITE | COMMAND_DENYOOM,
      .categories = CATEGORY_HYPERLOGLOG, ONE_KEY, .handler = quipu_pfload,
      ABOUT("0.4.0", "hyperloglog", "Merges in a HyperLogLog in the format of Redis.") },
    { NAME("quipu.receipts"), NEEDS(READ), .arity = 2, .flags = COMMAND_READONLY | COMMAND_NOSCRIPT | COMMAND_NO_MULTI,
      .handler = quipu_receipts, ABOUT("0.5.0", "generic", "For import: returns some recent ids and a cursor.") },
    { NAME("quipu.record"), NEEDS(SPEND), .arity = -3, .flags = FAST_WRITE, ONE_KEY,
      .traits = TRAIT_INCREMENTS | TRAIT_RECORDS_EVENT, .handler = quipu_record,
      ABOUT("0.4.0", "meter", "Adds an amount to a meter.") },
    { NAME("quipu.setbucket"), NEEDS(WRITE), .arity = -4, .flags = FAST_WRITE, ONE_KEY, .handler = quipu_setbucket,
      ABOUT("0.4.0", "meter", "Sets one bucket of a meter, and merges the shorter ones up to its end.") },
    { NAME("quipu.usage"), NEEDS(READ), .arity = -4, .flags = COMMAND_READONLY, ONE_KEY, .handler = quipu_usage,
      ABOUT("0.4.0", "meter", "Returns a meter's sums over a range of time.") },
    { NAME("quipu.verify"), NEEDS(READ_ALL), .arity = 1, .flags = ANYTIME | COMMAND_NOSCRIPT, .handler = quipu_verify,
      ABOUT("0.2.0", "server", "Returns a digest of all counters, equal on converged nodes.") },
    { NAME("quit"), NEEDS(OPEN), .arity = -1, .flags = PRE_AUTH, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_NOT_QUEUED | TRAIT_WHILE_SUBSCRIBED, .handler = command_quit,
      ABOUT("1.0.0", "connection", "Closes the connection.") },
    { NAME("randomkey"), NEEDS(READ_ALL), .arity = 1, .flags = COMMAND_READONLY, .categories = CATEGORY_KEYSPACE,
      .handler = scan_randomkey, ABOUT("1.0.0", "generic", "Returns a random key.") },
    { NAME("readonly"), NEEDS(READ), .arity = 1, .flags = CONNECTION, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_NEEDS_CONNECTION, .handler = cluster_readonly,
      ABOUT("3.0.0", "cluster", "Stops redirecting this connection's reads.") },
    { NAME("readwrite"), NEEDS(READ), .arity = 1, .flags = CONNECTION, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_NEEDS_CONNECTION, .handler = cluster_readwrite, ABOUT("3.0.0", "cluster", "Undoes READONLY.") },
    { NAME("rename"), NEEDS(WRITE), .arity = 3, .flags = COMMAND_WRITE, .categories = CATEGORY_KEYSPACE, TWO_KEYS,
      .handler = keys_rename, ABOUT("1.0.0", "generic", "Copies a key and deletes the original.") },
    { NAME("renamenx"), NEEDS(WRITE), .arity = 3, .flags = COMMAND_WRITE | COMMAND_FAST,
      .categories = CATEGORY_KEYSPACE, TWO_KEYS, .handler = keys_renamenx,
      ABOUT("1.0.0", "generic", "Renames a key unless the new name exists.") },
    { NAME("reset"), NEEDS(OPEN), .arity = 1, .flags = PRE_AUTH, .categories = CATEGORY_CONNECTION,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_NOT_QUEUED | TRAIT_WHILE_SUBSCRIBED, .handler = command_reset,
      ABOUT("6.2.0", "connection", "Restores the connection's initial state.") },
    { NAME("role"), NEEDS(READ), .arity = 1, .flags = CONNECTION | COMMAND_NOSCRIPT, .handler = server_role,
      ABOUT("2.8.12", "server", "Returns master, except on a shard's replica.") },
    { NAME("sadd"), NEEDS(WRITE), .arity = -3, .flags = FAST_WRITE, .categories = CATEGORY_SET, ONE_KEY,
      .handler = members_add, ABOUT("1.0.0", "set", "Adds members and counts the new ones.") },
    { NAME("save"), NEEDS(ADMIN), .arity = 1, .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NO_MULTI,
      .handler = server_save, ABOUT("1.0.0", "server", "Writes a snapshot, and removes the files that it replaces.") },
    { NAME("scan"), NEEDS(READ), .arity = -2, .flags = COMMAND_READONLY, .categories = CATEGORY_KEYSPACE,
      .handler = scan_scan, ABOUT("2.8.0", "generic", "Returns some keys and a cursor.") },
    { NAME("scard"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_SET, ONE_KEY,
      .handler = members_length, ABOUT("1.0.0", "set", "Counts the members.") },
    { NAME("script"), .arity = -2, CHILDREN(script_children), ABOUT("2.6.0", "scripting", "Script subcommands.") },
    { NAME("sdiff"), NEEDS(READ), .arity = -2, .flags = COMMAND_READONLY, .categories = CATEGORY_SET, ALL_KEYS,
      .handler = algebra_difference, ABOUT("1.0.0", "set", "Returns the difference of sets.") },
    { NAME("sdiffstore"), NEEDS(WRITE), .arity = -3, STORES(0), .categories = CATEGORY_SET, ALL_KEYS,
      .handler = algebra_difference, ABOUT("1.0.0", "set", "Stores the difference of sets.") },
    { NAME("select"), NEEDS(READ), .traits = TRAIT_NEEDS_CONNECTION | TRAIT_SELECTS_DB, .arity = 2, .flags = CONNECTION,
      .categories = CATEGORY_CONNECTION, .handler = command_select,
      ABOUT("1.0.0", "connection", "Selects a database, 0 to 15.") },
    { NAME("sentinel"), .arity = -2, CHILDREN(sentinel_children),
      ABOUT("2.8.4", "sentinel", "Discovery subcommands.") },
    { NAME("set"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_DENYOOM, .categories = CATEGORY_STRING,
      ONE_KEY, .traits = TRAIT_TTL_OPTION, .handler = assign_set,
      ABOUT("1.0.0", "string", "Sets a counter; increments that this node has not seen yet are added to it.") },
    { NAME("setex"), NEEDS(WRITE), .arity = 4, .flags = COMMAND_WRITE | COMMAND_DENYOOM, .categories = CATEGORY_STRING,
      ONE_KEY, .traits = TRAIT_SETS_TTL, .handler = assign_setex,
      ABOUT("2.0.0", "string", "Sets a counter with a TTL in seconds.") },
    { NAME("setnx"), NEEDS(WRITE), .arity = 3, .flags = FAST_WRITE, .categories = CATEGORY_STRING, ONE_KEY,
      .handler = assign_setnx, ABOUT("1.0.0", "string", "Sets a counter unless it exists.") },
    { NAME("setrange"), NEEDS(WRITE), .arity = 4, .flags = COMMAND_WRITE | COMMAND_DENYOOM,
      .categories = CATEGORY_STRING, ONE_KEY, .handler = text_setrange,
      ABOUT("2.2.0", "string", "Sets a key to this node's value with a part overwritten.") },
    { NAME("shutdown"), NEEDS(ADMIN), .arity = -1, .flags = ADMINISTRATIVE | COMMAND_NO_MULTI | COMMAND_ALLOW_BUSY,
      .traits = TRAIT_NEEDS_CONNECTION, .handler = server_shutdown,
      ABOUT("1.0.0", "server", "Shuts this node down gracefully.") },
    { NAME("sinter"), NEEDS(READ), .arity = -2, .flags = COMMAND_READONLY, .categories = CATEGORY_SET, ALL_KEYS,
      .handler = algebra_intersection, ABOUT("1.0.0", "set", "Returns the intersection of sets.") },
    { NAME("sintercard"), NEEDS(READ), .arity = -3, .flags = READS_COUNTED, .categories = CATEGORY_SET,
      .handler = algebra_intersection_size, ABOUT("7.0.0", "set", "Counts the members of the intersection of sets.") },
    { NAME("sinterstore"), NEEDS(WRITE), .arity = -3, STORES(0), .categories = CATEGORY_SET, ALL_KEYS,
      .handler = algebra_intersection, ABOUT("1.0.0", "set", "Stores the intersection of sets.") },
    { NAME("sismember"), NEEDS(READ), .arity = 3, .flags = FAST_READ, .categories = CATEGORY_SET, ONE_KEY,
      .handler = members_exists, ABOUT("1.0.0", "set", "Tests for a member.") },
    { NAME("slowlog"), .arity = -2, CHILDREN(slowlog_children), ABOUT("2.2.12", "server", "Slow log subcommands.") },
    { NAME("smembers"), NEEDS(READ), .arity = 2, .flags = COMMAND_READONLY, .categories = CATEGORY_SET, ONE_KEY,
      .handler = set_smembers, ABOUT("1.0.0", "set", "Returns all members.") },
    { NAME("smismember"), NEEDS(READ), .arity = -3, .flags = FAST_READ, .categories = CATEGORY_SET, ONE_KEY,
      .handler = members_get_many, ABOUT("6.2.0", "set", "Tests for several members.") },
    { NAME("smove"), NEEDS(WRITE), .arity = 4, .flags = COMMAND_WRITE | COMMAND_FAST, .categories = CATEGORY_SET,
      TWO_KEYS, .handler = set_smove, ABOUT("1.0.0", "set", "Moves a member to another set.") },
    { NAME("spop"), NEEDS(WRITE), .arity = -2, .flags = COMMAND_WRITE | COMMAND_FAST, .categories = CATEGORY_SET,
      ONE_KEY, .handler = set_spop, ABOUT("1.0.0", "set", "Removes and returns random members.") },
    { NAME("srandmember"), NEEDS(READ), .arity = -2, .flags = COMMAND_READONLY, .categories = CATEGORY_SET, ONE_KEY,
      .handler = set_srandmember, ABOUT("1.0.0", "set", "Returns random members.") },
    { NAME("srem"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_FAST, .categories = CATEGORY_SET,
      ONE_KEY, .handler = members_remove, ABOUT("1.0.0", "set", "Removes members.") },
    { NAME("sscan"), NEEDS(READ), .arity = -3, .flags = COMMAND_READONLY, .categories = CATEGORY_SET, ONE_KEY,
      .handler = scan_sscan, ABOUT("2.8.0", "set", "Returns some members and a cursor.") },
    { NAME("strlen"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_STRING, ONE_KEY,
      .handler = text_strlen, ABOUT("2.2.0", "string", "Returns the length of a value.") },
    { NAME("subscribe"), NEEDS(READ), .arity = -2, .flags = PUBSUB_FLAGS | COMMAND_NOSCRIPT,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_WHILE_SUBSCRIBED, .handler = pubsub_subscribe,
      ABOUT("2.0.0", "pubsub", "Subscribes to keyspace notification channels.") },
    { NAME("sunion"), NEEDS(READ), .arity = -2, .flags = COMMAND_READONLY, .categories = CATEGORY_SET, ALL_KEYS,
      .handler = algebra_union, ABOUT("1.0.0", "set", "Returns the union of sets.") },
    { NAME("sunionstore"), NEEDS(WRITE), .arity = -3, STORES(0), .categories = CATEGORY_SET, ALL_KEYS,
      .handler = algebra_union, ABOUT("1.0.0", "set", "Stores the union of sets.") },
    { NAME("time"), NEEDS(READ), .arity = 1, .flags = CONNECTION, .handler = server_time,
      ABOUT("2.6.0", "server", "Returns this node's current time.") },
    { NAME("touch"), NEEDS(READ), .arity = -2, .flags = FAST_READ, .categories = CATEGORY_KEYSPACE, ALL_KEYS,
      .handler = counter_exists, ABOUT("3.2.1", "generic", "Counts how many of the given keys exist.") },
    { NAME("ttl"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_KEYSPACE, ONE_KEY,
      .handler = expiry_ttl, ABOUT("1.0.0", "generic", "Returns a key's TTL in seconds.") },
    { NAME("type"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_KEYSPACE, ONE_KEY,
      .handler = keys_type, ABOUT("1.0.0", "generic", "Returns string, hash, set, zset, meter or none.") },
    { NAME("unlink"), NEEDS(WRITE), .arity = -2, .flags = COMMAND_WRITE | COMMAND_FAST, .categories = CATEGORY_KEYSPACE,
      ALL_KEYS, .handler = keys_del, ABOUT("4.0.0", "generic", "Deletes keys, like DEL.") },
    { NAME("unsubscribe"), NEEDS(READ), .arity = -1, .flags = PUBSUB_FLAGS | COMMAND_NOSCRIPT,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_WHILE_SUBSCRIBED, .handler = pubsub_unsubscribe,
      ABOUT("2.0.0", "pubsub", "Unsubscribes from channels.") },
    { NAME("unwatch"), NEEDS(READ), .arity = 1, .flags = TRANSACTION, .categories = CATEGORY_TRANSACTION,
      .traits = TRAIT_NEEDS_CONNECTION, .handler = command_unwatch,
      ABOUT("2.2.0", "transactions", "Unwatches all keys.") },
    { NAME("wait"), NEEDS(READ), .arity = 3, .categories = CATEGORY_CONNECTION, .handler = command_wait,
      ABOUT("3.0.0", "generic", "Waits until this connection's writes are durable on a number of peers.") },
    { NAME("waitaof"), NEEDS(READ), .arity = 4, .flags = COMMAND_NOSCRIPT, .categories = CATEGORY_CONNECTION,
      .handler = command_waitaof,
      ABOUT("7.2.0", "generic", "Waits until this connection's writes are durable locally and on a number of peers.") },
    { NAME("watch"), NEEDS(READ), .arity = -2, .flags = TRANSACTION, .categories = CATEGORY_TRANSACTION, ALL_KEYS,
      .traits = TRAIT_NEEDS_CONNECTION | TRAIT_NOT_QUEUED, .handler = command_watch,
      ABOUT("2.2.0", "transactions", "Aborts the next EXEC if these keys change.") },
    { NAME("zadd"), NEEDS(WRITE), .arity = -4, .flags = FAST_WRITE, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = zset_zadd, ABOUT("1.2.0", "sorted-set", "Sets scores and counts the new members.") },
    { NAME("zcard"), NEEDS(READ), .arity = 2, .flags = FAST_READ, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = members_length, ABOUT("1.2.0", "sorted-set", "Counts the members.") },
    { NAME("zcount"), NEEDS(READ), .arity = 4, .flags = FAST_READ, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = zset_zcount, ABOUT("2.0.0", "sorted-set", "Counts the members in a range of scores.") },
    { NAME("zdiff"), NEEDS(READ), .arity = -3, .flags = READS_COUNTED, .categories = CATEGORY_SORTEDSET,
      .handler = algebra_difference, ABOUT("6.2.0", "sorted-set", "Returns the difference of sorted sets.") },
    { NAME("zdiffstore"), NEEDS(WRITE), .arity = -4, STORES(COMMAND_MOVABLEKEYS), .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = algebra_difference, ABOUT("6.2.0", "sorted-set", "Stores the difference of sorted sets.") },
    { NAME("zincrby"), NEEDS(WRITE), .arity = 4, .flags = FAST_WRITE, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .traits = TRAIT_INCREMENTS, .handler = zset_zincrby,
      ABOUT("1.2.0", "sorted-set", "Adds a number to a score, which starts at 0.") },
    { NAME("zinter"), NEEDS(READ), .arity = -3, .flags = READS_COUNTED, .categories = CATEGORY_SORTEDSET,
      .handler = algebra_intersection, ABOUT("6.2.0", "sorted-set", "Returns the intersection of sorted sets.") },
    { NAME("zintercard"), NEEDS(READ), .arity = -3, .flags = READS_COUNTED, .categories = CATEGORY_SORTEDSET,
      .handler = algebra_intersection_size,
      ABOUT("7.0.0", "sorted-set", "Counts the members of the intersection of sorted sets.") },
    { NAME("zinterstore"), NEEDS(WRITE), .arity = -4, STORES(COMMAND_MOVABLEKEYS), .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = algebra_intersection,
      ABOUT("2.0.0", "sorted-set", "Stores the intersection of sorted sets.") },
    { NAME("zlexcount"), NEEDS(READ), .arity = 4, .flags = FAST_READ, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = zset_zlexcount, ABOUT("2.8.9", "sorted-set", "Counts the members in a range of names.") },
    { NAME("zmscore"), NEEDS(READ), .arity = -3, .flags = FAST_READ, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = members_get_many, ABOUT("6.2.0", "sorted-set", "Returns the scores of several members.") },
    { NAME("zpopmax"), NEEDS(WRITE), .arity = -2, .flags = COMMAND_WRITE | COMMAND_FAST,
      .categories = CATEGORY_SORTEDSET, ONE_KEY, .handler = zset_zpopmax,
      ABOUT("5.0.0", "sorted-set", "Removes and returns the highest members.") },
    { NAME("zpopmin"), NEEDS(WRITE), .arity = -2, .flags = COMMAND_WRITE | COMMAND_FAST,
      .categories = CATEGORY_SORTEDSET, ONE_KEY, .handler = zset_zpopmin,
      ABOUT("5.0.0", "sorted-set", "Removes and returns the lowest members.") },
    { NAME("zrange"), NEEDS(READ), .arity = -4, .flags = COMMAND_READONLY, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = zset_zrange, ABOUT("1.2.0", "sorted-set", "Returns a range of members by rank, score or name.") },
    { NAME("zrangebylex"), NEEDS(READ), .arity = -4, .flags = COMMAND_READONLY, .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = zset_zrangebylex, ABOUT("2.8.9", "sorted-set", "Returns a range of members by name.") },
    { NAME("zrangebyscore"), NEEDS(READ), .arity = -4, .flags = COMMAND_READONLY, .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = zset_zrangebyscore, ABOUT("1.0.5", "sorted-set", "Returns a range of members by score.") },
    { NAME("zrangestore"), NEEDS(WRITE), .arity = -5, STORES(0), .categories = CATEGORY_SORTEDSET, TWO_KEYS,
      .handler = zset_zrangestore, ABOUT("6.2.0", "sorted-set", "Stores a range of members by rank, score or name.") },
    { NAME("zrank"), NEEDS(READ), .arity = -3, .flags = FAST_READ, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = zset_zrank, ABOUT("2.0.0", "sorted-set", "Returns a member's rank from the lowest.") },
    { NAME("zrem"), NEEDS(WRITE), .arity = -3, .flags = COMMAND_WRITE | COMMAND_FAST, .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = members_remove,
      ABOUT("1.2.0", "sorted-set", "Removes members; a concurrent add on another node survives.") },
    { NAME("zremrangebylex"), NEEDS(WRITE), .arity = 4, .flags = COMMAND_WRITE, .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = zset_zremrangebylex, ABOUT("2.8.9", "sorted-set", "Removes a range of members by name.") },
    { NAME("zremrangebyrank"), NEEDS(WRITE), .arity = 4, .flags = COMMAND_WRITE, .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = zset_zremrangebyrank, ABOUT("2.0.0", "sorted-set", "Removes a range of members by rank.") },
    { NAME("zremrangebyscore"), NEEDS(WRITE), .arity = 4, .flags = COMMAND_WRITE, .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = zset_zremrangebyscore, ABOUT("1.2.0", "sorted-set", "Removes a range of members by score.") },
    { NAME("zrevrange"), NEEDS(READ), .arity = -4, .flags = COMMAND_READONLY, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = zset_zrevrange, ABOUT("1.2.0", "sorted-set", "Returns a range of members by rank, highest first.") },
    { NAME("zrevrangebylex"), NEEDS(READ), .arity = -4, .flags = COMMAND_READONLY, .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = zset_zrevrangebylex,
      ABOUT("2.8.9", "sorted-set", "Returns a range of members by name, highest first.") },
    { NAME("zrevrangebyscore"), NEEDS(READ), .arity = -4, .flags = COMMAND_READONLY, .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = zset_zrevrangebyscore,
      ABOUT("2.2.0", "sorted-set", "Returns a range of members by score, highest first.") },
    { NAME("zrevrank"), NEEDS(READ), .arity = -3, .flags = FAST_READ, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = zset_zrevrank, ABOUT("2.0.0", "sorted-set", "Returns a member's rank from the highest.") },
    { NAME("zscan"), NEEDS(READ), .arity = -3, .flags = COMMAND_READONLY, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = scan_zscan, ABOUT("2.8.0", "sorted-set", "Returns some members and a cursor.") },
    { NAME("zscore"), NEEDS(READ), .arity = 3, .flags = FAST_READ, .categories = CATEGORY_SORTEDSET, ONE_KEY,
      .handler = members_get, ABOUT("1.2.0", "sorted-set", "Returns a member's score.") },
    { NAME("zunion"), NEEDS(READ), .arity = -3, .flags = READS_COUNTED, .categories = CATEGORY_SORTEDSET,
      .handler = algebra_union, ABOUT("6.2.0", "sorted-set", "Returns the union of sorted sets.") },
    { NAME("zunionstore"), NEEDS(WRITE), .arity = -4, STORES(COMMAND_MOVABLEKEYS), .categories = CATEGORY_SORTEDSET,
      ONE_KEY, .handler = algebra_union, ABOUT("2.0.0", "sorted-set", "Stores the union of sorted sets.") },
};

#define COMMANDS_COUNT (sizeof commands / sizeof commands[0])
#define SLOT_BITS 9
#define SLOTS (1u << SLOT_BITS)
_Static_assert(COMMANDS_COUNT * 2 < SLOTS, "the slots are too few for the commands");

/* A lower-case name in two words. Names that contain a NUL are distinguished by their length. */
struct folded {
    uint64_t low, high;
};

static struct slot {
    struct folded name;
    size_t len;
    const struct command *command; /* NULL: the slot is free */
} slots[SLOTS];

static inline uint64_t word_lower(uint64_t w)
{
    const uint64_t ones = UINT64_MAX / 255;
    uint64_t seven = w & (0x7f * ones);
    uint64_t from_a = seven + (0x80 - 'A') * ones, past_z = seven + (0x80 - 'Z' - 1) * ones;
    uint64_t upper = from_a & ~past_z & ~w & (0x80 * ones);
    return w | (upper >> 2); /* 0x80 becomes 0x20 */
}

/* Loads up to eight bytes without reading past them. The layout depends on the length. */
static inline uint64_t word_load(const uint8_t *ptr, size_t len)
{
    uint64_t word = 0;
    uint32_t front, back;
    if (len >= 8) {
        memcpy(&word, ptr, 8);
    } else if (len >= 4) {
        memcpy(&front, ptr, 4);
        memcpy(&back, ptr + len - 4, 4);
        word = front | ((uint64_t)back << 32);
    } else {
        for (size_t i = 0; i < len; i++) word = word << 8 | ptr[i];
    }
    return word;
}

static inline struct folded name_fold(const uint8_t *ptr, size_t len)
{
    if (len <= 8) return (struct folded){ word_lower(word_load(ptr, len)), 0 };
    return (struct folded){ word_lower(word_load(ptr, 8)), word_lower(word_load(ptr + len - 8, 8)) };
}

static inline uint32_t name_slot(struct folded name, size_t len)
{
    uint64_t mixed = (name.low ^ (name.high << 1) ^ len) * UINT64_C(0x9e3779b97f4a7c15);
    return (uint32_t)(mixed >> (64 - SLOT_BITS));
}

__attribute__((constructor)) static void slots_fill(void)
{
    for (uint32_t i = 0; i < COMMANDS_COUNT; i++) {
        const struct command *c = &commands[i];
        const struct folded name = name_fold((const uint8_t *)c->name, c->name_len);
        uint32_t at = name_slot(name, c->name_len);
        while (slots[at].command) at = (at + 1) % SLOTS;
        slots[at] = (struct slot){ name, c->name_len, c };
    }
}

__attribute__((cold, noinline)) static const struct command *find_in_list(struct bytes name, const struct command *list,
                                                                          uint32_t count)
{
    for (const struct command *c = list; c < list + count; c++) {
        if (c->name_len == name.len && strncasecmp(c->name, (const char *)name.ptr, name.len) == 0) return c;
    }
    return NULL;
}

const struct command *command_find(struct bytes name)
{
    if (name.len == 0 || name.len > FOLDED_BYTES_MAX) return find_in_list(name, commands, COMMANDS_COUNT);
    struct folded folded = name_fold(name.ptr, name.len);
    const struct slot *slot = &slots[name_slot(folded, name.len)];
    while (slot->command &&
           !(slot->len == name.len && slot->name.low == folded.low && slot->name.high == folded.high)) {
        slot = slot + 1 < slots + SLOTS ? slot + 1 : slots;
    }
    return slot->command;
}

const struct command *command_find_child(const struct command *container, struct bytes name)
{
    return find_in_list(name, container->children, container->children_count);
}

const struct command *command_find_full(struct bytes name)
{
    if (bytes_find(name, "|") == name.len) return command_find(name);
    const struct command *parent = command_find(bytes_take_until(&name, '|'));
    return parent ? command_find_child(parent, name) : NULL;
}

/* The container of a subcommand; NULL for a top-level command. */
static const struct command *command_parent(const struct command *c)
{
    if (c >= commands && c < commands + COMMANDS_COUNT) return NULL;
    for (uint32_t i = 0; i < COMMANDS_COUNT; i++) {
        const struct command *first = commands[i].children;
        if (first && c >= first && c < first + commands[i].children_count) return &commands[i];
    }
    return NULL;
}

const struct command *command_next(const struct command *c)
{
    if (!c) return commands;
    if (c->children) return c->children;
    const struct command *parent = command_parent(c), *top = parent ? parent : c;
    if (parent && c + 1 < parent->children + parent->children_count) return c + 1;
    return top + 1 < commands + COMMANDS_COUNT ? top + 1 : NULL;
}

uint32_t command_number(const struct command *c)
{
    if (c >= commands && c < commands + COMMANDS_COUNT) return (uint32_t)(c - commands);
    uint32_t number = COMMANDS_COUNT;
    for (uint32_t i = 0; i < COMMANDS_COUNT; i++) {
        const struct command *first = commands[i].children;
        if (first && c >= first && c < first + commands[i].children_count) return number + (uint32_t)(c - first);
        number += commands[i].children_count;
    }
    return number;
}

uint32_t command_table_count(void)
{
    return COMMANDS_COUNT;
}

const struct command *command_table_at(uint32_t index)
{
    return &commands[index];
}

uint32_t command_categories(const struct command *c)
{
    uint32_t categories = c->categories;
    if (c->flags & COMMAND_WRITE) categories |= CATEGORY_WRITE;
    if (c->flags & COMMAND_READONLY) categories |= CATEGORY_READ;
    if (c->flags & COMMAND_PUBSUB) categories |= CATEGORY_PUBSUB;
    if (c->flags & COMMAND_ADMIN) categories |= CATEGORY_ADMIN | CATEGORY_DANGEROUS;
    return categories | (c->flags & COMMAND_FAST ? CATEGORY_FAST : CATEGORY_SLOW);
}

struct command_name command_full_name(const struct command *c)
{
    const struct command *parent = command_parent(c);
    struct command_name name;
    const int len = snprintf(name.text, sizeof name.text, "%.*s%s%.*s", parent ? parent->name_len : 0,
                             parent ? parent->name : "", parent ? "|" : "", c->name_len, c->name);
    REQUIRE(len > 0 && len < (int)sizeof name.text);
    return name;
}

struct command_name command_upper_name(const struct command *c)
{
    struct command_name name = { 0 };
    for (uint32_t i = 0; i < c->name_len; i++) name.text[i] = (char)toupper((unsigned char)c->name[i]);
    return name;
}
