/* SPDX-License-Identifier: Apache-2.0 */
/* The life of a batch: up to 64 commands are parsed, the counters that they name are hashed and their memory is asked
 * for, then they are executed in order. While one command waits for nothing, the memory of the next ones arrives.
 *
 * The few commands whose reply comes later, from another thread or from work in slices, end their batch: what follows
 * is parsed again when that is there. */
#include "resp/session.h"

#include "base/alloc.h"
#include "base/buffer_move.h"
#include "command/fields.h"
#include "command/memory.h"
#include "resp/call.h"
#include "resp/claims.h"
#include "resp/commands/counter.h"
#include "resp/commands/login.h"
#include "resp/consistency.h"
#include "resp/cost.h"
#include "resp/diagnostics/unsupported.h"
#include "resp/handler.h"
#include "resp/loading.h"
#include "resp/locking.h"
#include "resp/pubsub/ears.h"
#include "resp/shared.h"
#include "resp/transaction.h"

#include <stdio.h>

#define PIPELINE_COMMANDS_MAX PREFETCH_COUNT_MAX
#define FEED_BYTES_MAX (64u * 1024)      /* of input in a call; a command begun within is executed whole */
#define FEED_OUT_BYTES_MAX (256u * 1024) /* of replies in a call; small commands with large replies stop here */

struct pipeline {
    struct request requests[PIPELINE_COMMANDS_MAX];
    uint32_t first[PIPELINE_COMMANDS_MAX]; /* each request's first span; the spans may move while the batch is read */
    uint32_t count;
    size_t bytes; /* of input that is done with once the batch is */
    enum parsed end;
};

struct resp_session *resp_session_new(const struct service *service, const struct peer_info *peer)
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
    clients_add(&service->resp->clients, &s->client);
    return s;
}

bool resp_session_has_begun(const struct resp_session *s)
{
    return s->context.has_atomic_writes || s->context.jobs || s->chore.flush.is_under_way || s->chore.must_finish;
}

bool resp_session_can_move(const struct resp_session *s)
{
    return command_context_is_idle(&s->context) && !s->pause.waits && !s->chore.slice && !s->ears && !s->monitor &&
           !s->transaction;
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
    chore_release(s);
    command_release_keys(&s->context);
    ears_release(s);
    monitor_stop(s);
    transaction_discard(s);
    command_end_feed(&s->context, false);
    clients_remove(&s->service->resp->clients, &s->client);
    parser_release(&s->parser);
    buffer_release(&s->pause.held);
    mem_free(s);
}

/* For WAIT, which asks for all that came before. */
static void gate_keep(struct resp_session *s)
{
    if (s->context.wait_commit > s->gate_last) s->gate_last = s->context.wait_commit;
    if (s->gate_first == 0) s->gate_first = s->context.wait_commit;
}

/* --- Which handler --- */

