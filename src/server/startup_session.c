/* SPDX-License-Identifier: Apache-2.0 */
#include "server/startup_session.h"

#include "access/password.h"
#include "cluster/link.h"
#include "http/answer.h"
#include "http/request.h"
#include "http/router.h"
#include "os/clock.h"

/* Clients are not authenticated here, so their buffers are small. Exceeding one ends the session after a reply. */
#define PARTIAL_BYTES_MAX (64u << 10)
#define UNSENT_BYTES_MAX (256u << 10)
/* Reserved once, with room for a read and a pending TLS record: growing could leave a copy of a password behind. */
#define INPUT_BYTES (PARTIAL_BYTES_MAX + 4 * STARTUP_READ_BYTES)

static void reply_resp(struct startup_session *s)
{
    size_t used = 0;
    while (!s->is_done && used < s->in.len) {
        const struct bytes rest = bytes_of(s->in.ptr + used, s->in.len - used);
        struct parsed_command command = { 0 };
        const enum parsed parsed = parser_next(&s->parser, rest, &command);
        secret_wipe(s->parser.inline_text.ptr, s->parser.inline_text.len);
        if (parsed == PARSED_PARTIAL && rest.len <= PARTIAL_BYTES_MAX) break;
        /* Client libraries match Redis's wording. */
        if (parsed != PARSED_EMPTY) buffer_text(&s->out, "-LOADING Redis is loading the dataset in memory\r\n");
        s->is_done = parsed == PARSED_PARTIAL || parsed == PARSED_ERROR || parsed == PARSED_NOMEM;
        if (s->is_done) return;
        used += command.bytes;
        parser_recycle(&s->parser);
    }
    buffer_drop(&s->in, used);
}

static void answer_request(const struct request *request, struct answer *answer)
{
    const bool is_liveness = bytes_equal(request->path, bytes_of_text("/livez"));
    const bool is_readiness = bytes_equal(request->path, bytes_of_text("/readyz")) ||
                              bytes_equal(request->path, bytes_of_text("/readyz/strict"));
    if (is_liveness || is_readiness) {
        answer->status = is_liveness ? 200 : 503;
        answer->media = "text/plain; charset=utf-8";
        buffer_text(&answer->body, is_liveness ? "ok\n" : "not ready: loading the data directory\n");
    } else {
        answer_fail(answer, FAULT_LOADING, "the node is loading its data directory; retry, or use another node");
    }
    answer->retry_after = !is_liveness;
}

static void reply_http(struct startup_session *s)
{
    bool is_complete = false;
    enum fault fault = head_scan(&s->head, buffer_view(&s->in), &is_complete);
    if (fault == FAULT_NONE && !is_complete) return;
    struct request request = { 0 };
    struct answer answer = { 0 };
    struct date date = { 0 };
    if (fault == FAULT_NONE) fault = request_read_head(&request, bytes_of(s->in.ptr, s->head.scanned));
    answer_begin(&answer, router_refusal_style(&request));
    if (fault == FAULT_NONE)
        answer_request(&request, &answer);
    else
        answer_fail(&answer, fault, request.detail);
    date_set(&date, clock_wall_us());
    const struct answer_frame frame = { .without_body = request.method == METHOD_HEAD, .close = true, .date = &date };
    answer_write(&answer, &frame, &s->out);
    answer_release(&answer);
    request_release(&request);
    s->is_done = true;
}

static void reply(struct startup_session *s)
{
    if (s->protocol == SNIFF_MORE) {
        s->protocol = sniff_protocol(buffer_view(&s->in));
        if (s->protocol == SNIFF_MORE) return;
        head_scan_init(&s->head);
    }
    if (s->protocol == SNIFF_PEER) buffer_u8(&s->out, LINK_LOADING);
    if (s->protocol == SNIFF_PEER || s->protocol == SNIFF_TLS || !tls_context_admits_client(s->tls_context, s->tls))
        s->is_done = true;
    else if (s->protocol == SNIFF_HTTP)
        reply_http(s);
    else
        reply_resp(s);
    s->has_replied |= s->out.len > 0;
}

static enum err take_input(struct startup_session *s, struct bytes input)
{
    if (s->in.cap == 0) {
        if (!buffer_reserve(&s->in, INPUT_BYTES)) return ERR_NOMEM;
        const bool is_tls = s->tls_context && sniff_protocol(input) == SNIFF_TLS;
        if (is_tls && tls_context_accept(s->tls_context, &s->tls) != ERR_OK) return ERR_NOMEM;
    }
    if (s->tls) return tls_take(s->tls, input, &s->in);
    buffer_bytes(&s->in, input);
    return buffer_end(&s->in);
}

void startup_session_feed(struct startup_session *s, struct bytes input)
{
    if (s->is_done) return;
    s->is_done = startup_session_output(s)->len > UNSENT_BYTES_MAX || take_input(s, input) != ERR_OK;
    if (s->is_done) return;
    reply(s);
    if (!s->tls || !tls_is_ready(s->tls)) return;
    s->is_done |= tls_has_ended(s->tls);
    if (s->out.failed || (s->out.len > 0 && tls_put(s->tls, buffer_view(&s->out)) != ERR_OK))
        s->is_done = true;
    else if (s->is_done)
        tls_end(s->tls);
    buffer_clear(&s->out);
}

struct buffer *startup_session_output(struct startup_session *s)
{
    return s->tls ? tls_output(s->tls) : &s->out;
}

void startup_session_release(struct startup_session *s)
{
    tls_free(s->tls);
    parser_release(&s->parser);
    secret_release(&s->in);
    buffer_release(&s->out);
}
