/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/client.h"

#include "access/password.h"
#include "base/alloc.h"
#include "cli/response.h"
#include "net/tls.h"
#include "os/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#define READ_BYTES (16u << 10)
#define LOADING_RETRY_MS 100u
#define LINK_IDLE_MS_MAX 1000u /* a firewall may silently drop a connection that is idle for long */

struct exchange {
    const struct call *call;
    struct failure *failure;
    uint64_t deadline_ms;
    int fd;
    struct tls *tls;     /* NULL: plaintext */
    struct buffer plain; /* decrypted input */
    bool is_sending;     /* part of the request may have been sent */
    struct response response;
};

/* Always ERR_IO. */
static enum err fail(struct exchange *x, const char *format, ...) __attribute__((format(printf, 2, 3)));
static enum err fail(struct exchange *x, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(x->failure->text, sizeof x->failure->text, format, args);
    va_end(args);
    return ERR_IO;
}

/* Whether fd became ready for `events` before until_ms. */
static bool wait_until(int fd, short events, uint64_t until_ms)
{
    for (;;) {
        uint64_t now = clock_ms();
        struct pollfd p = { .fd = fd, .events = events };
        int ready = poll(&p, 1, now < until_ms ? (int)(until_ms - now) : 0);
        if (ready > 0) return true;
        if (ready == 0 || errno != EINTR) return false;
    }
}

/* Connecting */

/* A connected socket, or -1 with errno. */
static int connect_one(const struct addrinfo *address, uint64_t until_ms)
{
    int err = 0, fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    socklen_t len = sizeof err;
    if (fd < 0) return -1;
    if (connect(fd, address->ai_addr, address->ai_addrlen) == 0) return fd;
    err = errno;
    if (err == EINPROGRESS && !wait_until(fd, POLLOUT, until_ms)) err = ETIMEDOUT;
    if (err == EINPROGRESS && getsockopt(fd, SOL_SOCKET, SO_ERROR, &err, &len) != 0) err = errno;
    if (err == 0) return fd;
    close(fd);
    errno = err;
    return -1;
}

/* Tries the addresses in order, and divides the time so that an unresponsive one cannot use it all. */
static enum err connect_any(struct exchange *x, const struct addrinfo *addresses)
{
    unsigned left = 0;
    for (const struct addrinfo *a = addresses; a; a = a->ai_next) left++;
    errno = 0;
    for (const struct addrinfo *a = addresses; a; a = a->ai_next, left--) {
        uint64_t now = clock_ms();
        if (now >= x->deadline_ms) break;
        x->fd = connect_one(a, now + (x->deadline_ms - now) / left);
        if (x->fd >= 0) return ERR_OK;
    }
    return fail(x, "cannot connect to %s: %s", x->call->node->text, strerror(errno != 0 ? errno : ETIMEDOUT));
}

/* getaddrinfo has its own timeouts and cannot be given our deadline. */
static enum err exchange_connect(struct exchange *x)
{
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV }, *addresses = NULL;
    char port[8];
    snprintf(port, sizeof port, "%" PRIu16, x->call->node->port);
    int resolved = getaddrinfo(x->call->node->host, port, &hints, &addresses);
    if (resolved != 0) {
        return fail(x, "cannot resolve %s: %s", x->call->node->host,
                    resolved == EAI_SYSTEM ? strerror(errno) : gai_strerror(resolved));
    }
    enum err err = connect_any(x, addresses);
    freeaddrinfo(addresses);
    return err;
}

enum err client_connect(const struct endpoint *node, uint32_t timeout_ms, int *ret_fd, struct failure *ret_failure)
{
    const struct call call = { .node = node };
    *ret_failure = (struct failure){ 0 };
    struct exchange x = { .call = &call, .failure = ret_failure, .deadline_ms = clock_ms() + timeout_ms, .fd = -1 };
    enum err err = exchange_connect(&x);
    if (err == ERR_OK) *ret_fd = x.fd;
    return err;
}

/* Sending */

static bool uses_link(const struct call *call)
{
    return call->link && !call->part && strcmp(call->method, "GET") == 0;
}

static void request_write(const struct call *call, struct buffer *out)
{
    buffer_printf(out, "%s %s HTTP/1.1\r\nHost: %s\r\n%sAccept: application/json\r\n", call->method, call->path,
                  call->node->text, uses_link(call) ? "" : "Connection: close\r\n");
    if (call->body.len > 0) {
        buffer_printf(out, "Content-Type: application/json\r\nContent-Length: %zu\r\n", call->body.len);
    }
    if (call->caller->authorization) buffer_printf(out, "Authorization: %s\r\n", call->caller->authorization);
    if (call->if_match) buffer_printf(out, "If-Match: %s\r\n", call->if_match);
    if (call->event_id) buffer_printf(out, "Last-Event-ID: %s\r\n", call->event_id);
    buffer_text(out, "\r\n");
    buffer_bytes(out, call->body);
}