static void reply_unknown(struct resp_session *s, const struct request *q)
{
    char args[192]; /* 128 bytes are shown, and the quotes and blank of the last */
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

/* How the refusal of a command begins. An EXEC that is refused is the end of its transaction. */
static const char *refuse(struct resp_session *s, const struct command *c)
{
    if (!(c->traits & TRAIT_RUNS_QUEUE)) return "ERR";
    transaction_discard(s);
    return "EXECABORT Transaction discarded because of:";
}

static void reply_arity(struct resp_session *s, const struct command *parent, const struct command *c)
{
    char name[COMMAND_FULL_NAME_BYTES_MAX];
    command_full_name(parent, c, name);
    reply_errorf(&s->reply, "%s wrong number of arguments for '%s' command", refuse(s, c), name);
}

static void reply_unknown_child(struct resp_session *s, const struct request *q)
{
    struct bytes child = request_arg(q, 1);
    char container[COMMAND_NAME_BYTES_MAX + 1] = { 0 };
    for (uint32_t i = 0; i < q->command->name_len; i++) {
        char c = q->command->name[i];
        container[i] = (char)(c >= 'a' && c <= 'z' ? c - 'a' + 'A' : c);
    }
    reply_errorf(&s->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.", reply_shown(child, 128),
                 (const char *)child.ptr, container);
}

/* In version 2 a client that listens could not tell a reply from what it hears. */
static bool is_deaf_to(struct resp_session *s, const struct command *parent, const struct command *c)
{
    if (s->reply.version >= 3 || !ears_are_open(s) || c->traits & TRAIT_WHILE_SUBSCRIBED) return false;
    char name[COMMAND_FULL_NAME_BYTES_MAX];
    command_full_name(parent, c, name);
    reply_errorf(&s->reply,
                 "%s Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in "
                 "this context",
                 refuse(s, c), name);
    return true;
}

/* node/stall.h */
static bool is_discarded(const struct resp_session *s, const struct command *c)
{
    if (s->service->input != INPUT_ABANDONED || !c) return false;
    return c->traits & TRAIT_RUNS_QUEUE ? transaction_writes(s) : command_may_write(c);
}

static void reply_discarded(struct resp_session *s, const struct command *c)
{
    stats_add(s->service->stats, STAT_requests_discarded, 1);
    reply_errorf(&s->reply, "%s " DISCARDED_TEXT, refuse(s, c));
}

/* The command, or the subcommand that is meant; NULL after an error reply. */
static const struct command *command_resolve(struct resp_session *s, const struct request *q)
{
    const struct command *c = q->command, *parent = NULL;
    if (c && c->children && q->argc > 1) {
        parent = c;
        c = command_find_child(parent, request_arg(q, 1));
    }
    if (!c && parent)
        reply_unknown_child(s, q);
    else if (!c)
        reply_unknown(s, q);
    else if (!command_takes(c, q->argc))
        reply_arity(s, parent, c);
    else if (is_discarded(s, c))
        reply_discarded(s, c);
    else if ((s->service->resp->access && !login_permits(s, q, parent, c)) ||
             (s->redirect.view && redirect_refuses(s, q, c)))
        return NULL;
    else if (c->flags & COMMAND_NO_MULTI && transaction_length(s) >= 0)
        reply_error(&s->reply, "ERR Command not allowed inside a transaction");
    else if (s->is_loading && loading_forbids(s, q, c))
        reply_error(&s->reply, "LOADING " LOADING_TEXT);
    else if (!s->ears || !is_deaf_to(s, parent, c))
        return c;
    return NULL;
}

static bool awaits_keys(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (!key_claims_exist(s->service) || c->traits & TRAIT_RUNS_QUEUE) return false;
    tally_note(s, c);
    if (claims_defer_request(s, q, c)) return true;
    s->last_calls--; /* command_call counts it */
    return false;
}

/* DEL works key by key, so the keyspace cannot admit it as a whole. */
static bool lacks_memory(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (c->handler != keys_del || !command_is_capped(&s->context) || request_is_admitted(s, q)) return false;
    tally_note(s, c);
    reply_refused(s, ERR_NOMEM);
    return true;
}

/* Scripts and EXEC take their own locks, and may switch locking on. */
static void call_with_locks(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (key_locks_are_on(s->service) && !(c->traits & TRAIT_RUNS_SCRIPT))
        key_locks_take(s->service, request_locks(s, q, c));
    if (!awaits_keys(s, q, c) && !lacks_memory(s, q, c)) command_call(s, q, c);
    if (s->chore.slice || s->context.claim.state == CLAIM_WOKEN) claims_end_dispatch(s, q, c);
    key_locks_release(s->service);
    s->looks_closer |= key_locks_are_on(s->service);
}

static void command_run_slowly(struct resp_session *s, const struct request *q)
{
    tally_take(s);
    const struct command *c = command_resolve(s, q);
    if (!c) {
        s->errors_known = s->reply.errors;
        if (q->command) count_add(&s->service->tally->commands[command_number(q->command)].rejected, 1);
        if (s->transaction) transaction_spoil(s);
        command_release_keys(&s->context); /* it may have waited for them */
    } else if (s->transaction && transaction_keeps(s, q, c)) {
        s->last = c;
    } else {
        call_with_locks(s, q, c);
    }
}

/* The limit falls while a long pipeline runs. */
__attribute__((noinline)) static void sample_key(struct resp_session *s, const struct request *q)
{
    if (s->context.barrier.round == 0) command_sample_key(&s->context, SAMPLE_REQUESTS, request_arg(q, 1));
    s->sample_limit = sample_limit(s->service->sample, SAMPLE_REQUESTS);
}

static inline void command_run(struct resp_session *s, const struct request *q)
{
    const struct command *c = q->command;
    const bool is_plain = q->hash != 0 && !s->ears && !s->transaction && !s->looks_closer && command_takes(c, q->argc);
    if (__builtin_expect(is_plain, 1)) {
        tally_note(s, c);
        c->handler(s, q);
        if (__builtin_expect(s->chore.slice != NULL, 0)) claims_end_dispatch(s, q, c);
        if (__builtin_expect(command_draw_ticket(&s->context, SAMPLE_REQUESTS) <= s->sample_limit, 0)) sample_key(s, q);
    } else {
        command_run_slowly(s, q);
    }
}

/* SUBSCRIBE and its kin tell by a push, or an array; when they are refused, or kept for EXEC, that is a reply. */
static bool has_pushed(const struct resp_session *s, const struct request *q, size_t len)
{
    const struct buffer *out = s->reply.out;
    return q->command && q->command->flags & COMMAND_PUBSUB && q->command->flags & COMMAND_NOSCRIPT && !out->failed &&
           out->len > len && (out->ptr[len] == '>' || out->ptr[len] == '*');
}

/* While the client wants no replies: whatever the command writes is taken back, unless it wants them again. */
static void command_run_silent(struct resp_session *s, const struct request *q)
{
    size_t len = s->reply.out->len;
    uint64_t gate = s->context.wait_commit;
    if (s->mode == REPLY_SKIP_NEXT) s->mode = REPLY_SKIP;
    command_run(s, q);
    if (s->mode == REPLY_ON) return;
    if (!has_pushed(s, q, len)) s->reply.out->len = len; /* what a client listens to it is told all the same */
    gate_keep(s);
    s->context.wait_commit = gate;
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
    p->end = PARSED_NOTHING;
    do {
        const uint8_t *at = p->bytes > 0 ? input.ptr + p->bytes : input.ptr; /* which is NULL when there is nothing */
        const struct bytes rest = bytes_of(at, input.len - p->bytes);
        const bool is_alike = p->end == PARSED_COMMAND && parser_is_alike(parser, rest, &found);
        if (is_alike)
            found.base = rest.ptr;
        else
            p->end = parser_next(parser, rest, &found);
        if (p->end >= PARSED_PARTIAL) break;
        p->bytes += found.bytes;
        if (p->end == PARSED_NOTHING) continue;
        struct request *q = &p->requests[p->count];
        q->base = found.base;
        q->argc = found.argc;
        q->end = p->bytes;
        p->first[p->count++] = found.first;
        if (is_alike)
            request_prepare_alike(s, q, parser->spans + found.first, q - 1);
        else
            request_prepare(s, q, parser->spans + found.first);
    } while (p->end != PARSED_INLINE && p->count < PIPELINE_COMMANDS_MAX && p->bytes < FEED_BYTES_MAX);
}

/* For who has not logged in: ends the batch before what is beyond his limits. If he logs in before that, it is parsed
 * anew. */
static void pipeline_limit(struct resp_session *s, struct pipeline *p)
{
    const uint32_t arrays = p->count - (p->end == PARSED_INLINE); /* a line has a limit of its own */
    uint32_t i = 0;
    while (i < arrays && parser_limit(&s->parser, p->first[i], p->requests[i].argc)) i++;
    if (i == arrays && parser_limit_rest(&s->parser)) return;
    if (i < arrays) p->count = i;
    p->end = PARSED_BROKEN;
}

/* Whether the request is about a counter, and the one before it is not about the same. */
static inline bool is_another(const struct pipeline *p, uint32_t i)
{
    const uint64_t hash = p->requests[i].hash;
    return hash != 0 && (i == 0 || hash != p->requests[i - 1].hash);
}

static void pipeline_prefetch(const struct resp_session *s, const struct pipeline *p)
{
    uint64_t hashes[PIPELINE_COMMANDS_MAX];
    uint32_t count = 0;
    if (p->count < 4) return;
    for (uint32_t i = 0; i < p->count; i++) {
        const struct request *q = &p->requests[i];
        if (q->argc > 2 && q->hash != 0 && q->command->categories & CATEGORY_HASH) {
            const struct span *field = &s->parser.spans[p->first[i] + 2];
            hashes[count++] = command_field_hash(&s->context, q->hash, bytes_of(q->base + field->at, field->len));
        } else if (is_another(p, i)) {
            hashes[count++] = q->hash;
        }
    }
    command_prefetch(&s->context, hashes, count);
}

static bool is_deferred(struct resp_session *s, const struct request *q)
{
    if (is_discarded(s, q->command)) {
        s->looks_closer = true; /* so that command_resolve refuses it */
        return false;
    }
    if (s->is_loading && loading_defers(s, q)) return true;
    return consistency_defers(s, q, transaction_length(s) >= 0);
}

/* Returns how many commands were executed. */
static uint32_t pipeline_execute(struct resp_session *s, struct pipeline *p, size_t out_len_max)
{
    struct buffer *out = s->reply.out;
    if (!buffer_reserve(out, (size_t)p->count * REPLY_NUMBER_BYTES_MAX)) return 0;
    s->looks_closer |= key_locks_are_on(s->service) || key_claims_exist(s->service);
    uint32_t i = 0;
    while (i < p->count && !s->close && !s->pause.waits && !out->failed && out->len < out_len_max) {
        struct request *q = &p->requests[i];
        q->spans = s->parser.spans + p->first[i];
        if (__builtin_expect(s->may_defer, 0) && is_deferred(s, q)) break;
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

static void session_break(struct resp_session *s)
{
    if (s->mode == REPLY_ON) parser_put_error(&s->parser, s->reply.out);
    stats_add(s->service->stats, STAT_protocol_errors, 1);
    s->close = true;
}

/* One batch; returns how many bytes of input it is done with, 0 when there is no whole command. */
static size_t pipeline_run(struct resp_session *s, struct bytes input, size_t out_len_max)
{
    struct pipeline pipeline;
    pipeline_read(s, input, &pipeline);
    if (!s->context.user) pipeline_limit(s, &pipeline);
    pipeline_prefetch(s, &pipeline);
    uint32_t executed = pipeline.count > 0 ? pipeline_execute(s, &pipeline, out_len_max) : 0;
    if (executed < pipeline.count || s->pause.waits) {
        parser_rewind(&s->parser);
        return executed > 0 ? pipeline.requests[executed - 1].end : 0;
    }
    if (pipeline.end == PARSED_BROKEN && !s->close) session_break(s);
    if (pipeline.end == PARSED_NOMEM) s->reply.out->failed = true;
    parser_recycle(&s->parser);
    return pipeline.bytes;
}

/* Writes the reply that was waited for; does the next slice of a chore. False: it is still to come. */
static bool pause_step(struct resp_session *s)
{
    const size_t len = s->reply.out->len;
    const uint64_t gate = s->context.wait_commit;
    const bool is_silent = s->pause.is_silent;
    if (s->chore.slice) {
        if (command_await_slice(&s->context, s->consistency)) return false;
        key_locks_take(s->service, LOCKS_ALL);
        const bool is_done = chore_go_on(s);
        key_locks_release(s->service);
        if (!is_done) return false;
    } else {
        if (!s->context.blocked.is_ready) return false;
        s->pause.finish(s);
    }
    s->pause.waits = false;
    if (s->transaction) transaction_go_on(s);
    if (!is_silent) return true;
    s->pause.is_silent = true; /* of the next command of a transaction, if that waits */
    s->reply.out->len = len;
    gate_keep(s);
    s->context.wait_commit = gate;
    return true;
}

/* False while a command's reply is to come. */
static bool pause_is_over(struct resp_session *s)
{
    while (s->pause.waits) {
        if (!pause_step(s)) return false;
    }
    return true;
}

static void release_replies(struct resp_session *s)
{
    buffer_move(s->reply.out, &s->pause.held);
    command_depend_on(&s->context, s->gate_last);
}

/* Holds back the replies of this feed, so that a pipeline waits once. A client that receives messages does not wait,
 * because those would overtake its replies. */
static void hold_replies_for_peers(struct resp_session *s, size_t out_start)
{
    struct buffer *out = s->reply.out;
    if (s->close || out->failed || out->len == out_start || ears_are_open(s) || s->monitor) return;
    if (!command_await_connected_peers(&s->context, s->gate_last)) return;
    gate_keep(s);
    tally_take(s);
    buffer_bytes(&s->pause.held, bytes_of(out->ptr + out_start, out->len - out_start));
    out->len = out_start;
    session_block(s, ERR_OK, release_replies);
    (void)pause_is_over(s);
}

/* A client that has been woken, but may not send for now, gives up its place among the claims. */
static void end_holds(struct resp_session *s)
{
    struct command_context *c = &s->context;
    if (c->claim.state == CLAIM_WOKEN && !s->pause.waits) command_release_keys(c);
    if (c->barrier.hold != HOLD_NONE) command_end_feed(c, transaction_is_running(s) || c->claim.state == CLAIM_HELD);
}

void resp_session_feed(struct resp_session *s, struct bytes input, struct buffer *out,
                       struct session_result *ret_result)
{
    s->reply.out = out;
    const size_t out_start = out->len;
    if (!s->chore.slice) s->context.wait_commit = 0; /* a reply depends on what all of its slices saw */
    s->input_bytes = input.len;
    barrier_note_input(&s->context.barrier, input.len);
    s->context.blocked.is_awake = true;
    s->times_all = slowlog_wants(&s->service->resp->slowlog, 0);
    s->times_long = slowlog_wants(&s->service->resp->slowlog, UINT64_MAX) ||
                    latency_is_spike(&s->service->resp->latency, UINT64_MAX);
    s->is_monitored = monitors_exist(&s->service->resp->monitors);
    s->sample_limit = sample_limit(s->service->sample, SAMPLE_REQUESTS);
    s->is_loading = status_is_loading(s->service);
    s->may_defer = s->is_loading | s->service->may_be_behind | (s->consistency != CONSISTENCY_LOCAL);
    s->looks_closer = s->times_all || s->is_monitored || s->is_loading || !s->context.is_unrestricted;
    if (s->service->resp->is_cluster_mode || s->service->resp->failover.name) redirect_begin(s);
    if (s->ears) ears_take(s);
    const bool is_sampled = s->service->tally->batches++ % TALLY_SAMPLE == 0;
    const uint64_t start_us = is_sampled ? session_now_us(s) : 0;
    const bool was_in_transaction = transaction_is_running(s);
    bool goes_on = pause_is_over(s);
    if (was_in_transaction && s->ears) ears_take(s);
    /* What is there by now does not count: with no input used up, nobody would come back for the rest of it. */
    const size_t out_len_max = out->len + FEED_OUT_BYTES_MAX;
    size_t used = 0;
    while (goes_on && !s->close && !out->failed && used < FEED_BYTES_MAX && out->len < out_len_max) {
        struct bytes rest = bytes_of(input.len > used ? input.ptr + used : NULL, input.len - used);
        size_t bytes = pipeline_run(s, rest, out_len_max);
        if (bytes == 0 && !s->chore.slice) break; /* a command that runs again after its chore is not consumed */
        used += bytes;
        goes_on = pause_is_over(s);
    }
    if (s->redirect.view) redirect_end(s);
    if (s->context.has_replaced_meter && !s->pause.waits) hold_replies_for_peers(s, out_start);
    if (s->monitor) monitor_deliver(s);
    s->context.blocked.is_awake = false;
    barrier_note_input(&s->context.barrier, input.len - used);
    gate_keep(s);
    if (is_sampled && s->last_calls > 0 && s->last_calls == s->commands) /* all of one command */
        count_add(&s->service->tally->commands[command_number(s->last)].us,
                  session_us_since(s, start_us) * TALLY_SAMPLE);
    session_count(s);
    client_note(s, s->last);
    if (out->failed) s->close = true;
    end_holds(s);
    *ret_result = (struct session_result){
        .consumed = s->close ? input.len : used,
        .held_bytes = atomic_load_explicit(&s->client.memory_bytes, memory_order_relaxed),
        .gate = out->len > out_start ? s->context.wait_commit : 0,
        .close = s->close && !resp_session_has_begun(s),
        .wait = s->pause.waits,
        .listens = ears_are_open(s) || s->monitor,
        .works = s->chore.slice != NULL || transaction_is_running(s),
    };
}
