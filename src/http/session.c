/* SPDX-License-Identifier: Apache-2.0 */
/* A session cycles through head, body and response. The head stays in the caller's buffer until it is complete, so that
 * it is contiguous, and the scan resumes where it stopped. The body is copied as it arrives, or not at all if the input
 * holds all of it. Each byte is thus examined a bounded number of times, even if bytes arrive one by one.
 *
 * A framing error gets one response and closes the connection, because the input after it is ambiguous. */
#include "http/session.h"

#include "base/alloc.h"
#include "command/audit.h"
#include "command/connection.h"
#include "command/jobs.h"
#include "http/client_key.h"
#include "http/credentials.h"
#include "http/exchange.h"
#include "http/grammar.h"
#include "http/header_cache.h"
#include "http/redis_error.h"
#include "http/response_counts.h"
#include "http/router.h"
#include "http/routes/backup.h"
#include "http/routes/watch.h"

#define FEED_BYTES_MAX (64u << 10)      /* approximate input limit of one call */
#define FEED_OUT_BYTES (256u << 10)     /* approximate output limit; a response can be far longer than its request */
#define REPLY_ROOM_BYTES_MIN (1u << 20) /* for the replies to Redis commands, however much other clients hold */

enum phase {
    PHASE_HEAD,
    PHASE_LOGIN, /* the head is parsed, and the credentials are being verified */
    PHASE_BODY,
    PHASE_CHUNKS,
    PHASE_TRAILER,
    PHASE_DEFERRED, /* the request is complete, and waits to be admitted */
    PHASE_JOBS,     /* the request is executed, except for the jobs that it left */
    PHASE_CALL,     /* the request is complete, and its Redis commands are running */
    PHASE_WAIT,     /* the request is complete, its answer comes later */
    PHASE_HELD,     /* the answer is ready, but may not leave yet */
    PHASE_STREAM,   /* the final response, whose body is streamed */
    PHASE_WATCH,    /* the final response, an endless event stream */
    PHASE_CLOSED
};

/* One call of feed. */
struct feed_state {
    struct bytes rest; /* input that is not consumed yet */
    struct buffer *out;
    struct session_result result;
};

struct http_session {
    struct command_context context;
    enum phase phase;
    struct head_scan scan; /* of the head or the trailer */
    struct request request;
    struct header_cache header_cache;
    struct caller caller; /* derived from the head, which may be gone before the response */
    struct credentials credentials;
    struct answer answer;
    struct ack_option ack;
    struct listing listing;
    struct task task;
    struct redis_call call;
    struct buffer names;    /* for exchange.names */
    bool was_counted;       /* for exchange.was_counted */
    enum consistency level; /* in PHASE_JOBS and PHASE_CALL */
    handler *finish;        /* in PHASE_CALL and PHASE_WAIT */
    struct watch *watch;
    struct date date;
    bool has_run_commands; /* in the last call of feed */
};

struct http_session *http_session_new(const struct service *service, const struct peer_info *peer, http_wake *wake,
                                      void *context)
{
    struct http_session *s = mem_alloc_zero(1, sizeof *s);
    if (!s) return NULL;
    s->context = (struct command_context){ .service = service,
                                           .peer = peer,
                                           .blocked = { .wake = wake, .wake_context = context } };
    command_seed_tickets(&s->context);
    if (!service->site->access) command_set_user(&s->context, &user_default);
    head_scan_init(&s->scan);
    s->call.room_bytes = SIZE_MAX;
    return s;
}

void http_session_free(struct http_session *s)
{
    if (!s) return;
    blocked_cancel(&s->context.blocked);
    command_release_jobs(&s->context);
    command_end_client(&s->context);
    buffer_release(&s->names);
    listing_release(&s->listing);
    task_end(&s->task);
    redis_call_release(&s->call);
    watch_free(s->watch);
    request_release(&s->request);
    header_cache_release(&s->header_cache);
    answer_release(&s->answer);
    credentials_release(&s->credentials);
    mem_free(s);
}

