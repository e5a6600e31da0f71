/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/pipeline.h"

#include "access/password.h"
#include "base/alloc.h"
#include "cli/shard_set.h"
#include "os/clock.h"
#include "resp/session.h"

#include <stdarg.h>
#include <uv.h>

#define REPLY_TIMEOUT_MS 30000
#define LOADING_POLL_MS 100
#define IDLE_MS 500
#define TCP_ADVICE "use a node or the load balancer's TCP (Redis) port"

struct pipeline_shard {
    struct options options;
    struct pipeline connection;
};

size_t pipeline_shard_count(const struct pipeline *p)
{
    return p->shards ? shard_count(p->cluster) : 1;
}

/* Takes over the failure of a shard's connection, if it has one. */
static bool check_shard(struct pipeline *p, size_t shard)
{
    const struct pipeline *connection = &p->shards[shard].connection;
    if (p->failed) return false;
    p->last_shard = shard;
    p->server = p->shards[shard].options.node.text;
    return !connection->failed || pipeline_fail(p, "%s", connection->failure.text);
}

bool pipeline_fail(struct pipeline *p, const char *format, ...)
{
    if (p->failed) return false;
    va_list args;
    va_start(args, format);
    vsnprintf(p->failure.text, sizeof p->failure.text, format, args);
    va_end(args);
    p->failed = true;
    return false;
}

/* Commands. They have the same encoding as a reply that is an array of strings. */

void pipeline_bytes(struct pipeline *p, struct bytes argument)
{
    reply_bulk(p->addressed ? &p->addressed->encoder : &p->encoder, argument);
}

void pipeline_text(struct pipeline *p, const char *argument)
{
    pipeline_bytes(p, bytes_of_text(argument));
}

void pipeline_integer(struct pipeline *p, int64_t argument)
{
    char digits[INT128_TEXT_BYTES];
    pipeline_text(p, int128_text(argument, digits));
}

void pipeline_command(struct pipeline *p, const char *name, size_t arguments)
{
    REQUIRE(!p->shards);
    p->encoder.out = &p->queued;
    reply_array(&p->encoder, arguments + 1);
    pipeline_text(p, name);
}

void pipeline_shard_command(struct pipeline *p, size_t shard, const char *name, size_t arguments)
{
    REQUIRE(shard < pipeline_shard_count(p));
    if (p->shards) {
        buffer_bytes(&p->order, bytes_of(&(uint16_t){ (uint16_t)shard }, sizeof(uint16_t)));
        p = p->addressed = &p->shards[shard].connection;
    }
    pipeline_command(p, name, arguments);
}

void pipeline_key_command(struct pipeline *p, const char *name, size_t arguments, struct bytes key)
{
    pipeline_shard_command(p, p->shards ? shard_of_key(p->cluster, key) : 0, name, arguments);
    pipeline_bytes(p, key);
}

/* Runs the queued commands to their end, and passes the replies to the reader. */
static bool run_queued(struct pipeline *p)
{
    struct buffer replies = { 0 };
    struct session_result result = { 0 };
    for (size_t used = 0; !p->failed && (used < p->queued.len || result.wait); used += result.consumed) {
        resp_session_feed(p->local, bytes_of(p->queued.ptr + used, p->queued.len - used), &replies, &result);
        if (result.close || redisReaderFeed(p->reader, (const char *)replies.ptr, replies.len) != REDIS_OK)
            pipeline_fail(p, "%s", err_text(ERR_NOMEM));
        buffer_clear(&replies);
    }
    buffer_release(&replies);
    return !p->failed;
}

static bool send_queued(struct pipeline *p)
{
    if (p->queued.failed) return pipeline_fail(p, "%s", err_text(ERR_NOMEM));
    if (p->failed || p->queued.len == 0) return !p->failed;
    p->sent_ms = clock_ms();
    p->failed = p->local ? !run_queued(p) : client_stream_send(p->stream, buffer_view(&p->queued)) != ERR_OK;
    buffer_clear(&p->queued);
    return !p->failed;
}

