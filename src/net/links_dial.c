/* SPDX-License-Identifier: Apache-2.0 */
/* Dialing: a name is resolved in libuv's pool, then its addresses are tried in turn from a random one, each with a new
 * socket. The greeting follows, after the TLS handshake if there is one. */
#include "net/links_private.h"

#include "node/peers/refusal.h"
#include "os/endpoint.h"
#include "os/entropy.h"
#include "os/loop.h"

#include <stdio.h>
#include <sys/socket.h>

/* For this node's log, and for that of the refused node. */
#define PEER_LACKS_SERVER_AUTH                                                                                         \
    "its certificate lacks extendedKeyUsage serverAuth and names no member; reissue it with serverAuth, or add its "   \
    "host to --peers"
#define NODE_LACKS_SERVER_AUTH                                                                                         \
    "this node's certificate lacks extendedKeyUsage serverAuth; reissue it with that, or list its host in the peer's " \
    "--peers"
_Static_assert(sizeof PEER_LACKS_SERVER_AUTH <= LINK_REASON_BYTES && sizeof NODE_LACKS_SERVER_AUTH <= LINK_REASON_BYTES,
               "the remedy is not cut off");

static void try_address(struct tcp_link *k);

/* Tries the next address, or ends the link if none is left. */
static void try_next_address(struct tcp_link *k, int error)
{
    k->last_error = error;
    if (k->addresses_tried < k->addresses_count) {
        try_address(k);
    } else {
        if (error == UV_ECONNREFUSED) k->failure = LINK_FAILURE_NO_LISTENER;
        tcp_link_end(k, loop_strerror(error));
    }
}

static void on_attempt_closed(uv_handle_t *handle)
{
    struct tcp_link *k = handle->data;
    if (k->state == LINK_ENDED) {
        tcp_link_handle_closed(handle);
        return;
    }
    k->handles--;
    k->state = LINK_RESOLVING; /* no socket */
    try_next_address(k, k->last_error);
}

static void drop_attempt(struct tcp_link *k, int error)
{
    k->last_error = error;
    (void)uv_timer_stop(&k->timer);
    if (!uv_is_closing((uv_handle_t *)&k->tcp)) uv_close((uv_handle_t *)&k->tcp, on_attempt_closed);
}

static void on_connect_timeout(uv_timer_t *timer)
{
    drop_attempt(timer->data, UV_ETIMEDOUT);
}

/* Synchronous write for the first few bytes, which always fit in the empty socket buffer. */
static int write_now(struct tcp_link *k, struct bytes bytes)
{
    uv_buf_t buf = uv_buf_init((char *)(uintptr_t)bytes.ptr, (unsigned)bytes.len);
    int wrote = bytes.len > 0 ? uv_try_write((uv_stream_t *)&k->tcp, &buf, 1) : 0;
    if (wrote < 0) return wrote;
    return (unsigned)wrote == bytes.len ? 0 : UV_EIO;
}

static int write_tls_output(struct tcp_link *k)
{
    const int status = write_now(k, buffer_view(tls_output(k->tls)));
    buffer_clear(tls_output(k->tls));
    return status;
}

static int begin_securing(struct tcp_link *k)
{
    k->state = LINK_SECURING;
    if (tls_context_dial(k->links->options.tls, &k->tls) != ERR_OK) return UV_ENOMEM;
    if (tls_take(k->tls, bytes_of(NULL, 0), &k->links->plain) != ERR_OK) return UV_ENOMEM;
    tcp_link_read_start(k);
    return write_tls_output(k);
}

static int send_plaintext(struct tcp_link *k, struct bytes bytes)
{
    if (!k->tls) return write_now(k, bytes);
    return tls_put(k->tls, bytes) == ERR_OK ? write_tls_output(k) : UV_ENOMEM;
}

static void greet(struct tcp_link *k)
{
    const int status = send_plaintext(k, bytes_of(k->links->options.greeting, LINK_GREETING_BYTES));
    if (status != 0)
        drop_attempt(k, status);
    else
        tcp_link_begin_auth(k);
}

/* Authentication */

static void finish_connecting(struct tcp_link *k)
{
    (void)uv_timer_stop(&k->timer);
    uv_freeaddrinfo(k->addresses); /* NULL is fine */
    k->addresses = NULL;
    tcp_link_up(k);
}

/* Sends and releases this side's authentication message, which may be empty. */
static void send_auth(struct tcp_link *k, struct buffer *message)
{
    const int status = message->failed ? UV_ENOMEM : message->len > 0 ? send_plaintext(k, buffer_view(message)) : 0;
    buffer_release(message);
    if (status != 0) tcp_link_end(k, loop_strerror(status));
}

static void on_auth_timeout(uv_timer_t *timer)
{
    tcp_link_end(timer->data, "peer authentication timed out");
}

/* With CAs, the chain is verified by now: in the dialer's handshake, or by tls_context_admits_peer. */
static void authenticate_by_certificate(struct tcp_link *k)
{
    const struct links_options *o = &k->links->options;
    if (!tls_context_verifies_peers(o->tls) || tls_lists_server_auth(k->tls) ||
        o->names_known_host(o->hosts_context, k->tls)) {
        finish_connecting(k);
        return;
    }
    tcp_link_send_refusal(k, NODE_LACKS_SERVER_AUTH);
    k->failure = LINK_FAILURE_REJECTED;
    tcp_link_end(k, PEER_LACKS_SERVER_AUTH);
}