bool http_session_must_finish(const struct http_session *s)
{
    return s->context.jobs || (s->task.must_finish && s->phase == PHASE_WAIT) || redis_call_must_finish(&s->call);
}

void http_session_abandon(struct http_session *s)
{
    redis_call_abandon(&s->call);
}

void http_session_set_room(struct http_session *s, size_t bytes)
{
    bytes += s->call.replies.cap + s->answer.body.cap + s->answer.limit_fields.cap;
    s->call.room_bytes = bytes > REPLY_ROOM_BYTES_MIN ? bytes : REPLY_ROOM_BYTES_MIN;
}

bool http_session_has_run_commands(const struct http_session *s)
{
    return s->has_run_commands;
}

bool http_session_in_head(const struct http_session *s)
{
    return s->phase == PHASE_HEAD && s->scan.scanned > 0;
}

bool http_session_in_body(const struct http_session *s)
{
    return s->phase == PHASE_BODY || s->phase == PHASE_CHUNKS || s->phase == PHASE_TRAILER;
}

bool http_session_can_move(const struct http_session *s)
{
    return s->phase == PHASE_HEAD && !http_session_in_head(s) && command_context_is_idle(&s->context);
}

void http_session_move(struct http_session *s, const struct service *service)
{
    s->context.service = service;
    redis_call_move(&s->call, service);
}

bool http_session_needs_login(const struct http_session *s)
{
    return s->context.service->site->access && !s->credentials.cached_user;
}

bool http_session_is_revoked(const struct http_session *s)
{
    return user_is_revoked(s->credentials.cached_user);
}

static struct exchange session_exchange(struct http_session *s)
{
    if (s->context.service->site->access) command_set_user(&s->context, s->credentials.user);
    return (struct exchange){
        .context = &s->context,
        .service = s->context.service,
        .request = &s->request,
        .caller = &s->caller,
        .login_error = s->credentials.error,
        .is_unchecked = s->credentials.is_unchecked,
        .answer = &s->answer,
        .ack = &s->ack,
        .names = &s->names,
        .listing = &s->listing,
        .task = &s->task,
        .call = &s->call,
    };
}

static void feed_consume(struct feed_state *f, size_t len)
{
    f->rest = bytes_of(f->rest.ptr + len, f->rest.len - len);
    f->result.consumed += len;
}

/* The output of this call waits for the commits that it depends on, and for a peer to have its events. */
static void feed_await_commit(struct http_session *s, struct feed_state *f)
{
    if (s->context.wait_commit > f->result.wait_commit) f->result.wait_commit = s->context.wait_commit;
    s->context.wait_commit = 0;
    f->result.wait_round = s->context.wait_round;
}

/* Appends the response to the output and prepares for the next request. */
static void session_answer(struct http_session *s, struct feed_state *f)
{
    const struct answer *a = &s->answer;
    bool draining = keyspace_writes_refused(s->context.service->keyspace) == ERR_CLOSED;
    bool keeps = s->request.keep_alive && !a->close && !draining;
    date_set(&s->date, s->context.service->ops->wall_us(s->context.service->server));
    struct answer_frame frame = {
        .without_body = s->request.method == METHOD_HEAD,
        .close = !keeps,
        .old_version = s->request.old_version,
        .date = &s->date,
    };
    const bool moves_body = !frame.without_body && a->body.len >= BUFFER_MOVE_BYTES_MIN;
    frame.without_body |= moves_body;
    answer_write(a, &frame, f->out);
    if (moves_body) buffer_move(f->out, &s->answer.body);
    stats_add(s->context.service->stats, STAT_http_requests, 1);
    if (a->status >= 400) stats_add(s->context.service->stats, STAT_http_errors, 1);
    if (s->context.service->responses) response_counts_add(s->context.service->responses, s->request.method, a);
    feed_await_commit(s, f);
    f->result.close = !keeps;
    s->phase = keeps ? PHASE_HEAD : PHASE_CLOSED;
    s->was_counted = false;
    task_end(&s->task);
    if (s->context.pages.ptr || s->context.pages.failed) command_drop_pages(&s->context);
    if (s->context.claim.state != CLAIM_NONE) command_release_keys(&s->context);
    if (s->context.forward.state != FORWARD_NONE) command_end_forward(&s->context);
    redis_call_clear(&s->call);
    request_clear(&s->request);
    head_scan_init(&s->scan);
}

