/* SPDX-License-Identifier: Apache-2.0 */
/* Link I/O. One write of bounded size runs at a time, and its completion is reported to the core. With TLS, each
 * write is first encrypted into one buffer. */
#include "net/links_private.h"

#include "base/alloc.h"
#include "os/log.h"
#include "os/loop.h"

#include <stdio.h>

#define CIPHERTEXT_BYTES_KEPT (64u << 10) /* a larger buffer is freed after each write */

/* The queue */

static struct shared *queue_at(const struct tcp_queue *q, uint32_t i)
{
    return q->items[(q->first + i) & (q->cap - 1)];
}

enum err tcp_queue_add(struct tcp_queue *q, struct shared *bytes)
{
    if (q->count == q->cap) {
        uint32_t cap = q->cap > 0 ? 2 * q->cap : 16;
        struct shared **grown = mem_alloc(cap * sizeof *grown);
        if (!grown) return ERR_NOMEM;
        for (uint32_t i = 0; i < q->count; i++) grown[i] = queue_at(q, i);
        mem_free(q->items);
        q->items = grown;
        q->first = 0;
        q->cap = cap;
    }
    q->items[(q->first + q->count++) & (q->cap - 1)] = bytes;
    return ERR_OK;
}

static void queue_take(struct tcp_queue *q, size_t sent)
{
    sent += q->sent;
    while (q->count > 0 && sent >= queue_at(q, 0)->len) {
        struct shared *gone = queue_at(q, 0);
        sent -= gone->len;
        q->first = (q->first + 1) & (q->cap - 1);
        q->count--;
        shared_drop(gone);
    }
    q->sent = sent;
}

void tcp_queue_release(struct tcp_queue *q)
{
    for (uint32_t i = 0; i < q->count; i++) shared_drop(queue_at(q, i));
    mem_free(q->items);
    *q = (struct tcp_queue){ 0 };
}

/* Writing */

/* Returns the buffer to the TLS session for reuse, unless the session has already started another. */
static void recycle_ciphertext(struct tcp_link *k)
{
    if (!k->tls) return;
    buffer_clear(&k->ciphertext);
    if (tls_output(k->tls)->ptr || k->ciphertext.cap > CIPHERTEXT_BYTES_KEPT)
        buffer_release(&k->ciphertext);
    else
        *tls_output(k->tls) = k->ciphertext;
    k->ciphertext = (struct buffer){ 0 };
}

void tcp_link_end_write(struct tcp_link *k, int status)
{
    k->is_writing = false;
    recycle_ciphertext(k);
    if (k->state == LINK_ENDED) {
        tcp_queue_release(&k->queue);
        return;
    }
    if (status != 0) {
        tcp_link_end(k, loop_strerror(status));
        return;
    }
    queue_take(&k->queue, k->writing_bytes);
    struct event event = { .kind = EVENT_LINK_SENT };
    const size_t sent = event.as.link.sent = k->writing_bytes; /* the core counts plaintext bytes */
    tcp_link_write_start(k);
    if (k->state == LINK_CLOSING) tcp_link_shutdown_if_drained(k);
    if (sent > 0 && (k->state == LINK_UP || k->state == LINK_CLOSING)) tcp_link_report(k, &event);
}

static void on_written(uv_write_t *write, int status)
{
    tcp_link_end_write(write->data, status);
}

/* Encrypts the buffers into one, after any pending TLS control records. */
static enum err encrypt_buffers(struct tcp_link *k, uv_buf_t *bufs, uint32_t *count)
{
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < *count && err == ERR_OK; i++) err = tls_put(k->tls, bytes_of(bufs[i].base, bufs[i].len));
    if (err != ERR_OK) return err;
    k->ciphertext = *tls_output(k->tls);
    *tls_output(k->tls) = (struct buffer){ 0 };
    bufs[0] = uv_buf_init((char *)k->ciphertext.ptr, (unsigned)k->ciphertext.len);
    *count = 1;
    return ERR_OK;
}

/* Returns the number of buffers of the next write, or 0 if there is none to start. */
static uint32_t prepare_write(struct tcp_link *k, uv_buf_t bufs[LINK_WRITE_BUFS_MAX])
{
    const bool has_output = k->queue.count > 0 || (k->tls && tls_output(k->tls)->len > 0);
    if (k->is_writing || !has_output) return 0;
    uint32_t count = 0;
    size_t total = 0, skip = k->queue.sent;
    for (; count < k->queue.count && count < LINK_WRITE_BUFS_MAX && total < LINK_WRITE_BYTES_MAX; count++) {
        struct shared *s = queue_at(&k->queue, count);
        size_t len = s->len - skip;
        if (len > LINK_WRITE_BYTES_MAX - total) len = LINK_WRITE_BYTES_MAX - total;
        bufs[count] = uv_buf_init((char *)s->ptr + skip, (unsigned)len);
        total += len;
        skip = 0;
    }
    if (k->tls && encrypt_buffers(k, bufs, &count) != ERR_OK) {
        tcp_link_end(k, tls_reason(k->tls));
        return 0;
    }
    k->writing_bytes = total;
    return count;
}

static void write_later(struct tcp_link *k, const uv_buf_t *bufs, uint32_t count)
{
    k->write.data = k;
    int status = uv_write(&k->write, (uv_stream_t *)&k->tcp, bufs, count, on_written);
    if (status != 0) {
        tcp_link_end(k, loop_strerror(status));
        return;
    }
    k->is_writing = true;
}

void tcp_link_write_start(struct tcp_link *k)
{
    uv_buf_t bufs[LINK_WRITE_BUFS_MAX];
    const uint32_t count = prepare_write(k, bufs);
    if (count > 0) write_later(k, bufs, count);
}