static enum err send_all(struct exchange *x, struct bytes rest)
{
    while (rest.len > 0) {
        ssize_t sent = send(x->fd, rest.ptr, rest.len, MSG_NOSIGNAL);
        if (sent > 0) {
            x->failure->maybe_done = x->is_sending;
            rest = bytes_of(rest.ptr + sent, rest.len - (size_t)sent);
        } else if (sent < 0 && (errno == EPIPE || errno == ECONNRESET)) {
            return ERR_OK; /* the node may have sent an error response, so read on */
        } else if (sent < 0 && errno != EAGAIN && errno != EINTR) {
            return fail(x, "cannot send to %s: %s", x->call->node->text, strerror(errno));
        } else if (!wait_until(x->fd, POLLOUT, x->deadline_ms)) {
            return fail(x, "timed out sending the request to %s", x->call->node->text);
        }
    }
    return ERR_OK;
}

/* Sends the pending TLS output. */
static enum err send_tls_output(struct exchange *x)
{
    struct buffer *encrypted = tls_output(x->tls);
    const enum err err = send_all(x, buffer_view(encrypted));
    buffer_clear(encrypted);
    return err;
}

static enum err send_request(struct exchange *x, struct bytes request)
{
    x->is_sending = true;
    if (!x->tls) return send_all(x, request);
    return tls_put(x->tls, request) == ERR_OK ? send_tls_output(x) : fail(x, "%s", err_text(ERR_NOMEM));
}

static enum err exchange_send(struct exchange *x)
{
    struct buffer request = { 0 };
    request_write(x->call, &request);
    const enum err err = request.failed ? fail(x, "%s", err_text(ERR_NOMEM)) : send_request(x, buffer_view(&request));
    secret_release(&request);
    return err;
}

/* Receiving */

/* Each part of a streamed body restarts the timeout. */
static bool on_part(void *context, struct bytes part)
{
    struct exchange *x = context;
    x->deadline_ms = clock_ms() + CLIENT_SILENCE_MS;
    return x->call->part(x->call->context, part);
}

static enum err parse_received(struct exchange *x, struct bytes received)
{
    const char *node = x->call->node->text;
    enum err err = response_take(&x->response, received);
    if (err == ERR_OK) return ERR_OK;
    if (err == ERR_INVALID) return fail(x, "the response from %s is not HTTP: %s", node, response_fault(&x->response));
    if (err != ERR_TOO_LONG) return fail(x, "%s", err_text(err));
    return fail(x, "the response from %s is longer than %u bytes", node,
                x->response.in_body ? RESPONSE_BODY_BYTES_MAX : RESPONSE_HEADER_BYTES_MAX);
}

/* Whether data arrived before the deadline. */
static bool wait_for_answer(struct exchange *x)
{
    for (uint32_t waited_s = 1;; waited_s++) {
        uint64_t now = clock_ms();
        bool is_last = !x->call->waiting || x->deadline_ms <= now + 1000;
        if (wait_until(x->fd, POLLIN, is_last ? x->deadline_ms : now + 1000)) return true;
        if (is_last) return false;
        const bool keeps_waiting = x->call->waiting(x->call->context, waited_s);
        x->response.complete = !keeps_waiting && x->response.in_body && x->call->part;
        if (x->response.complete) x->response.status = 200;
        if (x->response.complete) return true;
    }
}

/* Reads the next bytes from the node; an empty result means EOF. */
static enum err receive(struct exchange *x, uint8_t input[READ_BYTES], struct bytes *ret_received)
{
    const char *node = x->call->node->text;
    for (;;) {
        /* Check the deadline even if data is always available. */
        if (clock_ms() >= x->deadline_ms || !wait_for_answer(x)) {
            return fail(x, "no complete response from %s within %" PRIu32 " s", node, x->call->timeout_ms / 1000);
        }
        if (x->response.complete) return ERR_OK;
        ssize_t len = recv(x->fd, input, READ_BYTES, 0);
        if (len < 0 && (errno == EAGAIN || errno == EINTR)) continue;
        if (len < 0) return fail(x, "cannot read from %s: %s", node, strerror(errno));
        *ret_received = bytes_of(input, (size_t)len);
        return ERR_OK;
    }
}