/* Answers a framing error and closes the connection. */
static void session_refuse(struct http_session *s, enum fault fault, struct feed_state *f)
{
    answer_begin(&s->answer, router_refusal_style(&s->request));
    answer_fail(&s->answer, fault, s->request.detail);
    s->request.keep_alive = false;
    stats_add(s->context.service->stats, STAT_protocol_errors, 1);
    session_answer(s, f);
}

/* Writes the response head, after which the events follow. */
static void session_watch(struct http_session *s, struct watch *watch, struct feed_state *f)
{
    if (watch_begin(watch) != ERR_OK) {
        watch_free(watch);
        answer_fail(&s->answer, FAULT_MEMORY, NULL);
        session_answer(s, f);
        return;
    }
    s->watch = watch;
    session_answer(s, f);
    if (keyspace_writes_refused(s->context.service->keyspace) == ERR_CLOSED) return; /* the node is shutting down */
    f->result.close = false;
    s->phase = PHASE_WATCH;
}

/* Enters a phase that blocks. `fault` is the result of copying what the request still needs from the input. */
static void session_suspend(struct http_session *s, enum phase phase, enum fault fault, struct feed_state *f)
{
    s->phase = phase;
    if (fault == FAULT_NONE) return;
    blocked_cancel(&s->context.blocked);
    session_refuse(s, fault, f);
}

static void audit(const struct http_session *s)
{
    const struct request *r = &s->request;
    const struct bytes words[] = { r->path, r->body };
    command_audit(&s->context, AUDIT_ADMIN_COMMAND, words, r->body.len > 0 ? 2 : 1);
}

static bool reads_in_slices(const struct http_session *s, const struct exchange *x)
{
    return listing_has_more(&s->listing) || (x->finish && s->task.state);
}

static void session_conclude(struct http_session *s, const struct exchange *x, struct feed_state *f)
{
    s->finish = x->finish;
    if (x->finish && !reads_in_slices(s, x)) command_release_keys(&s->context);
    if (x->finish)
        s->phase = PHASE_WAIT;
    else if (command_holds_replies(&s->context))
        s->phase = PHASE_HELD;
    else
        session_answer(s, f);
}

static void session_run_jobs(struct http_session *s, struct feed_state *f)
{
    enum err err = command_step_jobs(&s->context);
    if (err == ERR_PARTIAL && blocked_yield(&s->context.blocked, s->context.service) == ERR_OK) {
        s->phase = PHASE_JOBS;
        return;
    }
    if (err == ERR_PARTIAL) err = command_finish_jobs(&s->context);
    struct exchange x = session_exchange(s);
    if (exchange_succeeded(&x, err)) ack_begin(&x);
    session_conclude(s, &x, f);
}

static void session_begin_call(struct http_session *s, struct exchange *x, struct feed_state *f)
{
    enum err err = request_keep(&s->request) == FAULT_NONE ? ERR_OK : ERR_NOMEM; /* a redirect needs the target */
    if (err == ERR_OK) err = redis_call_begin(&s->call, x->service->site->executor, &s->context, x->level);
    s->request.body = bytes_of(NULL, 0);
    if (s->request.body_store.cap > FEED_BYTES_MAX) buffer_release(&s->request.body_store);
    s->has_run_commands = true;
    s->level = x->level;
    s->finish = x->finish;
    s->phase = PHASE_CALL;
    if (!exchange_succeeded(x, err)) session_answer(s, f);
}

/* Holds the bytes of exchange.path_key and exchange.path_member. */
struct path_names {
    struct name key, member;
};