/* uv_write would cost two more system calls and an iteration of the loop. It gets the rest, and reports any error. */
bool tcp_link_write_now(struct tcp_link *k)
{
    uv_buf_t bufs[LINK_WRITE_BUFS_MAX];
    const uint32_t count = prepare_write(k, bufs);
    if (count == 0) return false;
    const int result = uv_try_write((uv_stream_t *)&k->tcp, bufs, count);
    size_t sent = result > 0 ? (size_t)result : 0;
    uint32_t whole = 0;
    for (; whole < count && sent >= bufs[whole].len; whole++) sent -= bufs[whole].len;
    if (whole == count) return k->is_writing = true;
    bufs[whole].base += sent;
    bufs[whole].len -= sent;
    write_later(k, bufs + whole, count - whole);
    return false;
}

static void on_shut_down(uv_shutdown_t *shutdown, int status)
{
    (void)shutdown;
    (void)status; /* the peer's EOF or the timeout ends the link */
}

void tcp_link_shutdown_if_drained(struct tcp_link *k)
{
    if (k->queue.count > 0 || k->is_writing || k->has_shut_down) return;
    k->has_shut_down = true;
    int status = uv_shutdown(&k->shutdown, (uv_stream_t *)&k->tcp, on_shut_down);
    if (status != 0) tcp_link_end(k, NULL);
}

/* Reading */

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    (void)suggested;
    struct tcp_link *k = handle->data;
    *ret_buf = uv_buf_init((char *)k->links->read_buffer, k->reads_little ? LINK_LITTLE_READ_BYTES : LINK_READ_BYTES);
}

/* Whether the peer's first bytes start an authentication, which the core would see as an invalid frame. */
static bool wants_secret(struct tcp_link *k, struct bytes input)
{
    const bool is_first = !k->has_received && input.len > 0;
    k->has_received |= is_first;
    return is_first && k->state == LINK_UP && peer_auth_has_magic(input);
}

void tcp_link_receive(struct tcp_link *k, struct bytes input)
{
    if (input.len > 0) k->is_peer_loading = !k->has_received && input.len == 1 && input.ptr[0] == LINK_LOADING;
    if (wants_secret(k, input)) {
        log_event(LOG_WARN, "link from {peer} refused: the peer uses a secret, but this node has no --peer-secret-file",
                  log_kind("link_refused"), log_text("peer", k->address));
        tcp_link_send_refusal(k, SECRET_MISMATCH);
        tcp_link_end(k, "no secret");
        return;
    }
    if (k->state == LINK_AUTHENTICATING && input.len > 0) input = tcp_link_receive_auth(k, input);
    if (k->state != LINK_UP || input.len == 0) return;
    if (k->links->options.secrets && !peer_auth_is_current(&k->auth)) {
        tcp_link_end(k, "the secret that authenticated this link was removed");
        return;
    }
    struct event event = { .kind = EVENT_LINK_BYTES };
    event.as.link.bytes = input;
    tcp_link_report(k, &event);
}

static void receive_ciphertext(struct tcp_link *k, struct bytes ciphertext)
{
    struct buffer *plain = &k->links->plain;
    char reason[LINK_REASON_BYTES];
    const enum err err = tls_take(k->tls, ciphertext, plain);
    if (k->state == LINK_SECURING) tcp_link_continue_tls(k);
    if (err == ERR_OK) {
        tcp_link_receive(k, buffer_view(plain));
        if (k->state == LINK_UP) tcp_link_write_start(k); /* TLS control records */
    } else {
        (void)snprintf(reason, sizeof reason, "TLS: %s", tls_reason(k->tls));
        k->failure = LINK_FAILURE_REJECTED;
        tcp_link_end(k, reason);
    }
    buffer_clear(plain);
}

static void on_read(uv_stream_t *stream, ssize_t got, const uv_buf_t *buf)
{
    struct tcp_link *k = stream->data;
    if (got == 0 || k->state == LINK_ENDED) return;
    if (got < 0) {
        k->failure = got == UV_EOF ? LINK_FAILURE_CLOSED : LINK_FAILURE_RESET;
        if (k->state == LINK_AUTHENTICATING && k->auth.step > 0) k->failure = LINK_FAILURE_REJECTED;
        const char *reason = got == UV_EOF ? "closed by the peer; see its log for the reason" : loop_strerror((int)got);
        if (k->is_peer_loading) {
            k->failure = LINK_FAILURE_LOADING;
            reason = "it is loading its data directory";
        }
        tcp_link_end(k, k->state == LINK_CLOSING ? NULL : reason);
        return;
    }
    const struct bytes received = bytes_of(buf->base, (size_t)got);
    if (k->state == LINK_CLOSING) return;
    k->reads_little &= received.len == buf->len;
    if (k->tls)
        receive_ciphertext(k, received);
    else
        tcp_link_receive(k, received);
    if (k->state == LINK_UP && k->links->intake == INTAKE_ONE_READ) tcp_link_read_stop(k);
}

void tcp_link_read_start(struct tcp_link *k)
{
    if (k->is_reading || (k->is_paused && k->state == LINK_UP)) return;
    int status = uv_read_start((uv_stream_t *)&k->tcp, on_alloc, on_read);
    if (status != 0) {
        tcp_link_end(k, loop_strerror(status));
        return;
    }
    k->is_reading = true;
}

void tcp_link_read_stop(struct tcp_link *k)
{
    k->is_reading = false;
    (void)uv_read_stop((uv_stream_t *)&k->tcp); /* always 0 */
}