bool pipeline_flush(struct pipeline *p)
{
    if (p->order.failed) return pipeline_fail(p, "%s", err_text(ERR_NOMEM));
    if (!p->shards) return send_queued(p);
    for (size_t i = 0; p->addressed && !p->failed && i < pipeline_shard_count(p); i++)
        if (!send_queued(&p->shards[i].connection)) check_shard(p, i);
    p->addressed = NULL;
    return !p->failed;
}

/* Replies */

static redisReply *read_within(struct pipeline *p, uint32_t timeout_ms)
{
    void *reply = NULL;
    if (!send_queued(p)) return NULL;
    while (redisReaderGetReply(p->reader, &reply) == REDIS_OK) {
        struct bytes received;
        if (reply) return reply;
        REQUIRE(!p->local);
        p->failed = client_stream_receive(p->stream, timeout_ms, &received) != ERR_OK;
        if (p->failed || redisReaderFeed(p->reader, (const char *)received.ptr, received.len) != REDIS_OK) break;
    }
    pipeline_fail(p, "%s does not answer in the Redis protocol: %s", p->server, p->reader->errstr);
    return NULL;
}

redisReply *pipeline_read_owned(struct pipeline *p)
{
    if (!p->shards) return read_within(p, p->reply_timeout_ms);
    if (!pipeline_flush(p)) return NULL;
    const size_t commands = p->order.len / sizeof(uint16_t);
    REQUIRE(p->replies_read < commands);
    const uint16_t shard = ((const uint16_t *)(void *)p->order.ptr)[p->replies_read++];
    if (p->replies_read == commands) p->order.len = p->replies_read = 0;
    struct pipeline *connection = &p->shards[shard].connection;
    redisReply *reply = read_within(connection, connection->reply_timeout_ms);
    check_shard(p, shard);
    return reply;
}

const redisReply *pipeline_read(struct pipeline *p)
{
    freeReplyObject(p->reply);
    p->reply = pipeline_read_owned(p);
    return p->reply;
}

const redisReply *redis_reply_field(const redisReply *map, const char *name)
{
    static const redisReply absent = { 0 };
    for (size_t i = 0; map && i + 1 < map->elements; i += 2)
        if (bytes_equal(redis_reply_bytes(map->element[i]), bytes_of_text(name))) return map->element[i + 1];
    return &absent;
}

bool redis_reply_field_is(const redisReply *map, const char *name, const char *text)
{
    return bytes_equal(redis_reply_bytes(redis_reply_field(map, name)), bytes_of_text(text));
}

bool redis_reply_is_error(const redisReply *reply, const char *code)
{
    return reply && reply->type == REDIS_REPLY_ERROR && strncmp(reply->str, code, strlen(code)) == 0;
}

bool redis_reply_is_strings(const redisReply *reply)
{
    if (!reply || reply->type != REDIS_REPLY_ARRAY) return false;
    for (size_t i = 0; i < reply->elements; i++)
        if (reply->element[i]->type != REDIS_REPLY_STRING) return false;
    return true;
}

bool redis_reply_is_page(const redisReply *reply)
{
    return reply && reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 &&
           reply->element[0]->type == REDIS_REPLY_STRING && redis_reply_is_strings(reply->element[1]);
}

bool redis_reply_is_last_page(const redisReply *page)
{
    return strcmp(page->element[0]->str, "0") == 0;
}

bool pipeline_reject(struct pipeline *p, const char *command, const redisReply *reply)
{
    p->is_loading = redis_reply_is_error(reply, "LOADING");
    if (redis_reply_is_error(reply, "")) return pipeline_fail(p, "%s refused %s: %s", p->server, command, reply->str);
    return pipeline_fail(p, "unexpected reply to %s from %s", command, p->server);
}