/* Decodes, authorizes and routes the key in the path. False: the exchange was answered. */
static bool read_path_key(struct exchange *x, struct name *ret_key)
{
    return exchange_decode(x, x->segment, false, ret_key) && exchange_permits(x, name_view(ret_key));
}

/* The same before admission, unless that has no use for the key. */
static bool read_key_early(struct exchange *x)
{
    const struct service *service = x->service;
    const bool has_locks = key_locks_are_on(service) || key_claims_exist(service);
    if (!x->names_key) return true;
    const bool meets_proposal = !x->writes && !command_try_gate(x->context);
    if (!(service->shard_table || has_locks || meets_proposal || command_has_undecided_keys(x->context))) return true;
    struct name name;
    const bool is_observer = x->is_observer;
    x->is_observer = true; /* read_path counts the request */
    const bool is_valid = read_path_key(x, &name);
    x->is_observer = is_observer;
    return is_valid;
}

/* Sets path_key and path_member for the handler. False: the exchange was answered. */
static bool read_path(struct exchange *x, struct path_names *names)
{
    if (!x->names_key || x->derives_keys) return true;
    if (!read_path_key(x, &names->key)) return false;
    x->path_key = name_view(&names->key);
    if (x->field_segment.len == 0) return true;
    if (!exchange_decode(x, x->field_segment, false, &names->member)) return false;
    x->path_member = name_view(&names->member);
    return true;
}

/* Produces a response, or sets x->is_deferred. */
static void session_handle(struct http_session *s, struct exchange *x, handler *handle, struct path_names *names)
{
    buffer_clear(&s->names);
    /* An abandoned write is refused whatever its body holds. */
    const bool is_described = !x->parses_first || x->service->input == INPUT_ABANDONED;
    if (x->use != USES_NO_DATA && is_described && !(read_key_early(x) && exchange_admit(x, false))) return;
    if (x->is_admin) audit(s);
    if (read_path(x, names)) handle(x);
    REQUIRE(x->use == USES_NO_DATA || x->is_admitted || x->is_deferred || s->answer.status >= 300);
    if (s->context.jobs || reads_in_slices(s, x)) exchange_hold_keys(x);
    if (s->answer.is_fenced) x->is_deferred = command_await_unfenced(&s->context);
    if (s->names.cap > NAME_BYTES_MAX) buffer_release(&s->names);
}

/* The request is complete. */
static void session_execute(struct http_session *s, struct feed_state *f)
{
    struct exchange x = session_exchange(s);
    x.is_followed = f->rest.len > 0;
    x.was_counted = s->was_counted;
    handler *handle = router_find(&x);
    struct path_names names;
    if (handle) session_handle(s, &x, handle, &names);
    if (x.is_deferred) {
        s->was_counted |= x.is_counted;
        waits_drop_outcome(&s->context); /* this attempt has changed nothing */
        session_suspend(s, PHASE_DEFERRED, request_keep_whole(&s->request), f);
        return;
    }
    if (x.calls) {
        session_begin_call(s, &x, f);
        return;
    }
    if (s->context.jobs && !x.finish) { /* a handler that continues runs its jobs itself */
        s->level = x.level;
        session_run_jobs(s, f);
        return;
    }
    if (handle) ack_begin(&x);
    /* An unauthenticated connection has a time limit, which would cut a kept-alive probe off in mid-request. */
    if (handle && http_session_needs_login(s)) s->answer.close = true;
    if (x.watch)
        session_watch(s, x.watch, f);
    else
        session_conclude(s, &x, f);
}

/* Checks the route before the body arrives, for Expect: 100-continue and on nodes with users. False: the request was
 * refused, and the connection closes because the body may or may not follow. */
static bool session_admit(struct http_session *s, struct feed_state *f)
{
    struct exchange x = session_exchange(s);
    if (!router_find(&x)) {
        s->request.keep_alive = false;
        session_answer(s, f);
        return false;
    }
    if (s->request.expects_continue) buffer_text(f->out, "HTTP/1.1 100 Continue\r\n\r\n");
    return true;
}

