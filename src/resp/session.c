/* SPDX-License-Identifier: Apache-2.0 */
/* Commands run in batches: up to 64 are parsed, their keys are hashed and prefetched, and then they are executed in
 * order. That overlaps the cache misses of later commands with the execution of earlier ones.
 *
 * A command that blocks or runs in slices ends its batch. The input after it is parsed again once it has replied. */
#include "resp/session.h"

#include "base/alloc.h"
#include "command/connection.h"
#include "command/members.h"
#include "resp/admission.h"
#include "resp/call.h"
#include "resp/claims.h"
#include "resp/commands/counter.h"
#include "resp/commands/login.h"
#include "resp/commands/scan.h"
#include "resp/consistency.h"
#include "resp/diagnostics/unsupported.h"
#include "resp/handler.h"
#include "resp/locking.h"
#include "resp/lookahead.h"
#include "resp/pubsub/subscriptions.h"
#include "resp/transaction.h"

#include <stdio.h>

#define PIPELINE_COMMANDS_MAX PREFETCH_COUNT_MAX
#define FEED_BYTES_MAX (64u * 1024)      /* input per call; a command that starts within it is executed whole */
#define FEED_OUT_BYTES_MAX (256u * 1024) /* output per call; bounds small commands with large replies */

struct pipeline {
    struct request requests[PIPELINE_COMMANDS_MAX];
    uint32_t first[PIPELINE_COMMANDS_MAX]; /* each request's first span; the spans may move during parsing */
    uint32_t count;
    size_t bytes; /* input that the whole batch consumes */
    enum parsed end;
};

struct resp_session *resp_session_new_unlisted(const struct service *service, const struct peer_info *peer)
{
    struct resp_session *s = mem_alloc_zero(1, sizeof *s);
    if (!s) return NULL;
    s->service = service;
    s->context = (struct command_context){ .service = service, .peer = peer };
    command_seed_tickets(&s->context);
    s->reply.version = 2;
    s->consistency = service->consistency;
    s->client.peer = peer;
    s->redirect.demotions = atomic_load(&service->resp->failover.demotions);
    login_begin(s);
    return s;
}

struct resp_session *resp_session_new(const struct service *service, const struct peer_info *peer)
{
    struct resp_session *s = resp_session_new_unlisted(service, peer);
    if (s) clients_add(&service->resp->clients, &s->client);
    return s;
}

bool resp_session_must_finish(const struct resp_session *s)
{
    return s->context.has_atomic_writes || s->context.jobs || s->incremental.flush.cells.is_under_way ||
           s->incremental.must_finish;
}

bool resp_session_can_move(const struct resp_session *s)
{
    return command_context_is_idle(&s->context) && !s->pause.waits && !s->incremental.slice && !s->subscriptions &&
           !s->monitor && !s->transaction;
}

void resp_session_move(struct resp_session *s, const struct service *service)
{
    s->service = s->context.service = service;
}

void resp_session_abandon(struct resp_session *s)
{
    s->is_abandoned = true;
}

void resp_session_set_wake(struct resp_session *s, resp_wake *wake, void *context)
{
    s->context.blocked.wake = wake;
    s->context.blocked.wake_context = context;
}

void resp_session_free(struct resp_session *s)
{
    if (!s) return;
    blocked_cancel(&s->context.blocked);
    incremental_release(s);
    subscriptions_release(s);
    monitor_stop(s);
    transaction_discard(s);
    command_end_client(&s->context);
    held_replies_release(&s->held);
    clients_remove(&s->service->resp->clients, &s->client);
    parser_release(&s->parser);
    buffer_release(&s->pause.name);
    mem_free(s);
}

/* For WAIT, which covers all earlier commands of the connection. */
static void record_wait_commit(struct resp_session *s)
{
    if (s->context.wait_commit > s->last_commit) s->last_commit = s->context.wait_commit;
    if (s->first_commit == 0) s->first_commit = greater(s->context.wait_commit, s->context.skipped_commit);
}

/* --- Dispatch --- */