/* Decrypts *received if TLS is on. *ret_is_end: a clean end of stream, which over TLS requires close_notify. */
static enum err decrypt(struct exchange *x, struct bytes *received, bool *ret_is_end)
{
    *ret_is_end = received->len == 0 && !x->tls;
    if (!x->tls) return ERR_OK;
    if (received->len == 0) return fail(x, "%s closed the connection", x->call->node->text);
    buffer_clear(&x->plain);
    if (tls_take(x->tls, *received, &x->plain) != ERR_OK)
        return fail(x, "no response from %s: TLS: %s", x->call->node->text, tls_reason(x->tls));
    *received = buffer_view(&x->plain);
    *ret_is_end = tls_has_ended(x->tls);
    return ERR_OK;
}

static enum err exchange_receive(struct exchange *x)
{
    uint8_t input[READ_BYTES];
    struct response *r = &x->response;
    while (!r->complete) {
        struct bytes received = { 0 };
        bool is_end = false;
        enum err err = receive(x, input, &received);
        if (err == ERR_OK && !r->complete) err = decrypt(x, &received, &is_end);
        if (err == ERR_OK && received.len > 0) err = parse_received(x, received);
        if (err != ERR_OK) return err;
        if (r->complete || !is_end) continue;
        response_end(r);
        if (!r->complete)
            return fail(x, "%s closed the connection before its response was complete", x->call->node->text);
    }
    return ERR_OK;
}

/* Completes the TLS handshake, so that no request is sent before the node is verified. */
static enum err exchange_secure(struct exchange *x)
{
    const struct endpoint *node = x->call->node;
    const struct tls_options options = {
        .keys = x->call->caller->tls, .is_client = true, .demand = TLS_VERIFY_REQUIRED, .host = node->host
    };
    uint8_t input[READ_BYTES];
    struct bytes received = { 0 };
    if (!options.keys) return ERR_OK;
    if (tls_new(&options, &x->tls) != ERR_OK) return fail(x, "%s", err_text(ERR_NOMEM));
    for (;;) {
        const bool is_valid = tls_take(x->tls, received, &x->plain) == ERR_OK;
        enum err err = send_tls_output(x); /* including any alert */
        x->failure->is_tls_refusal = !is_valid;
        if (!is_valid) return fail(x, "TLS handshake with %s failed: %s", node->text, tls_reason(x->tls));
        if (err != ERR_OK || tls_is_ready(x->tls)) return err;
        err = receive(x, input, &received);
        if (err != ERR_OK) return err;
        if (received.len == 0) return fail(x, "TLS handshake with %s failed: it closed the connection", node->text);
    }
}

void client_link_close(struct client_link *link)
{
    if (!link->is_open) return;
    tls_free(link->tls);
    close(link->fd);
    link->is_open = false;
}

/* Closes a link that the call cannot use. Input between two requests means that the other side is closing it. */
static bool link_is_usable(const struct call *call)
{
    struct client_link *link = call->link;
    if (!uses_link(call) || !link->is_open) return false;
    if (strcmp(link->node.text, call->node->text) != 0 || clock_ms() - link->used_ms > LINK_IDLE_MS_MAX ||
        wait_until(link->fd, POLLIN, 0))
        client_link_close(link);
    return link->is_open;
}

/* After a server error, a new connection lets a load balancer choose another node. */
static void exchange_end(struct exchange *x, enum err err)
{
    const struct call *call = x->call;
    buffer_release(&x->plain);
    if (err == ERR_OK && uses_link(call) && x->response.keeps_alive && x->response.status < 500) {
        *call->link = (struct client_link){ true, x->fd, x->tls, *call->node, clock_ms() };
        return;
    }
    tls_free(x->tls);
    if (x->fd >= 0) close(x->fd);
}

static enum err call_until(const struct call *call, bool reuses, uint64_t deadline_ms, struct answer *ret_answer,
                           struct failure *ret_failure)
{
    *ret_failure = (struct failure){ 0 };
    struct exchange x = { .call = call, .failure = ret_failure, .deadline_ms = deadline_ms, .fd = -1 };
    response_init(&x.response, call->part ? on_part : NULL, &x, call->part_bytes);
    enum err err = ERR_OK;
    if (reuses) {
        x.fd = call->link->fd;
        x.tls = call->link->tls;
        call->link->is_open = false;
    } else {
        err = exchange_connect(&x);
        if (err == ERR_OK) err = exchange_secure(&x);
    }
    if (err == ERR_OK) err = exchange_send(&x);
    if (err == ERR_OK) err = exchange_receive(&x);
    exchange_end(&x, err);
    if (err != ERR_OK) {
        buffer_release(&x.response.body);
        return err;
    }
    *ret_answer = (struct answer){ x.response.status, x.response.body };
    return ERR_OK;
}