/* Call after parsing the head. Its bytes still precede f->rest, or the needed parts have been copied. */
static void session_begin_body(struct http_session *s, struct feed_state *f)
{
    struct request *r = &s->request;
    const bool has_body = r->is_chunked || r->length > 0, is_whole = !r->is_chunked && f->rest.len >= r->length;
    const bool needs_admission = r->expects_continue || (s->context.service->site->access && !is_whole);
    if (has_body && needs_admission && !session_admit(s, f)) return;
    if (is_whole) {
        enum fault fault = FAULT_NONE; /* nothing is copied, so nothing can fail */
        feed_consume(f, request_read_body(r, f->rest, &fault));
        session_execute(s, f);
        return;
    }
    s->phase = r->is_chunked ? PHASE_CHUNKS : PHASE_BODY;
    enum fault fault = request_keep(r);
    if (fault != FAULT_NONE) session_refuse(s, fault, f);
}

/* Authenticates the request, if its route needs a user. */
static void session_begin_login(struct http_session *s, struct feed_state *f)
{
    struct exchange x = session_exchange(s);
    const struct access *access = s->context.service->site->access;
    const struct bytes field = router_needs_user(&x) ? s->request.authorization : bytes_of(NULL, 0);
    const bool is_blocked = credentials_take(&s->credentials, access, &s->context, field);
    s->request.authorization = bytes_of(NULL, 0);
    if (is_blocked)
        session_suspend(s, PHASE_LOGIN, request_keep(&s->request), f);
    else
        session_begin_body(s, f);
}

/* Each step returns whether it made progress. If not, it needs more input or waits. */

/* Parses a head that has passed the scan. */
static enum fault session_read_head(struct http_session *s, struct feed_state *f)
{
    const struct bytes head = bytes_of(f->rest.ptr, s->scan.scanned);
    const enum fault fault = request_read_head(&s->request, head);
    s->caller = site_caller(s->context.service->site, s->request.host, s->request.origin);
    if (fault == FAULT_NONE) header_cache_store(&s->header_cache, head, &s->request, &s->caller);
    feed_consume(f, head.len);
    return fault;
}

/* Parses a head whose fields equal the cached ones. */
static enum fault session_read_cached(struct http_session *s, struct feed_state *f, struct bytes line)
{
    const struct header_cache *h = &s->header_cache;
    enum fault fault;
    if (bytes_equal(line, header_cache_line(h))) {
        fault = request_repeat(&s->request, &h->request);
    } else {
        bool end; /* stays false, since only one line is scanned */
        fault = head_scan(&s->scan, line, &end);
        if (fault == FAULT_NONE) fault = request_read_line(&s->request, line, &h->request);
    }
    s->caller = h->caller;
    feed_consume(f, line.len + header_cache_fields(h).len);
    return fault;
}

static bool step_head(struct http_session *s, struct feed_state *f)
{
    bool at_start = s->scan.scanned == 0;
    if (at_start && f->rest.len >= 2 && memcmp(f->rest.ptr, "\r\n", 2) == 0) {
        feed_consume(f, 2); /* ignore an empty line before a request: RFC 9112, 2.2 */
        return true;
    }
    if (at_start && f->rest.len == 1 && f->rest.ptr[0] == '\r') return false;
    const struct bytes line = at_start ? header_cache_match(&s->header_cache, f->rest) : bytes_of(NULL, 0);
    const struct bytes input = f->rest;
    bool end = line.len > 0;
    enum fault fault = end ? session_read_cached(s, f, line) : head_scan(&s->scan, f->rest, &end);
    if (fault == FAULT_NONE && !end) return false;
    if (fault == FAULT_NONE && line.len == 0) fault = session_read_head(s, f);
    if (fault == FAULT_NONE) fault = client_key_read(&s->request, bytes_of(input.ptr, input.len - f->rest.len));
    if (fault != FAULT_NONE) {
        session_refuse(s, fault, f);
    } else if (s->context.service->site->access) {
        session_begin_login(s, f);
    } else {
        session_begin_body(s, f);
    }
    return true;
}