const redisReply *pipeline_expect(struct pipeline *p, const char *command, int type)
{
    const redisReply *reply = pipeline_read(p);
    if (!reply || reply->type == type) return reply;
    pipeline_reject(p, command, reply);
    return NULL;
}

bool pipeline_expect_integer(struct pipeline *p, const char *command, int64_t *ret_value)
{
    const redisReply *reply = pipeline_expect(p, command, REDIS_REPLY_INTEGER);
    if (!reply) return false;
    *ret_value = reply->integer;
    return true;
}

bool pipeline_select(struct pipeline *p, uint32_t db)
{
    for (size_t i = 0; i < pipeline_shard_count(p); i++) {
        pipeline_shard_command(p, i, "SELECT", 1);
        pipeline_integer(p, db);
        (void)pipeline_expect(p, "SELECT", REDIS_REPLY_STATUS);
    }
    return !p->failed;
}

bool pipeline_keep_alive(struct pipeline *p)
{
    for (size_t i = 0; i < pipeline_shard_count(p); i++) {
        if (clock_ms() - (p->shards ? &p->shards[i].connection : p)->sent_ms < IDLE_MS) continue;
        pipeline_shard_command(p, i, "PING", 0);
        (void)pipeline_read(p);
    }
    return !p->failed;
}

const redisReply *pipeline_scan_next(struct pipeline_scan *s)
{
    struct pipeline *p = s->pipeline;
    size_t options = 0;
    s->shard += s->reply && redis_reply_is_last_page(s->reply); /* its cursor, 0, starts the next shard */
    if (p->failed || s->shard == (s->key.ptr ? 1 : pipeline_shard_count(p))) return NULL;
    while (options < sizeof s->options / sizeof *s->options && s->options[options].len > 0) options++;
    if (s->key.ptr)
        pipeline_key_command(p, s->command, 2 + options, s->key);
    else
        pipeline_shard_command(p, s->shard, s->command, 1 + options);
    pipeline_text(p, s->reply ? s->reply->element[0]->str : "0");
    for (size_t i = 0; i < options; i++) pipeline_bytes(p, s->options[i]);
    freeReplyObject(s->reply);
    s->reply = pipeline_read_owned(p);
    return redis_reply_is_page(s->reply) ? s->reply->element[1] : NULL;
}

bool pipeline_scan_end(struct pipeline_scan *s)
{
    if (!redis_reply_is_page(s->reply)) pipeline_reject(s->pipeline, s->command, s->reply);
    freeReplyObject(s->reply);
    return !s->pipeline->failed;
}

/* Connecting */

static bool log_in(struct pipeline *p, struct bytes user, struct bytes password)
{
    pipeline_command(p, "AUTH", user.len > 0 ? 2 : 1);
    if (user.len > 0) pipeline_bytes(p, user);
    pipeline_bytes(p, password);
    const size_t len = p->queued.len;
    (void)pipeline_expect(p, "the login", REDIS_REPLY_STATUS);
    secret_wipe(p->queued.ptr, len);
    return !p->failed;
}

/* hiredis names the first byte of a reply that it cannot parse. Some proxies send no status line. */
static void advise_tcp_port(struct pipeline *p)
{
    const struct failure cause = p->failure;
    p->failed = false;
    p->was_dropped = !strstr(p->reader->errstr, "\"H\"");
    if (!p->was_dropped)
        pipeline_fail(p, "%s speaks only HTTP; " TCP_ADVICE, p->server);
    else
        pipeline_fail(p, "%s; if it is an HTTP proxy, " TCP_ADVICE, cause.text);
}

