/* SPDX-License-Identifier: Apache-2.0 */
/* tls: one end of a TLS 1.2 or 1.3 session, as a byte filter with no socket, loop or clock.
 *
 *     ciphertext from the peer  --tls_take-->  plaintext
 *     our plaintext             --tls_put--->  tls_output, to be sent
 *
 *  (1) tls_take decrypts everything that it can; only an incomplete record stays buffered.
 *  (2) Both calls, and tls_end, may append to tls_output, which also carries handshakes and alerts.
 *  (3) Any error ends the session. The caller should still send tls_output, which may hold an alert.
 *
 * A session belongs to one thread at a time. Renegotiation is refused, and sessions are not resumed. */
#ifndef QUIPU_NET_TLS_H
#define QUIPU_NET_TLS_H

#include "base/bytes.h"
#include "base/err.h"
#include "config/tls_demand.h"
#include "net/tls_keys.h"

struct tls;

struct tls_options {
    struct tls_keys *keys;     /* the session takes a reference */
    bool is_client;            /* an empty tls_take starts the client's handshake */
    bool requests_certificate; /* server side only */
    enum tls_demand demand;
    const char *host; /* the name or address that the certificate must have; NULL: any. Copied */
};

/* ERR_NOMEM. */
MUST_USE enum err tls_new(const struct tls_options *options, struct tls **ret_tls);
void tls_free(struct tls *t); /* NULL is fine */

/* Appends to plain. ERR_CORRUPT: invalid TLS or a rejected certificate; see tls_reason. ERR_NOMEM. */
MUST_USE enum err tls_take(struct tls *t, struct bytes ciphertext, struct buffer *plain);
/* Only when ready. ERR_CORRUPT and ERR_NOMEM as above. */
MUST_USE enum err tls_put(struct tls *t, struct bytes plain);
/* Sends close_notify, at most once and only when ready. */
void tls_end(struct tls *t);

/* The ciphertext to send. The caller clears it, or swaps in another buffer. */
struct buffer *tls_output(struct tls *t);
bool tls_is_ready(const struct tls *t);  /* the handshake is complete */
bool tls_has_ended(const struct tls *t); /* the peer sent close_notify */
/* Whether the peer's certificate is issued by a trusted CA and valid for server authentication. That includes a
 * certificate with anyExtendedKeyUsage, or without an extended key usage. */
bool tls_is_server(struct tls *t);
/* These two read the peer's own certificate, not its issuers', and verify nothing. Both are false if it sent none. */
bool tls_lists_server_auth(struct tls *t);
/* host: a DNS name, or an IP address without brackets. A wildcard covers the first label of a name. The common name
 * counts only if there is no DNS name or IP address among the alternative names. */
bool tls_names_host(struct tls *t, const char *host);
/* The channel binding (RFC 9266), known only to both ends. Only when ready. ERR_INVALID: unavailable. */
#define TLS_BINDING_BYTES 32u
MUST_USE enum err tls_binding(const struct tls *t, uint8_t ret_binding[TLS_BINDING_BYTES]);
const char *tls_reason(const struct tls *t); /* the last error, in one line */

#endif