static bool step_login(struct http_session *s, struct feed_state *f)
{
    f->result.wait = !s->context.blocked.is_ready;
    if (f->result.wait) return false;
    credentials_note(&s->credentials, s->context.blocked.result.login.err, s->context.blocked.result.login.user);
    session_begin_body(s, f);
    return true;
}

static bool step_body(struct http_session *s, struct feed_state *f)
{
    if (f->rest.len == 0) return false;
    enum fault fault = FAULT_NONE;
    feed_consume(f, request_read_body(&s->request, f->rest, &fault));
    if (fault != FAULT_NONE) {
        session_refuse(s, fault, f);
    } else if (s->request.body.len == s->request.length) {
        session_execute(s, f);
    }
    return true;
}

static bool step_chunks(struct http_session *s, struct feed_state *f)
{
    if (f->rest.len == 0) return false;
    enum fault fault = FAULT_NONE;
    bool last = false;
    feed_consume(f, request_read_chunks(&s->request, f->rest, &last, &fault));
    if (fault != FAULT_NONE) {
        session_refuse(s, fault, f);
    } else if (last) {
        s->phase = PHASE_TRAILER;
        head_scan_init_trailer(&s->scan);
    }
    return true;
}

/* Trailer fields are validated like headers and then discarded. */
static bool step_trailer(struct http_session *s, struct feed_state *f)
{
    bool end = false;
    enum fault fault = head_scan(&s->scan, f->rest, &end);
    if (fault == FAULT_NONE && !end) return false;
    if (fault != FAULT_NONE) {
        session_refuse(s, fault, f);
        return true;
    }
    feed_consume(f, s->scan.scanned);
    session_execute(s, f);
    return true;
}

static bool step_deferred(struct http_session *s, struct feed_state *f)
{
    f->result.wait = !s->context.blocked.is_ready;
    if (f->result.wait) return false;
    session_execute(s, f);
    return true;
}

static bool step_jobs(struct http_session *s, struct feed_state *f)
{
    f->result.wait = f->result.is_working = !s->context.blocked.is_ready;
    if (f->result.wait) return false;
    const enum request_verdict verdict = command_admit_slice(&s->context, s->level, true);
    if (verdict == ADMIT_RUN) session_run_jobs(s, f);
    if (verdict == ADMIT_NO_REPLICAS) s->phase = PHASE_HELD;
    return true;
}

static bool step_call(struct http_session *s, struct feed_state *f)
{
    const enum call_progress progress = redis_call_step(&s->call, &s->context);
    f->result.wait = progress == CALL_WAITS || progress == CALL_WORKS;
    f->result.is_working = progress == CALL_WORKS;
    if (f->result.wait) return false;
    if (s->level != CONSISTENCY_LOCAL)
        s->answer.consistency = consistency_name(s->call.fell_back ? CONSISTENCY_LOCAL : s->level);
    struct exchange x = session_exchange(s);
    (progress == CALL_DONE ? s->finish : redis_error_answer_lost)(&x);
    session_conclude(s, &x, f);
    return true;
}

static bool step_wait(struct http_session *s, struct feed_state *f)
{
    f->result.wait = !s->context.blocked.is_ready || !(s->task.admits_slices || command_may_resume(&s->context));
    if (f->result.wait) return false;
    struct exchange x = session_exchange(s);
    s->finish(&x);
    session_conclude(s, &x, f);
    if (!x.streams) return true;
    f->result.close = false;
    s->phase = PHASE_STREAM;
    return true;
}