void tcp_link_begin_auth(struct tcp_link *k)
{
    const struct links *l = k->links;
    const struct id128 halves[] = { entropy_id(), entropy_id() };
    uint8_t random[PEER_AUTH_RANDOM_BYTES], binding[TLS_BINDING_BYTES];
    struct buffer message = { 0 };
    if (!l->options.secrets) {
        authenticate_by_certificate(k);
        return;
    }
    _Static_assert(sizeof halves == sizeof random, "two ids fill the challenge");
    _Static_assert(TLS_BINDING_BYTES == PEER_AUTH_RANDOM_BYTES, "a binding has the size of a challenge");
    if (k->tls && tls_binding(k->tls, binding) != ERR_OK) {
        tcp_link_end(k, "TLS: channel binding is unavailable");
        return;
    }
    memcpy(random, halves, sizeof random);
    k->state = LINK_AUTHENTICATING;
    peer_auth_begin(&k->auth, l->options.secrets, k->address[0] == '\0', random, &message);
    if (k->tls) peer_auth_bind(&k->auth, binding);
    uv_update_time(l->options.loop);
    REQUIRE(uv_timer_start(&k->timer, on_auth_timeout, LINK_CONNECT_MS, 0) == 0);
    tcp_link_read_start(k);
    send_auth(k, &message);
}

void tcp_link_send_refusal(struct tcp_link *k, const char *reason)
{
    struct shared *frame = refusal_frame(reason);
    if (frame) (void)send_plaintext(k, bytes_of(frame->ptr, frame->len)); /* the link ends either way */
    shared_drop(frame);
}

struct bytes tcp_link_receive_auth(struct tcp_link *k, struct bytes input)
{
    const struct bytes first = input;
    struct buffer answer = { 0 };
    const enum err err = peer_auth_receive(&k->auth, &input, &answer);
    send_auth(k, &answer);
    if (err == ERR_INVALID) {
        if (refusal_is_understood(first)) tcp_link_send_refusal(k, SECRET_MISMATCH);
        k->failure = LINK_FAILURE_REJECTED;
        tcp_link_end(k, SECRET_MISMATCH);
    }
    if (err == ERR_OK && k->state == LINK_AUTHENTICATING) finish_connecting(k);
    return input;
}

static void on_connected(uv_connect_t *connect, int status)
{
    struct tcp_link *k = connect->data;
    if (k->state == LINK_ENDED || uv_is_closing((uv_handle_t *)&k->tcp)) return;
    if (status == 0 && k->links->options.tls)
        status = begin_securing(k);
    else if (status == 0)
        greet(k);
    if (status != 0 && k->state != LINK_ENDED) drop_attempt(k, status);
}

void tcp_link_continue_tls(struct tcp_link *k)
{
    if (tls_is_ready(k->tls)) {
        greet(k);
        return;
    }
    const int status = write_tls_output(k); /* may be an alert, after which the link ends */
    if (status != 0) drop_attempt(k, status);
}

static const struct sockaddr *address_at(const struct tcp_link *k, uint32_t which)
{
    const struct addrinfo *a = k->addresses;
    for (uint32_t i = 0; i < which; i++) a = a->ai_next;
    return a->ai_addr;
}

static void try_address(struct tcp_link *k)
{
    struct links *l = k->links;
    uint32_t which = (k->address_first + k->addresses_tried++) % k->addresses_count;
    REQUIRE(uv_tcp_init(l->options.loop, &k->tcp) == 0);
    k->tcp.data = k;
    k->connect.data = k;
    k->is_reading = false;
    tls_free(k->tls); /* the previous attempt's session */
    k->tls = NULL;
    k->handles++;
    k->state = LINK_CONNECTING;
    int status = uv_tcp_connect(&k->connect, &k->tcp, address_at(k, which), on_connected);
    if (status != 0) {
        drop_attempt(k, status);
        return;
    }
    uv_update_time(l->options.loop);
    REQUIRE(uv_timer_start(&k->timer, on_connect_timeout, LINK_CONNECT_MS, 0) == 0);
}

static void on_looked_up(uv_getaddrinfo_t *lookup, int status, struct addrinfo *addresses)
{
    struct tcp_link *k = lookup->data;
    k->is_looking_up = false;
    if (k->state == LINK_ENDED) {
        uv_freeaddrinfo(addresses); /* NULL is fine */
        tcp_link_advance_end(k);
        return;
    }
    if (status != 0) {
        tcp_link_end(k, loop_strerror(status));
        return;
    }
    k->addresses = addresses;
    for (const struct addrinfo *a = addresses; a; a = a->ai_next) k->addresses_count++;
    k->address_first = (uint32_t)random_below(&k->links->random, k->addresses_count);
    try_address(k);
}

enum err tcp_link_dial(struct tcp_link *k, const char *address)
{
    struct endpoint endpoint;
    if (endpoint_parse(bytes_of_text(address), &endpoint) != ERR_OK) return ERR_INVALID;
    char port[8];
    (void)snprintf(port, sizeof port, "%u", endpoint.port);
    struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM };
    k->lookup.data = k;
    /* A numeric address needs no resolver, and must not queue behind stalled lookups in libuv's pool. */
    struct addrinfo numeric = hints, *addresses = NULL;
    numeric.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
    if (getaddrinfo(endpoint.host, port, &numeric, &addresses) == 0) {
        on_looked_up(&k->lookup, 0, addresses);
        return ERR_OK;
    }
    if (uv_getaddrinfo(k->links->options.loop, &k->lookup, on_looked_up, endpoint.host, port, &hints) != 0)
        return ERR_NOMEM;
    k->is_looking_up = true;
    return ERR_OK;
}