static void reply_unknown(struct resp_session *s, const struct request *q)
{
    char args[192]; /* 128 bytes are shown, plus the quotes and space of the last argument */
    size_t len = 0;
    for (uint32_t i = 1; i < q->argc && len < 128; i++) {
        struct bytes arg = request_arg(q, i);
        int shown = reply_shown(arg, 128 - len);
        int wrote = snprintf(args + len, sizeof args - len, "'%.*s' ", shown, (const char *)arg.ptr);
        REQUIRE(wrote > 0 && (size_t)wrote < sizeof args - len);
        len += (size_t)wrote;
    }
    args[len] = 0;
    struct bytes name = request_arg(q, 0);
    report_unsupported_command(s, name);
    reply_errorf(&s->reply, "ERR unknown command '%.*s', with args beginning with: %s", reply_shown(name, 128),
                 (const char *)name.ptr, args);
}

/* Returns the start of the error reply to a refused command. Refusing EXEC discards its transaction. */
static const char *refuse(struct resp_session *s, const struct command *c)
{
    if (!(c->traits & TRAIT_RUNS_QUEUE)) return "ERR";
    transaction_discard(s);
    return "EXECABORT Transaction discarded because of:";
}

static void reply_arity(struct resp_session *s, const struct command *c)
{
    reply_errorf(&s->reply, "%s wrong number of arguments for '%s' command", refuse(s, c), command_full_name(c).text);
}

static void reply_unknown_child(struct resp_session *s, const struct request *q)
{
    struct bytes child = request_arg(q, 1);
    reply_errorf(&s->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.", reply_shown(child, 128),
                 (const char *)child.ptr, command_upper_name(q->command).text);
}

/* A subscribed RESP2 client could not distinguish a reply from a message. True after an error reply. */
static bool is_refused_while_subscribed(struct resp_session *s, const struct command *c)
{
    if (s->reply.version >= 3 || !session_is_subscribed(s) || c->traits & TRAIT_WHILE_SUBSCRIBED) return false;
    reply_errorf(&s->reply,
                 "%s Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in "
                 "this context",
                 refuse(s, c), command_full_name(c).text);
    return true;
}

/* Returns the command or subcommand to run; NULL after an error reply. */
static const struct command *command_resolve(struct resp_session *s, const struct request *q)
{
    const struct command *c = request_resolve(q);
    if (command_has_forwarded(&s->context)) return c; /* it has passed the checks below, and may have run */
    if (!c && q->command)
        reply_unknown_child(s, q);
    else if (!c)
        reply_unknown(s, q);
    else if (!command_takes(c, q->argc))
        reply_arity(s, c);
    else if ((s->service->resp->access && !login_permits(s, q, c)) ||
             (s->service->shard_table && redirect_refuses_keys(s, q, c)) ||
             (s->redirect.view && redirect_refuses(s, q, c)))
        return NULL;
    else if (!s->subscriptions || !is_refused_while_subscribed(s, c))
        return c;
    return NULL;
}

/* After the error reply to a command that has not run. */
static void count_rejection(struct resp_session *s, const struct request *q)
{
    s->errors_counted = s->reply.errors;
    if (q->command) count_add(&s->service->command_stats->commands[command_number(q->command)].rejected, 1);
    if (s->transaction) transaction_mark_failed(s);
    command_drop_pages(&s->context); /* it may have waited for them */
    command_end_forward(&s->context);
}

/* Refusing EXEC discards its transaction. NOREPLICAS and CLUSTERDOWN keep their codes, by which clients know that they
 * may retry. */
static void reply_not_admitted(struct resp_session *s, const struct command *c, enum request_verdict verdict)
{
    const char *start = refuse(s, c);
    if (verdict == ADMIT_NO_MEMORY)
        reply_refused(s, ERR_NOMEM);
    else if (verdict == ADMIT_NO_REPLICAS || verdict == ADMIT_SHARD_DOWN || verdict == ADMIT_UNCONFIRMED)
        reply_error(&s->reply, command_refusal_text(&s->context, verdict));
    else
        reply_errorf(&s->reply, "%s %s", verdict == ADMIT_LOADING || verdict == ADMIT_UNDECIDED ? "LOADING" : start,
                     command_refusal_text(&s->context, verdict));
}

/* False: the request waits, or has been refused. */
__attribute__((noinline)) static bool is_admitted(struct resp_session *s, const struct request *q,
                                                  const struct command *c)
{
    const enum request_verdict verdict = request_admit(s, q, c);
    if (verdict == ADMIT_RUN || verdict == ADMIT_WAIT) return verdict == ADMIT_RUN;
    session_flush_calls(s);
    reply_not_admitted(s, c, verdict);
    count_rejection(s, q);
    return false;
}