/* The other side may close a link at any time, so a request that fails on one is sent again on a new connection. */
static enum err call_once(const struct call *call, struct answer *ret_answer, struct failure *ret_failure)
{
    const uint64_t deadline_ms = clock_ms() + call->timeout_ms;
    if (link_is_usable(call)) {
        const enum err err = call_until(call, true, deadline_ms, ret_answer, ret_failure);
        if (err == ERR_OK || clock_ms() >= deadline_ms) return err;
    }
    return call_until(call, false, deadline_ms, ret_answer, ret_failure);
}

static bool is_loading(const struct answer *answer)
{
    static const char type[] = "\"urn:quipu:problem:loading\"";
    const struct buffer *body = &answer->body;
    return answer->status == 503 && body->len > 0 && memmem(body->ptr, body->len, type, strlen(type));
}

/* Scripts run commands right after they start a node. A loading node has applied nothing, so a retry is safe. */
enum err client_call(const struct call *call, struct answer *ret_answer, struct failure *ret_failure)
{
    const uint64_t began_ms = clock_ms();
    for (;;) {
        const enum err err = call_once(call, ret_answer, ret_failure);
        const uint64_t waited_ms = clock_ms() - began_ms;
        if (err != ERR_OK || !is_loading(ret_answer) || waited_ms >= call->timeout_ms) return err;
        if (waited_ms >= 1000 && call->waiting && !call->waiting(call->context, (uint32_t)(waited_ms / 1000)))
            return ERR_OK;
        buffer_release(&ret_answer->body);
        uv_sleep(LOADING_RETRY_MS);
    }
}

enum err client_get(const struct endpoint *node, const struct caller *caller, const char *path, uint32_t timeout_ms,
                    struct answer *ret_answer, struct failure *ret_failure)
{
    const struct call call = {
        .node = node, .caller = caller, .method = "GET", .path = path, .timeout_ms = timeout_ms
    };
    return client_call(&call, ret_answer, ret_failure);
}

void client_escape(struct buffer *path, struct bytes name)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~";
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.ptr[i];
        if (memchr(plain, c, sizeof plain - 1))
            buffer_u8(path, c);
        else
            buffer_printf(path, "%%%02X", c);
    }
}

/* Streams */

struct client_stream {
    struct call call;
    struct exchange exchange;
    uint8_t input[READ_BYTES];
};

enum err client_stream_open(const struct endpoint *node, const struct caller *caller, struct failure *failure,
                            struct client_stream **ret_stream)
{
    struct client_stream *s = mem_alloc(sizeof *s);
    if (!s) return fail(&(struct exchange){ .failure = failure }, "%s", err_text(ERR_NOMEM));
    struct exchange *x = &s->exchange;
    s->call = (struct call){ .node = node, .caller = caller, .timeout_ms = CLIENT_TIMEOUT_MS };
    *x = (struct exchange){
        .call = &s->call, .failure = failure, .deadline_ms = clock_ms() + CLIENT_TIMEOUT_MS, .fd = -1
    };
    enum err err = exchange_connect(x);
    if (err == ERR_OK && setsockopt(x->fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)) != 0)
        err = fail(x, "cannot configure the connection to %s: %s", node->text, strerror(errno));
    if (err == ERR_OK) err = exchange_secure(x);
    if (err == ERR_OK)
        *ret_stream = s;
    else
        client_stream_close(s);
    return err;
}

enum err client_stream_send(struct client_stream *s, struct bytes bytes)
{
    s->exchange.deadline_ms = clock_ms() + CLIENT_SILENCE_MS;
    return send_request(&s->exchange, bytes);
}

enum err client_stream_receive(struct client_stream *s, uint32_t timeout_ms, struct bytes *ret_bytes)
{
    struct bytes received = { 0 };
    s->call.timeout_ms = timeout_ms;
    s->exchange.deadline_ms = clock_ms() + timeout_ms;
    for (bool is_end = false; received.len == 0;) {
        if (is_end) return fail(&s->exchange, "%s closed the connection", s->call.node->text);
        enum err err = receive(&s->exchange, s->input, &received);
        if (err == ERR_OK) err = decrypt(&s->exchange, &received, &is_end);
        if (err != ERR_OK) return err;
    }
    *ret_bytes = received;
    return ERR_OK;
}

void client_stream_close(struct client_stream *s)
{
    if (!s) return;
    tls_free(s->exchange.tls);
    buffer_release(&s->exchange.plain);
    if (s->exchange.fd >= 0) close(s->exchange.fd);
    mem_free(s);
}
