/* SPDX-License-Identifier: Apache-2.0 */
/* handler: the session, the request and the helpers that command handlers use. Private to resp. */
#ifndef QUIPU_RESP_HANDLER_H
#define QUIPU_RESP_HANDLER_H

#include "base/bytes.h"
#include "command/admission.h"
#include "command/counter.h"
#include "resp/clients.h"
#include "resp/held_replies.h"
#include "resp/incremental.h"
#include "resp/parser.h"
#include "resp/reply.h"
#include "resp/session.h"
#include "resp/table.h"
#include "resp/topology/redirect.h"

#include <stdbool.h>
#include <stdint.h>

/* Reported to clients that check the server version. INFO also shows Quipu's own. */
#define REDIS_VERSION "7.2.4"
#define REDIS_VERSION_NUMBER 0x070204

/* CLIENT REPLY. */
enum reply_mode { REPLY_ON, REPLY_SKIP_NEXT, REPLY_SKIP, REPLY_OFF };

typedef void resp_finish(struct resp_session *s);

/* A command whose reply comes later, because it is blocked or runs in slices. The commands after it wait. */
struct pause {
    bool waits;
    bool repeats;        /* the command stays in the input and runs again after the wait */
    bool is_silent;      /* CLIENT REPLY suppresses the reply */
    resp_finish *finish; /* writes the reply of a blocked command */
    uint8_t version;     /* protocol version requested by a HELLO that waits for its login */
    bool sets_name;      /* that HELLO has SETNAME */
    struct buffer name;  /* its argument, which applies only if the login succeeds */
};

struct resp_session {
    struct command_context context;
    const struct service *service; /* short for context.service */
    struct parser parser;
    struct reply reply; /* writes to the output buffer of the current feed */
    struct client client;
    bool is_abandoned;                  /* the client has gone, so replies are discarded */
    uint64_t first_commit, last_commit; /* the first nonzero and the highest wait_commit so far, for WAIT */
    uint64_t commands;                  /* executed and not yet added to the statistics */
    uint64_t input_bytes;               /* size of the current feed */
    struct bytes input;                 /* its part from the start of the current batch on */
    uint32_t sample_limit;              /* for SAMPLE_REQUESTS; refreshed at least once per feed */
    enum reply_mode mode;
    enum consistency consistency;        /* QUIPU.CONSISTENCY */
    const struct command *last;          /* the last command executed */
    uint64_t last_calls, errors_counted; /* its unflushed consecutive calls; errors already attributed */
    bool times_all, times_long;          /* for SLOWLOG: time all commands, or those that may take long */
    bool admits_all;                     /* in this feed, because of the node's state or of a strict command */
    bool may_defer;                      /* admits_all or command_needs_turn: one test on the hot path */
    bool is_script_call;                 /* the running command comes from redis.call */
    bool is_monitored;                   /* a monitor existed when this input arrived */
    bool needs_slow_path;                /* for timing, a monitor, a restricted user, key locks or a limit */
    bool has_synced_scripts;             /* the retried command has already waited for the peers */
    bool close;                          /* nothing more is read or executed */
    struct pause pause;
    struct held_replies held;
    struct incremental incremental;
    struct redirect redirect;
    struct subscriptions *subscriptions; /* NULL: it has never subscribed */
    struct monitor *monitor;             /* NULL: it has not sent MONITOR */
    struct transaction *transaction;     /* NULL: there is neither a MULTI nor a WATCH */
};

static inline struct resp_session *session_of(struct command_context *context)
{
    _Static_assert(offsetof(struct resp_session, context) == 0, "a session starts with its context");
    return (struct resp_session *)context;
}

/* One command of a batch. Its arguments are valid until the batch ends. */
struct request {
    const uint8_t *base;
    const struct span *spans;
    uint32_t argc;
    const struct command *command;
    uint64_t hash; /* of the key, if the command has exactly one; otherwise 0 */
    size_t end;    /* where the command ends in the batch's input */
};

static inline struct bytes request_arg(const struct request *q, uint32_t index)
{
    return bytes_of(q->base + q->spans[index].at, q->spans[index].len);
}

/* The key of a command that has exactly one, as its first argument. */
static inline struct key request_key(const struct request *q)
{
    return (struct key){ request_arg(q, 1), q->hash };
}

/* The request's command or subcommand; NULL if it is unknown. */
static inline const struct command *request_resolve(const struct request *q)
{
    const struct command *c = q->command;
    return c && c->children && q->argc > 1 ? command_find_child(c, request_arg(q, 1)) : c;
}

/* Looks the command up, and hashes its key if it has exactly one. */
static inline void request_prepare(struct resp_session *s, struct request *q, const struct span *spans)
{
    q->spans = spans;
    q->hash = 0;
    q->command = command_find(request_arg(q, 0));
    bool has_one_key = q->command && q->command->key_first == 1 && q->command->key_last == 1 && q->argc > 1;
    if (!has_one_key || spans[1].len > NAME_BYTES_MAX) return;
    s->needs_slow_path |= (q->command->traits & TRAIT_CHECKS_LIMIT) != 0;
    q->hash = command_hash(&s->context, request_arg(q, 1));
}

