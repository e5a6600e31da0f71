/* SPDX-License-Identifier: Apache-2.0 */
/* table: one row per command, with the metadata for dispatch, arity errors and COMMAND. */
#ifndef QUIPU_RESP_TABLE_H
#define QUIPU_RESP_TABLE_H

#include "access/rules.h"
#include "base/bytes.h"
#include "resp/reply.h"

#include <stdint.h>

#define COMMAND_NAME_BYTES_MAX 24u

struct resp_session;
struct request;
typedef void command_handler(struct resp_session *s, const struct request *q);

/* In the order in which COMMAND shows them. */
#define COMMAND_FLAGS(X)                                                                                               \
    X(WRITE, "write")                                                                                                  \
    X(READONLY, "readonly")                                                                                            \
    X(DENYOOM, "denyoom")                                                                                              \
    X(ADMIN, "admin")                                                                                                  \
    X(PUBSUB, "pubsub")                                                                                                \
    X(NOSCRIPT, "noscript")                                                                                            \
    X(LOADING, "loading")                                                                                              \
    X(STALE, "stale")                                                                                                  \
    X(NO_MULTI, "no_multi")                                                                                            \
    X(SKIP_MONITOR, "skip_monitor")                                                                                    \
    X(SKIP_SLOWLOG, "skip_slowlog")                                                                                    \
    X(FAST, "fast")                                                                                                    \
    X(NO_AUTH, "no_auth")                                                                                              \
    X(NO_MANDATORY_KEYS, "no_mandatory_keys")                                                                          \
    X(MOVABLEKEYS, "movablekeys")                                                                                      \
    X(ALLOW_BUSY, "allow_busy")

/* Access control categories, in the order in which COMMAND shows them. */
#define COMMAND_CATEGORIES(X)                                                                                          \
    X(KEYSPACE, "keyspace")                                                                                            \
    X(READ, "read")                                                                                                    \
    X(WRITE, "write")                                                                                                  \
    X(SET, "set")                                                                                                      \
    X(SORTEDSET, "sortedset")                                                                                          \
    X(HASH, "hash")                                                                                                    \
    X(STRING, "string")                                                                                                \
    X(HYPERLOGLOG, "hyperloglog")                                                                                      \
    X(PUBSUB, "pubsub")                                                                                                \
    X(ADMIN, "admin")                                                                                                  \
    X(FAST, "fast")                                                                                                    \
    X(SLOW, "slow")                                                                                                    \
    X(DANGEROUS, "dangerous")                                                                                          \
    X(CONNECTION, "connection")                                                                                        \
    X(TRANSACTION, "transaction")                                                                                      \
    X(SCRIPTING, "scripting")

#define X(name, text) COMMAND_##name##_BIT,
enum command_flag_bit { COMMAND_FLAGS(X) COMMAND_FLAG_COUNT };
#undef X
#define X(name, text) COMMAND_##name = 1u << COMMAND_##name##_BIT,
enum command_flag { COMMAND_FLAGS(X) };
#undef X
#define X(name, text) CATEGORY_##name##_BIT,
enum category_bit { COMMAND_CATEGORIES(X) CATEGORY_COUNT };
#undef X
#define X(name, text) CATEGORY_##name = 1u << CATEGORY_##name##_BIT,
enum category { COMMAND_CATEGORIES(X) };
#undef X

/* Properties that dispatch needs beyond the flags that COMMAND shows. */
enum command_trait {
    TRAIT_NOT_QUEUED = 1 << 0,        /* runs at once after MULTI */
    TRAIT_RUNS_QUEUE = 1 << 1,        /* EXEC: refusing it aborts the transaction */
    TRAIT_WHILE_SUBSCRIBED = 1 << 2,  /* allowed on a subscribed RESP2 connection */
    TRAIT_SETS_TTL = 1 << 3,          /* always sets a TTL */
    TRAIT_TTL_OPTION = 1 << 4,        /* sets one if given EX, PX, EXAT or PXAT */
    TRAIT_CREDENTIALS = 1 << 5,       /* all arguments are secret */
    TRAIT_AUTH_OPTION = 1 << 6,       /* the two arguments after AUTH are secret */
    TRAIT_INCREMENTS = 1 << 7,        /* without bounds or conditions, it does not depend on the current value */
    TRAIT_NOT_AUDITED = 1 << 8,       /* needs an admin, but only reads, and monitoring tools poll it */
    TRAIT_AUDIT_NO_VALUES = 1 << 9,   /* only its first argument is logged; the others may be passwords */
    TRAIT_RUNS_SCRIPT = 1 << 10,      /* its keys follow a count, and it may read or write anything */
    TRAIT_SELECTS_DB = 1 << 11,       /* decides where later commands write */
    TRAIT_CHANGES_TTL = 1 << 12,      /* of an existing key; a miss takes the read barrier */
    TRAIT_NODE_LOCAL = 1 << 13,       /* concerns this node's part of a key, so it is never redirected */
    TRAIT_STORES_RESULT = 1 << 14,    /* replaces its first key with a result that it reads from the others */
    TRAIT_RECORDS_EVENT = 1 << 15,    /* with a time and an id, it depends on the ids that its meter has */
    TRAIT_NEEDS_CONNECTION = 1 << 16, /* uses, changes or closes the connection, so HTTP does not offer it */
    TRAIT_NAMES_BUDGET = 1 << 17,     /* its key is a budget's name, with which the actual keys start */
    TRAIT_CHECKS_LIMIT = 1 << 18,     /* has its own consistency level and atomic section, so it takes the slow path */
};

