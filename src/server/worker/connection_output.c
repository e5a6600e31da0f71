/* SPDX-License-Identifier: Apache-2.0 */
/* The output path: replies wait for the commit watermark, then go out in one send per batch, with uv_write for the
 * remainder. With TLS a batch is encrypted in steps, each after the previous one is sent, so a slow reader's backlog
 * stays plaintext. */
#include "server/worker/connection_private.h"

#include "os/clock.h"

#include <errno.h>
#include <sys/socket.h>

#define ENCRYPT_STEP_BYTES (64u << 10)
#define TLS_CONTROL_BYTES_MAX (64u << 10) /* of unread TLS control records */

size_t connection_unread_bytes(const struct connection *c)
{
    size_t queued = c->is_writing ? uv_stream_get_write_queue_size((const uv_stream_t *)&c->tcp) : 0;
    return outbox_bytes(&c->out) + queued;
}

static void on_written(uv_write_t *write, int status)
{
    struct connection *c = write->data;
    c->is_writing = false;
    connections_give_buffer(c->set, &c->writing);
    if (c->phase == PHASE_CLOSED) return;
    if (status != 0) {
        connection_close(c);
        return;
    }
    stats_add(c->set->options.service.stats, STAT_bytes_out, c->writing_bytes);
    connection_advance(c);
}

/* Queues c->writing from that offset. */
static bool write_later(struct connection *c, size_t from)
{
    c->writing_bytes = c->writing.len - from;
    c->write.data = c;
    uv_buf_t buf = { .base = (char *)c->writing.ptr + from, .len = c->writing_bytes };
    if (uv_write(&c->write, (uv_stream_t *)&c->tcp, &buf, 1, on_written) != 0) {
        connection_close(c);
        return false;
    }
    c->is_writing = true;
    return true;
}

/* Hands the ready bytes to libuv along with their buffer, so that new replies go to another one. */
static bool write_ready_later(struct connection *c)
{
    struct buffer spare = connections_get_buffer(c->set);
    size_t from = 0;
    if (outbox_detach(&c->out, &spare, &c->writing, &from) == ERR_OK) return write_later(c, from);
    connections_give_buffer(c->set, &spare);
    connection_close(c);
    return false;
}

/* Sends as much as the kernel takes now. False: the connection was closed. It avoids uv_try_write, whose write(2) goes
 * through the kernel's file layer and adds 1% to the cost of a request. */
static bool try_write(struct connection *c, struct bytes ready, size_t *ret_wrote)
{
    const int fd = connection_fd(c);
    REQUIRE(fd >= 0 && !c->is_writing);
    ssize_t wrote = send(fd, ready.ptr, ready.len, MSG_NOSIGNAL);
    if (wrote < 0 && (errno == EAGAIN || errno == EINTR || errno == ENOBUFS)) wrote = 0;
    if (wrote < 0) {
        connection_close(c);
        return false;
    }
    stats_add(c->set->options.service.stats, STAT_bytes_out, (uint64_t)wrote);
    *ret_wrote = (size_t)wrote;
    return true;
}

static bool write_now(struct connection *c)
{
    struct bytes ready = outbox_ready(&c->out);
    size_t wrote = 0;
    if (c->is_writing || ready.len == 0) return true;
    if (!try_write(c, ready, &wrote)) return false;
    outbox_take(&c->out, wrote);
    return outbox_ready(&c->out).len == 0 || write_ready_later(c);
}

/* Encrypts the next step, after any pending TLS control records. */
static bool encrypt_step(struct connection *c, struct buffer *ciphertext)
{
    struct bytes ready = outbox_ready(&c->out);
    if (ready.len > ENCRYPT_STEP_BYTES) ready.len = ENCRYPT_STEP_BYTES;
    if (ready.len == 0) return true;
    if (!ciphertext->ptr) *ciphertext = connections_get_buffer(c->set);
    if (tls_put(c->tls, ready) != ERR_OK) {
        connection_close(c);
        return false;
    }
    outbox_take(&c->out, ready.len);
    return true;
}

static bool write_encrypted(struct connection *c)
{
    struct buffer *ciphertext = tls_output(c->tls);
    while (!c->is_writing) {
        size_t wrote = 0;
        if (!encrypt_step(c, ciphertext)) return false;
        if (ciphertext->len == 0) break;
        if (!try_write(c, buffer_view(ciphertext), &wrote)) return false;
        if (wrote < ciphertext->len) {
            c->writing = *ciphertext;
            *ciphertext = (struct buffer){ 0 };
            return write_later(c, wrote);
        }
        buffer_clear(ciphertext);
    }
    if (ciphertext->len > TLS_CONTROL_BYTES_MAX) {
        connection_close(c);
        return false;
    }
    if (ciphertext->ptr && ciphertext->len == 0) connections_give_buffer(c->set, ciphertext);
    return true;
}

/* True: nothing is waiting, or a wake-up is registered. False: the commit or round was reached meanwhile. */
static bool wait_for_release(struct connection *c)
{
    const struct reply_point next = outbox_waits_for(&c->out);
    if (next.round > 0 && next.commit <= watermark_released(c->set->options.watermark)) {
        connections_remove_waiting(c);
        return connection_await_peer(c, next.round);
    }
    if (c->awaits_peer) connection_end_peer_wait(c);
    if (next.commit == 0) {
        c->uncommitted_bytes = 0;
        connections_remove_waiting(c);
        return true;
    }
    if (c->is_waiting) return true; /* the worker's wake-up is for this commit or an earlier one */
    if (!watermark_wait(c->set->options.watermark, c->set->options.waiter, next.commit)) return false;
    connections_add_waiting(c);
    return true;
}

/* A streamed response is timed up to its header. */
__attribute__((cold, noinline)) static void time_reply(struct connection *c)
{
    if (c->is_held && !c->streams && !(c->reads_ahead && c->timer.has_reply)) return;
    if (request_timer_is_released(&c->timer, &c->out, connections_released(c->set)))
        request_timer_stop(&c->timer, clock_us());
}

bool connection_flush(struct connection *c)
{
    if (c->phase == PHASE_CLOSED) return false;
    do {
        outbox_release(&c->out, connections_released(c->set));
        if (c->timer.weight > 0) time_reply(c);
        if (!(c->tls ? write_encrypted(c) : write_now(c))) return false;
    } while (!wait_for_release(c));
    if (c->out.bytes.ptr && c->out.bytes.len == 0) connections_give_buffer(c->set, &c->out.bytes);
    return true;
}