static bool greet(struct pipeline *p, const struct pipeline_target *target)
{
    pipeline_command(p, "PING", 0);
    redisReply *reply = read_within(p, CLIENT_TIMEOUT_MS);
    const bool needs_login = redis_reply_is_error(reply, "NOAUTH");
    p->needs_http = !reply;
    if (!reply && !target->login_hint) advise_tcp_port(p);
    if (redis_reply_is_error(reply, "") && !needs_login && !redis_reply_is_error(reply, "NOPERM"))
        pipeline_reject(p, "the connection", reply);
    freeReplyObject(reply);
    if (p->failed) return false;
    const struct caller *c = target->caller;
    const bool is_node = !target->login_hint;
    if (!needs_login && (is_node || c->user.len == 0)) return true;
    if (is_node && !c->authorization)
        return pipeline_fail(p, "%s requires a login; pass --user and --password-file", p->server);
    if (!is_node && c->password.len == 0)
        return pipeline_fail(p, "%s requires a password; %s", p->server, target->login_hint);
    return log_in(p, c->user, c->password);
}

static bool open_once(struct pipeline *p, const struct pipeline_target *target)
{
    int64_t keys;
    *p = (struct pipeline){ .server = target->server->text, .reader = redisReaderCreate() };
    p->reply_timeout_ms = target->reply_timeout_ms > 0 ? target->reply_timeout_ms : REPLY_TIMEOUT_MS;
    if (!p->reader) return pipeline_fail(p, "%s", err_text(ERR_NOMEM));
    p->failed = client_stream_open(target->server, target->caller, &p->failure, &p->stream) != ERR_OK;
    if (p->failed || !greet(p, target)) return false;
    pipeline_command(p, "QUIPU.LOCAL", 0);
    (void)pipeline_read(p);           /* Redis and older nodes refuse it, and redirect no key that they hold */
    pipeline_command(p, "DBSIZE", 0); /* unlike PING, it fails during the initial sync */
    return pipeline_expect_integer(p, "DBSIZE", &keys);
}

static bool open_local(struct pipeline *p, const struct service *service)
{
    static const struct peer_info peer = { .id = 1 };
    *p = (struct pipeline){ .server = "the saved data",
                            .local = resp_session_new(service, &peer),
                            .reader = redisReaderCreate() };
    return (p->local && p->reader) || pipeline_fail(p, "%s", err_text(ERR_NOMEM));
}

bool pipeline_open(struct pipeline *p, const struct pipeline_target *target)
{
    if (target->local) return open_local(p, target->local);
    const uint64_t until_ms = clock_ms() + CLIENT_TIMEOUT_MS;
    while (!open_once(p, target) && p->is_loading && clock_ms() < until_ms) {
        pipeline_close(p);
        uv_sleep(LOADING_POLL_MS);
    }
    return !p->failed;
}

bool pipeline_open_shards(struct pipeline *p, const struct options *cluster, uint32_t reply_timeout_ms)
{
    REQUIRE(spans_shards(cluster));
    *p = (struct pipeline){ .server = cluster->node.text,
                            .cluster = cluster,
                            .shards = mem_alloc_zero(shard_count(cluster), sizeof *p->shards) };
    if (!p->shards) return pipeline_fail(p, "%s", err_text(ERR_NOMEM));
    for (size_t i = 0; i < shard_count(cluster) && !p->failed; i++) {
        struct pipeline_shard *shard = &p->shards[i];
        const struct pipeline_target target = { &shard->options.node, &cluster->caller,
                                                .reply_timeout_ms = reply_timeout_ms };
        p->last_shard = i;
        p->failed = !shard_select(cluster, i, &shard->options, &p->failure);
        if (!p->failed && !pipeline_open(&shard->connection, &target)) check_shard(p, i);
    }
    return !p->failed;
}

static void close_connection(struct pipeline *p)
{
    freeReplyObject(p->reply);
    client_stream_close(p->stream);
    resp_session_free(p->local);
    if (p->reader) redisReaderFree(p->reader);
    buffer_release(&p->queued);
}

void pipeline_close(struct pipeline *p)
{
    for (size_t i = 0; p->shards && i < pipeline_shard_count(p); i++) close_connection(&p->shards[i].connection);
    close_connection(p);
    mem_free(p->shards);
    buffer_release(&p->order);
    *p = (struct pipeline){ 0 };
}