static void queue_or_call(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (c->flags & COMMAND_NO_MULTI && transaction_length(s) >= 0) {
        reply_error(&s->reply, "ERR Command not allowed inside a transaction");
        count_rejection(s, q);
    } else if (transaction_length(s) >= 0 && scan_awaits_page(s, q, c)) {
        session_note_call(s, c);
        consistency_repeat_later(s);
    } else if (s->transaction && transaction_try_queue(s, q, c)) {
        s->last = c;
    } else {
        command_call(s, q, c);
    }
}

static void command_run_slow_path(struct resp_session *s, const struct request *q)
{
    session_flush_calls(s);
    const struct command *c = command_resolve(s, q);
    if (!c) {
        count_rejection(s, q);
        command_release_keys(&s->context); /* it may have waited for them */
        return;
    }
    if (!command_needs_admission(c) || is_admitted(s, q, c)) {
        queue_or_call(s, q, c);
        if (s->incremental.slice || s->context.claim.state == CLAIM_WOKEN) claims_end_dispatch(s, q, c);
    }
    key_locks_release(s->service);
    s->needs_slow_path |= key_locks_are_on(s->service); /* scripts and EXEC may switch locking on */
}

/* Also refreshes the sample limit, which can fall during a long pipeline. */
__attribute__((noinline)) static void sample_key(struct resp_session *s, const struct request *q)
{
    if (!s->pause.repeats) command_sample_key(&s->context, SAMPLE_REQUESTS, request_arg(q, 1));
    s->sample_limit = sample_limit(s->service->sample, SAMPLE_REQUESTS);
}

/* A plain request skips admission while nothing could hold or refuse it. */
__attribute__((always_inline)) static inline void command_run(struct resp_session *s, const struct request *q)
{
    const struct command *c = q->command;
    const bool is_plain =
        q->hash != 0 && !s->subscriptions && !s->transaction && !s->needs_slow_path && command_takes(c, q->argc);
    if (__builtin_expect(s->may_defer, 0)) {
        held_replies_close(s);
        if (is_plain && !is_admitted(s, q, c)) return;
    }
    if (__builtin_expect(is_plain, 1)) {
        session_note_call(s, c);
        c->handler(s, q);
        if (__builtin_expect(s->incremental.slice != NULL, 0)) claims_end_dispatch(s, q, c);
        if (__builtin_expect(command_draw_ticket(&s->context, SAMPLE_REQUESTS) <= s->sample_limit, 0)) sample_key(s, q);
    } else {
        command_run_slow_path(s, q);
    }
}

/* The SUBSCRIBE family confirms with a push, or an array in RESP2. An error or QUEUED is an ordinary reply. */
static bool has_pushed(const struct resp_session *s, const struct request *q, size_t len)
{
    const struct buffer *out = s->reply.out;
    return q->command && q->command->flags & COMMAND_PUBSUB && q->command->flags & COMMAND_NOSCRIPT && !out->failed &&
           out->len > len && (out->ptr[len] == '>' || out->ptr[len] == '*');
}

/* Under CLIENT REPLY OFF or SKIP: discards the command's output, unless the command turns replies back on. */
static void command_run_silent(struct resp_session *s, const struct request *q)
{
    size_t len = s->reply.out->len;
    uint64_t saved_commit = s->context.wait_commit;
    if (s->mode == REPLY_SKIP_NEXT) s->mode = REPLY_SKIP;
    command_run(s, q);
    if (s->mode == REPLY_ON) return;
    if (!has_pushed(s, q, len)) s->reply.out->len = len; /* pushes are never suppressed */
    record_wait_commit(s);
    s->context.wait_commit = saved_commit;
    s->pause.is_silent = true;
    if (s->mode == REPLY_SKIP) s->mode = REPLY_ON;
}

/* --- Batches --- */