struct command {
    char name[COMMAND_NAME_BYTES_MAX]; /* lower case, padded with NULs */
    uint8_t name_len;
    int8_t arity;               /* including the command name; -n: at least n */
    int8_t key_first, key_last; /* 0: none; last -1: the last argument */
    uint8_t key_step;           /* 2: every second argument from key_first on */
    uint8_t right;              /* enum right, required of the user */
    uint16_t flags, categories; /* categories that flags do not imply */
    uint32_t traits;            /* enum command_trait */
    command_handler *handler;   /* in a container: runs without a subcommand; NULL if one is required */
    const struct command *children;
    uint32_t children_count;
    const char *since, *group, *summary;
};

/* Case-insensitive. NULL for an unknown name. */
const struct command *command_find(struct bytes name);
/* Finds a container's subcommand; NULL for an unknown name. */
const struct command *command_find_child(const struct command *container, struct bytes name);
/* Also accepts "container|child", as COMMAND INFO does. */
const struct command *command_find_full(struct bytes name);
/* Iterates over all commands, each followed by its subcommands. NULL stands before the first and after the last. */
const struct command *command_next(const struct command *c);
/* A unique index over all commands and subcommands, from 0. */
uint32_t command_number(const struct command *c);
uint32_t command_table_count(void);
const struct command *command_table_at(uint32_t index);

static inline bool command_takes(const struct command *c, uint32_t argc)
{
    return c->arity >= 0 ? argc == (uint32_t)c->arity : argc >= (uint32_t)-c->arity;
}

static inline bool command_may_write(const struct command *c)
{
    return c->flags & COMMAND_WRITE || (c->traits & TRAIT_RUNS_SCRIPT && !(c->flags & COMMAND_READONLY));
}

/* Whether it takes a count and that many keys, like ZUNION. They follow its first key if it has one, as in
 * ZUNIONSTORE. */
static inline bool command_counts_keys(const struct command *c)
{
    return c->flags & COMMAND_MOVABLEKEYS && !(c->traits & TRAIT_RUNS_SCRIPT);
}

/* Whether it may have keys beyond key_last. QUIPU.LIMIT is not MOVABLEKEYS, since its first key is enough to route it,
 * and cluster clients would ask the server for the keys of each call. */
static inline bool command_finds_keys(const struct command *c)
{
    return command_counts_keys(c) || c->traits & TRAIT_CHECKS_LIMIT;
}

/* For command_counts_keys: the index of the argument with the count. */
static inline uint32_t command_count_index(const struct command *c)
{
    return (uint32_t)c->key_first + 1;
}

/* Whether it names keys, other than for a script. */
static inline bool command_has_keys(const struct command *c)
{
    return c->key_first > 0 || command_counts_keys(c);
}

/* The data that a command can touch. */
enum command_scope { SCOPE_NONE, SCOPE_KEYS, SCOPE_ALL };
static inline enum command_scope command_scope(const struct command *c)
{
    if (command_has_keys(c)) return SCOPE_KEYS;
    return c->flags & (COMMAND_WRITE | COMMAND_READONLY) || c->traits & TRAIT_RUNS_SCRIPT ? SCOPE_ALL : SCOPE_NONE;
}

uint32_t command_categories(const struct command *c);

struct command_name {
    char text[2 * COMMAND_NAME_BYTES_MAX + 2];
};
/* "get" or "client|id" */
struct command_name command_full_name(const struct command *c);
/* "GET" or "ID" */
struct command_name command_upper_name(const struct command *c);

#endif
