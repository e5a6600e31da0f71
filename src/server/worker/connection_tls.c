/* SPDX-License-Identifier: Apache-2.0 */
/* Decrypts a client's input into a buffer that the worker's connections share, or after the session's unconsumed input,
 * and then handles it like plaintext. connection_output.c does the encryption. */
#include "server/worker/connection_private.h"

#include "access/password.h"
#include "os/log.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#define RECORD_ROOM (17u << 10) /* for a record that the previous read left incomplete */

bool connection_begin_tls(struct connection *c)
{
    if (client_memory_admits_connection(c->set) && tls_context_accept(c->set->options.tls, &c->tls) == ERR_OK)
        return true;
    log_closed(LOG_WARN, c, "out of memory");
    connection_close(c);
    return false;
}

/* Discards all output except the TLS alert. */
static void abort_tls(struct connection *c)
{
    log_event(LOG_INFO, "connection from {address} closed: TLS: {detail}", log_kind("connection_closed"),
              log_text("address", c->peer.address), log_text("detail", tls_reason(c->tls)));
    connection_end_session(c);
    connections_give_buffer(c->set, &c->out.bytes);
    c->out = (struct outbox){ 0 };
}

/* In TLS 1.3 the client sends the last handshake message. Many clients hold their request until that is acknowledged,
 * which the kernel would delay until our next write or for 40 ms. */
static void acknowledge(struct connection *c)
{
    const int on = 1;
    (void)setsockopt(connection_fd(c), IPPROTO_TCP, TCP_QUICKACK, &on, sizeof on); /* a failure only costs that delay */
}

/* Reserves enough that the buffer is not reallocated during decryption, which would leave a copy behind. */
static struct buffer *plain_room(struct connection *c, size_t ciphertext_bytes)
{
    const bool is_own = c->in.len > 0;
    struct buffer *plain = is_own ? &c->in : &c->set->plain;
    const uint8_t *room = is_own ? connection_input_room(c, ciphertext_bytes + RECORD_ROOM)
                                 : buffer_reserve(plain, READ_BYTES + RECORD_ROOM);
    return room ? plain : NULL;
}

void connection_receive_tls(struct connection *c, struct bytes ciphertext)
{
    struct connections *set = c->set;
    const bool was_ready = tls_is_ready(c->tls);
    struct buffer *plain = plain_room(c, ciphertext.len);
    const size_t before = plain ? plain->len : 0;
    if (!plain || tls_take(c->tls, ciphertext, plain) != ERR_OK) {
        if (plain)
            abort_tls(c);
        else
            connection_close(c);
    } else {
        const size_t got = plain->len - before;
        c->has_ended |= tls_has_ended(c->tls);
        if (got == 0 && !was_ready && tls_is_ready(c->tls)) acknowledge(c);
        if (got > 0) connection_receive(c, plain == &c->in ? connection_rest_of_input(c) : buffer_view(plain), got);
    }
    if (set->options.has_users) secret_wipe(set->plain.ptr, set->plain.len);
    buffer_clear(&set->plain);
}

bool connection_end_tls(struct connection *c)
{
    if (!c->tls) return true;
    tls_end(c->tls);
    return connection_flush(c) && !c->is_writing;
}