static bool step_held(struct http_session *s, struct feed_state *f)
{
    command_release_keys(&s->context); /* or the client would keep the turn */
    const enum reply_verdict verdict = command_release_replies(&s->context, 0, true);
    f->result.wait = verdict == REPLIES_WAIT;
    if (f->result.wait) return false;
    if (verdict == REPLIES_UNCONFIRMED) {
        stats_add(s->context.service->stats, STAT_strict_unconfirmed, 1);
        answer_fail(&s->answer, FAULT_UNCONFIRMED, UNCONFIRMED_TEXT);
        s->answer.consistency = NULL;
    }
    session_answer(s, f);
    return true;
}

static bool step_stream(struct http_session *s, struct feed_state *f)
{
    f->result.wait = !s->context.blocked.is_ready;
    f->result.is_streaming = f->result.is_working = f->result.wait || backup_take(&s->context.blocked, f->out);
    if (!f->result.is_streaming) s->phase = PHASE_CLOSED;
    return !f->result.is_streaming;
}

/* Input after a watch request is discarded. */
static bool step_watch(struct http_session *s, struct feed_state *f)
{
    feed_consume(f, f->rest.len);
    watch_take(s->watch, f->out);
    feed_await_commit(s, f);
    f->result.is_subscribed = true;
    return false;
}

static bool session_step(struct http_session *s, struct feed_state *f)
{
    switch (s->phase) {
    case PHASE_HEAD:
        return step_head(s, f);
    case PHASE_LOGIN:
        return step_login(s, f);
    case PHASE_BODY:
        return step_body(s, f);
    case PHASE_CHUNKS:
        return step_chunks(s, f);
    case PHASE_TRAILER:
        return step_trailer(s, f);
    case PHASE_DEFERRED:
        return step_deferred(s, f);
    case PHASE_JOBS:
        return step_jobs(s, f);
    case PHASE_CALL:
        return step_call(s, f);
    case PHASE_WAIT:
        return step_wait(s, f);
    case PHASE_HELD:
        return step_held(s, f);
    case PHASE_STREAM:
        return step_stream(s, f);
    case PHASE_WATCH:
        return step_watch(s, f);
    case PHASE_CLOSED:
        f->result.close = true;
        return false;
    }
    return false;
}

/* Whether this call has used its budget; the caller comes back for the rest. It must not yield before a step has
 * reported what the session waits for, since only that wakes it. Nor may it yield before consuming input: after an
 * awaited response, the requests pipelined behind it would be left unprocessed. */
static bool session_yields(const struct http_session *s, const struct feed_state *f, size_t out_bytes)
{
    const bool must_report_wait = s->phase == PHASE_LOGIN || s->phase == PHASE_DEFERRED || s->phase == PHASE_JOBS ||
                                  s->phase == PHASE_CALL || s->phase == PHASE_WAIT || s->phase == PHASE_HELD ||
                                  s->phase == PHASE_STREAM;
    if (must_report_wait || s->phase == PHASE_WATCH || f->result.consumed == 0) return false;
    return f->result.consumed >= FEED_BYTES_MAX || out_bytes >= FEED_OUT_BYTES;
}

void http_session_feed(struct http_session *s, struct bytes input, struct buffer *out,
                       struct session_result *ret_result)
{
    static const uint8_t nothing[1];
    struct feed_state f = { .rest = input.len > 0 ? input : bytes_of(nothing, 0), .out = out };
    size_t out_start = out->len;
    s->context.blocked.is_awake = true;
    s->has_run_commands = s->call.is_used;
    command_note_input(&s->context, input.len);
    while (session_step(s, &f)) {
        if (out->failed || f.result.close) break; /* execute nothing whose response cannot be sent */
        if (session_yields(s, &f, out->len - out_start)) break;
    }
    s->context.blocked.is_awake = false;
    command_note_input(&s->context, f.rest.len);
    command_end_feed(&s->context, s->context.claim.state == CLAIM_HELD);
    *ret_result = f.result;
    ret_result->memory_bytes = sizeof *s + s->request.target_store.cap + s->request.body_store.cap +
                               s->answer.body.cap + redis_call_memory_bytes(&s->call);
}
