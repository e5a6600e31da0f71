/* SPDX-License-Identifier: Apache-2.0 */
/* pipeline: a blocking, pipelined RESP connection to Redis or a node. hiredis parses the replies. The transport is
 * client.h, because hiredis has no TLS in Debian 12, and later versions would add a second TLS library.
 *
 * A pipeline to a sharded cluster has a connection to each shard. A command goes to the shard of its key, and the
 * replies are read in the order of the commands.
 *
 * After the first failure, every call fails and `failure` keeps the cause. */
#ifndef QUIPU_CLI_TRANSFER_PIPELINE_H
#define QUIPU_CLI_TRANSFER_PIPELINE_H

#include "cli/options.h"
#include "resp/reply.h"

#include <hiredis/hiredis.h>

#define REDIS_INTEGER_BYTES_MAX 20

struct resp_session;
struct service;

struct pipeline_target {
    const struct endpoint *server;
    const struct caller *caller; /* TLS and the credentials */
    uint32_t reply_timeout_ms;   /* 0: 30 s */
    const char *login_hint;      /* how to supply credentials; NULL for a node */
    const struct service *local; /* in place of all the above: data in this process (saved_data.h) */
};

struct pipeline {
    const char *server;
    struct client_stream *stream;
    struct resp_session *local; /* in place of the stream */
    redisReader *reader;
    redisReply *reply; /* the last one that was read */
    struct buffer queued;
    struct reply encoder; /* writes to `queued` */
    uint64_t sent_ms;
    uint32_t reply_timeout_ms;
    bool failed, is_loading;
    bool needs_http;  /* pipeline_open connected, but got no RESP reply */
    bool was_dropped; /* likewise, and no HTTP response either */
    struct failure failure;

    /* Only for a sharded cluster */
    const struct options *cluster;
    struct pipeline_shard *shards;
    struct pipeline *addressed; /* gets the command that is being queued */
    struct buffer order;        /* for each command, the index of its shard as a uint16_t */
    size_t replies_read;        /* of those */
    size_t last_shard;          /* which gave the last reply, or has failed */
};

/* Connects, logs in and waits briefly for a server that is loading. Call pipeline_close also after false. */
MUST_USE bool pipeline_open(struct pipeline *p, const struct pipeline_target *target);
/* The same for a node in each shard, if the options span shards. They must outlive the pipeline. */
MUST_USE bool pipeline_open_shards(struct pipeline *p, const struct options *cluster, uint32_t reply_timeout_ms);
void pipeline_close(struct pipeline *p);
size_t pipeline_shard_count(const struct pipeline *p); /* at least 1 */
/* Returns false. */
bool pipeline_fail(struct pipeline *p, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* These queue a command, whose arguments must follow. `arguments` includes the key, which is the first. A sharded
 * cluster takes only the first two. */
void pipeline_key_command(struct pipeline *p, const char *name, size_t arguments, struct bytes key);
void pipeline_shard_command(struct pipeline *p, size_t shard, const char *name, size_t arguments);
void pipeline_command(struct pipeline *p, const char *name, size_t arguments);
void pipeline_bytes(struct pipeline *p, struct bytes argument);
void pipeline_text(struct pipeline *p, const char *argument);
void pipeline_integer(struct pipeline *p, int64_t argument);
MUST_USE bool pipeline_flush(struct pipeline *p);

/* Flushes, and returns the next reply, or NULL. The reply is valid until the next is read or the pipeline is closed. */
const redisReply *pipeline_read(struct pipeline *p);
/* The same, but a reply of another type is a failure of `command`. */
const redisReply *pipeline_expect(struct pipeline *p, const char *command, int type);
MUST_USE bool pipeline_expect_integer(struct pipeline *p, const char *command, int64_t *ret_value);
/* Like pipeline_read, for a reply that must last longer. The caller frees it with freeReplyObject. */
MUST_USE redisReply *pipeline_read_owned(struct pipeline *p);
/* Fails because of this reply. Returns false. */
bool pipeline_reject(struct pipeline *p, const char *command, const redisReply *reply);
/* No reply may be outstanding. */
MUST_USE bool pipeline_select(struct pipeline *p, uint32_t db);
/* Pings a connection that has been idle. No reply may be outstanding. */
MUST_USE bool pipeline_keep_alive(struct pipeline *p);

/* Follows the cursor of a command such as SCAN. The caller sets the first group. */
struct pipeline_scan {
    struct pipeline *pipeline;
    const char *command;
    struct bytes key;        /* precedes the cursor; without one, every shard is scanned */
    struct bytes options[6]; /* follow the cursor, up to the first empty one */

    size_t shard;
    redisReply *reply; /* the last one */
};
/* The strings of the next page, until the next call. NULL at the end, after a failure, or if s->reply is no page. */
const redisReply *pipeline_scan_next(struct pipeline_scan *s);
/* Frees s->reply, which fails the pipeline if it is no page. False if the pipeline has failed. */
bool pipeline_scan_end(struct pipeline_scan *s);

/* A value in an array of names and values, which may be NULL. An absent one is all zeroes. */
const redisReply *redis_reply_field(const redisReply *map, const char *name);
bool redis_reply_field_is(const redisReply *map, const char *name, const char *text);
bool redis_reply_is_error(const redisReply *reply, const char *code);
bool redis_reply_is_strings(const redisReply *reply);
/* The reply to SCAN or HSCAN: a cursor, and an array of strings. */
bool redis_reply_is_page(const redisReply *reply);
bool redis_reply_is_last_page(const redisReply *page);
static inline struct bytes redis_reply_bytes(const redisReply *reply)
{
    return bytes_of(reply->str, reply->len);
}

#endif