static void pipeline_read(struct resp_session *s, struct bytes input, struct pipeline *p)
{
    struct parser *parser = &s->parser;
    struct parsed_command found = { 0 };
    p->count = 0;
    p->bytes = 0;
    p->end = PARSED_EMPTY;
    do {
        const uint8_t *at = p->bytes > 0 ? input.ptr + p->bytes : input.ptr; /* input.ptr is NULL for empty input */
        const struct bytes rest = bytes_of(at, input.len - p->bytes);
        const bool is_similar = p->end == PARSED_COMMAND && parser_is_similar(parser, rest, &found);
        if (is_similar)
            found.base = rest.ptr;
        else
            p->end = parser_next(parser, rest, &found);
        if (p->end >= PARSED_PARTIAL) break;
        p->bytes += found.bytes;
        if (p->end == PARSED_EMPTY) continue;
        struct request *q = &p->requests[p->count];
        q->base = found.base;
        q->argc = found.argc;
        q->end = p->bytes;
        p->first[p->count++] = found.first;
        if (is_similar)
            request_prepare_similar(s, q, parser->spans + found.first, q - 1);
        else
            request_prepare(s, q, parser->spans + found.first);
    } while (p->end != PARSED_INLINE && p->count < PIPELINE_COMMANDS_MAX && p->bytes < FEED_BYTES_MAX);
}

/* For an unauthenticated client: ends the batch before the first command that exceeds the limits. If an earlier command
 * logs in, the rest is parsed again. */
static void pipeline_limit(struct resp_session *s, struct pipeline *p)
{
    const uint32_t arrays = p->count - (p->end == PARSED_INLINE); /* an inline command has its own limit */
    uint32_t i = 0;
    while (i < arrays && parser_limit(&s->parser, p->first[i], p->requests[i].argc)) i++;
    if (i == arrays && parser_limit_rest(&s->parser)) return;
    if (i < arrays) p->count = i;
    p->end = PARSED_ERROR;
}

/* Whether the request has one key, and it differs from that of the previous request. */
static inline bool has_new_key(const struct pipeline *p, uint32_t i)
{
    const uint64_t hash = p->requests[i].hash;
    return hash != 0 && (i == 0 || hash != p->requests[i - 1].hash);
}

/* Clears the hash of each request that this shard will refuse, which sends it down the slow path. */
static void pipeline_route(const struct resp_session *s, struct pipeline *p)
{
    const struct shard_table *table = s->service->shard_table;
    uint64_t own_hash = 0; /* of the last key that was found to belong here */
    for (uint32_t i = 0; i < p->count; i++) {
        struct request *q = &p->requests[i];
        if (q->hash == 0) continue;
        q->spans = s->parser.spans + p->first[i];
        if (q->command->flags & COMMAND_MOVABLEKEYS) {
            if (redirect_is_misrouted(s, q)) q->hash = 0;
        } else if (q->hash == own_hash || shard_table_owns(table, routing_key_slot(request_arg(q, 1)))) {
            own_hash = q->hash;
        } else {
            q->hash = 0;
        }
    }
}

/* As request_arg, before pipeline_execute has updated the request's spans. */
static inline struct bytes pipeline_arg(const struct resp_session *s, const struct pipeline *p, uint32_t i,
                                        uint32_t index)
{
    const struct span *span = &s->parser.spans[p->first[i] + index];
    return bytes_of(p->requests[i].base + span->at, span->len);
}

static void pipeline_prefetch(const struct resp_session *s, const struct pipeline *p)
{
    uint64_t hashes[PIPELINE_COMMANDS_MAX];
    uint32_t count = 0;
    if (p->count < 4) return;
    for (uint32_t i = 0; i < p->count; i++) {
        const struct request *q = &p->requests[i];
        if (q->argc > 2 && q->hash != 0 && q->command->categories & CATEGORY_HASH) {
            hashes[count++] = command_field_hash(&s->context, q->hash, pipeline_arg(s, p, i, 2));
        } else if (q->hash == 0 && q->argc > SCRIPT_FIRST_KEY && q->command && q->command->traits & TRAIT_RUNS_SCRIPT) {
            const struct bytes key = pipeline_arg(s, p, i, SCRIPT_FIRST_KEY); /* unless the script has none */
            if (key.len <= NAME_BYTES_MAX) hashes[count++] = command_hash(&s->context, key);
        } else if (has_new_key(p, i)) {
            hashes[count++] = q->hash;
        }
    }
    command_prefetch(&s->context, hashes, count);
}

/* Returns how many commands were executed. */
static uint32_t pipeline_execute(struct resp_session *s, struct pipeline *p, size_t out_len_max)
{
    struct buffer *out = s->reply.out;
    if (!buffer_reserve(out, (size_t)p->count * REPLY_NUMBER_BYTES_MAX)) return 0;
    s->needs_slow_path |= key_locks_are_on(s->service) || key_claims_exist(s->service);
    uint32_t i = 0;
    while (i < p->count && !s->close && !s->pause.waits && !out->failed && out->len < out_len_max) {
        struct request *q = &p->requests[i];
        q->spans = s->parser.spans + p->first[i];
        i++;
        s->commands++;
        if (__builtin_expect(s->mode == REPLY_ON, 1)) {
            command_run(s, q);
        } else {
            command_run_silent(s, q);
        }
    }
    return s->pause.repeats ? i - 1 : i;
}