/* As request_prepare, for a request that differs from `previous` only in the bytes of its last argument. */
static inline void request_prepare_similar(struct resp_session *s, struct request *q, const struct span *spans,
                                           const struct request *previous)
{
    if (q->argc <= 2 && previous->hash == 0) { /* the last argument may be the command name, or not a key */
        request_prepare(s, q, spans);
        return;
    }
    q->spans = spans;
    q->command = previous->command;
    q->hash = previous->hash;
    if (q->argc > 2) return; /* the key precedes the last argument */
    q->hash = command_hash(&s->context, request_arg(q, 1));
}

/* Case-insensitive; word must be in lower case. */
static inline bool arg_is(struct bytes arg, const char *word)
{
    return bytes_equal_folded(arg, word);
}

/* Whether the word is among the arguments after the key or subcommand. */
static inline bool request_has_word(const struct request *q, const char *word)
{
    for (uint32_t i = 2; i < q->argc; i++) {
        if (arg_is(request_arg(q, i), word)) return true;
    }
    return false;
}

/* Whether the argument is a user name or password, which must not be logged or queued. */
static inline bool request_arg_is_secret(const struct request *q, uint32_t index)
{
    if (q->command->traits & TRAIT_CREDENTIALS) return index > 0;
    return q->command->traits & TRAIT_AUTH_OPTION && ((index > 2 && arg_is(request_arg(q, index - 1), "auth")) ||
                                                      (index > 3 && arg_is(request_arg(q, index - 2), "auth")));
}

static inline void reply_syntax_error(struct resp_session *s)
{
    reply_error(&s->reply, "ERR syntax error");
}

/* For a number of arguments that the arity in the command's row cannot rule out. */
static inline void reply_arity_error(struct resp_session *s, const struct request *q)
{
    reply_errorf(&s->reply, "ERR wrong number of arguments for '%s' command", q->command->name);
}

/* `started` is the result of a blocking call (command/blocked.h). Replies with its error, or pauses the session and
 * calls finish once the result is ready. */
static inline void session_block(struct resp_session *s, enum err started, resp_finish *finish)
{
    if (started != ERR_OK) reply_errorf(&s->reply, "ERR %s", err_text(started));
    s->pause.waits = started == ERR_OK;
    s->pause.is_silent = false;
    s->pause.finish = finish;
}

/* Two common values for `finish`. After the first, the command is parsed and dispatched again. */
static inline void session_retry(struct resp_session *s)
{
    s->pause.repeats = false;
}
static inline void session_reply_ok(struct resp_session *s)
{
    reply_ok(&s->reply);
}

/* Wall-clock time. The elapsed time is 0 if the clock stepped back. */
static inline uint64_t session_now_us(const struct resp_session *s)
{
    return s->service->ops->wall_us(s->service->server);
}
static inline uint64_t session_us_since(const struct resp_session *s, uint64_t start_us)
{
    const uint64_t now_us = session_now_us(s);
    return now_us > start_us ? now_us - start_us : 0;
}

/* Validates and stores a client's name or library info; `label` names it in errors. False after an error reply. */
bool client_set_label(struct resp_session *s, struct buffer *text, struct bytes value, const char *label);
/* Publishes the session's state for CLIENT LIST. c is the last command. */
void client_publish(struct resp_session *s, const struct command *c);

/* The handlers that table.c refers to. */
command_handler command_ping, command_echo, command_quit, command_reject_http, command_hello, command_auth,
    command_reset, command_select;
command_handler client_id, client_list, client_kill, client_getname, client_setname, client_setinfo, client_info,
    client_reply, client_switch /* NO-EVICT and NO-TOUCH */;
command_handler command_all, command_count, command_info, command_docs, command_list, command_getkeys,
    command_help /* of any container */;
command_handler server_info, server_time, server_dbsize, config_get, config_set, config_resetstat, config_rewrite;
command_handler server_save, server_bgsave, server_lastsave, server_shutdown, acl_whoami, keys_memory, quipu_verify;
command_handler quipu_peers, quipu_join, quipu_cluster, quipu_forget, quipu_leave, quipu_drain, quipu_explain;
command_handler counter_incr, counter_decr, counter_incrby, counter_decrby, counter_increx, counter_get, counter_mget,
    counter_exists, counter_incrbyfloat;
command_handler text_strlen, text_getrange, text_append, text_setrange;
command_handler assign_set, assign_setnx, assign_setex, assign_psetex, assign_getset, assign_getdel, assign_getex,
    assign_mset, assign_msetnx;
command_handler expiry_expire, expiry_pexpire, expiry_expireat, expiry_pexpireat, expiry_persist, expiry_ttl,
    expiry_pttl, expiry_expiretime, expiry_pexpiretime;
command_handler keys_del, keys_type, keys_encoding, keys_flush, keys_flushdb, keys_rename, keys_renamenx, keys_copy;
command_handler hash_hincrby, hash_hsetnx, hash_hmset, hash_hgetall, hash_hkeys, hash_hvals, hash_hincrbyfloat,
    hash_hstrlen, hash_hrandfield;
command_handler command_wait, command_waitaof;
command_handler slowlog_get, slowlog_len, slowlog_reset, latency_latest, latency_history, latency_reset,
    command_monitor;
command_handler command_multi, command_exec, command_discard, command_watch, command_unwatch;
command_handler pubsub_subscribe, pubsub_psubscribe, pubsub_unsubscribe, pubsub_punsubscribe, pubsub_publish;
command_handler pubsub_channels, pubsub_numsub, pubsub_numpat;
command_handler scan_scan, scan_hscan, scan_keys, scan_randomkey;

#endif