static void reply_protocol_error(struct resp_session *s)
{
    if (s->mode == REPLY_ON) parser_put_error(&s->parser, s->reply.out);
    stats_add(s->service->stats, STAT_protocol_errors, 1);
    s->close = true;
}

/* Runs one batch. Returns the number of input bytes consumed; 0 if there is no complete command. */
static size_t pipeline_run(struct resp_session *s, struct bytes input, size_t out_len_max)
{
    struct pipeline pipeline;
    s->input = input;
    pipeline_read(s, input, &pipeline);
    if (!s->context.user) pipeline_limit(s, &pipeline);
    if (s->service->shard_table) pipeline_route(s, &pipeline);
    pipeline_prefetch(s, &pipeline);
    uint32_t executed = pipeline.count > 0 ? pipeline_execute(s, &pipeline, out_len_max) : 0;
    if (executed < pipeline.count || s->pause.waits) {
        parser_rewind(&s->parser);
        return executed > 0 ? pipeline.requests[executed - 1].end : 0;
    }
    if (pipeline.end == PARSED_ERROR && !s->close) reply_protocol_error(s);
    if (pipeline.end == PARSED_NOMEM) s->reply.out->failed = true;
    parser_recycle(&s->parser);
    return pipeline.bytes;
}

/* True if the command has ended. One that is to be dispatched again has no reply yet. */
static bool run_slice(struct resp_session *s)
{
    const bool writes = s->context.jobs || s->incremental.flush.cells.is_under_way;
    const enum consistency level = s->incremental.own_level ? *s->incremental.own_level : transaction_level(s);
    const enum request_verdict verdict = command_admit_slice(&s->context, level, writes);
    if (verdict == ADMIT_WAIT) {
        incremental_suspend(s);
        return false;
    }
    if (verdict != ADMIT_RUN) {
        if (!s->pause.repeats) reply_error(&s->reply, UNCONFIRMED_TEXT);
        s->pause.repeats = false;
        incremental_release(s);
        return true;
    }
    key_locks_take(s->service, LOCKS_ALL);
    const bool is_done = incremental_step(s);
    key_locks_release(s->service);
    return is_done;
}

/* Runs the next slice of an incremental command, or writes a blocked command's reply. False: it is still pending. */
static bool pause_step(struct resp_session *s)
{
    const size_t len = s->reply.out->len;
    const uint64_t saved_commit = s->context.wait_commit;
    const bool is_silent = s->pause.is_silent;
    if (s->incremental.slice) {
        if (!run_slice(s)) return false;
    } else {
        if (!s->context.blocked.is_ready || (transaction_is_running(s) && !command_may_resume(&s->context)))
            return false;
        s->pause.finish(s);
    }
    s->pause.waits = false;
    if (s->transaction) transaction_resume(s);
    if (!is_silent) return true;
    s->pause.is_silent = true; /* also for the next command of a transaction, if that blocks */
    s->reply.out->len = len;
    record_wait_commit(s);
    s->context.wait_commit = saved_commit;
    return true;
}

/* False while a reply is pending. */
static bool pause_is_over(struct resp_session *s)
{
    while (s->pause.waits) {
        if (!pause_step(s)) return false;
    }
    return true;
}

/* A client that was woken but cannot be fed now gives up its place in the claim queue. */
static void end_holds(struct resp_session *s)
{
    struct command_context *c = &s->context;
    if (c->claim.state == CLAIM_WOKEN && !s->pause.waits) command_release_keys(c);
    command_end_feed(c, c->waits.hold != HOLD_NONE && (transaction_is_running(s) || c->claim.state == CLAIM_HELD));
}

/* True if the replies of this feed stay with the session, so that a pipeline waits once. A client that receives
 * messages does not wait for the peers, because the messages would overtake its replies. */
static bool hold_replies(struct resp_session *s, bool has_run)
{
    if (s->close || session_is_subscribed(s) || s->monitor) s->context.has_replaced_meter = false;
    return !held_replies_end_feed(s, has_run);
}

/* input.ptr is NULL for empty input. */
static inline struct bytes unconsumed(struct bytes input, size_t used)
{
    return bytes_of(input.len > used ? input.ptr + used : NULL, input.len - used);
}

void resp_session_feed(struct resp_session *s, struct bytes input, struct buffer *out,
                       struct session_result *ret_result)
{
    s->reply.out = out;
    const size_t out_start = s->held.out_start = out->len;
    s->context.blocked.is_awake = true;
    if (!s->incremental.slice) s->context.wait_commit = 0; /* an incremental reply depends on all its slices */
    const bool may_run = !command_holds_replies(&s->context) || held_replies_begin_feed(s);
    s->input_bytes = input.len;
    command_note_input(&s->context, input.len);
    s->times_all = slowlog_wants(&s->service->resp->slowlog, 0);
    s->times_long = slowlog_wants(&s->service->resp->slowlog, UINT64_MAX) ||
                    latency_is_spike(&s->service->resp->latency, UINT64_MAX);
    s->is_monitored = monitors_exist(&s->service->resp->monitors);
    s->sample_limit = sample_limit(s->service->sample, SAMPLE_REQUESTS);
    s->admits_all = status_is_loading(s->service) | s->service->may_be_behind;
    s->admits_all |= command_has_undecided_keys(&s->context);
    s->admits_all |= s->held.is_open; /* a strict command continues, and the next has to end its turn and reply */
    s->admits_all |= status_lacks_cluster(s->service) || status_awaits_dial(s->service);
    consistency_update_fast_path(s);
    s->needs_slow_path = s->times_all || s->is_monitored || !s->context.is_unrestricted;
    if (s->service->resp->is_cluster_mode || s->service->resp->failover.name ||
        s->service->own_slots != OWN_SLOTS_SERVED)
        redirect_begin(s);
    if (s->subscriptions) subscriptions_flush(s);
    const bool is_sampled = s->service->command_stats->batches++ % TIMING_SAMPLE_PERIOD == 0;
    const uint64_t start_us = is_sampled ? session_now_us(s) : 0;
    const bool was_in_transaction = transaction_is_running(s);
    bool is_unpaused = may_run && pause_is_over(s);
    if (was_in_transaction && s->subscriptions) subscriptions_flush(s);
    /* Existing output does not count: a call that consumed no input would not be repeated for the rest. */
    const size_t out_len_max = out->len + FEED_OUT_BYTES_MAX;
    size_t used = 0;
    while (is_unpaused && !s->close && !out->failed && used < FEED_BYTES_MAX && out->len < out_len_max) {
        size_t bytes = pipeline_run(s, unconsumed(input, used), out_len_max);
        if (bytes == 0 && !s->incremental.slice) break; /* a command retried after its slices is not consumed */
        used += bytes;
        is_unpaused = pause_is_over(s);
    }
    const bool reads_ahead = lookahead_applies(s) && lookahead_run(s, unconsumed(input, used));
    if (s->redirect.view) redirect_end(s);
    if (s->held.is_open && (!s->pause.waits || s->pause.repeats)) held_replies_close(s);
    if (s->monitor) monitor_deliver(s);
    command_note_input(&s->context, input.len - used);
    record_wait_commit(s);
    if (is_sampled && s->last_calls > 0 && s->last_calls == s->commands) /* all calls were of one command */
        count_add(&s->service->command_stats->commands[command_number(s->last)].us,
                  session_us_since(s, start_us) * TIMING_SAMPLE_PERIOD);
    session_flush_stats(s);
    client_publish(s, s->last);
    if (out->failed) s->close = true;
    end_holds(s);
    const bool holds_replies = command_holds_replies(&s->context) && hold_replies(s, may_run);
    s->context.blocked.is_awake = false;
    *ret_result = (struct session_result){
        .consumed = s->close ? input.len : used,
        .memory_bytes = atomic_load_explicit(&s->client.memory_bytes, memory_order_relaxed) + s->held.bytes.cap,
        .wait_commit = out->len > out_start ? s->context.wait_commit : 0,
        .wait_round = s->context.wait_round,
        .close = s->close && !resp_session_must_finish(s) && !holds_replies,
        .wait = s->pause.waits || holds_replies,
        .reads_ahead = reads_ahead,
        .is_subscribed = session_is_subscribed(s) || s->monitor,
        .is_working = s->incremental.slice != NULL || transaction_is_running(s),
    };
}
