/* SPDX-License-Identifier: Apache-2.0 */
/* tls: one end of a TLS session, 1.2 or 1.3, which turns bytes into bytes: no socket, no loop, no clock of its own.
 *
 *   from the other side  --tls_take-->  plain, what it says
 *   plain, what we say   --tls_put--->  tls_coded, for the other side
 *
 *  (1) tls_take leaves nothing behind that it could have decoded: only a record that is not whole yet waits inside.
 *  (2) Both calls, and tls_end, may add to tls_coded: handshakes and alerts, too, go that way.
 *  (3) Whoever sees an error has a session that is over; all that is left is to send tls_coded, where an alert may be.
 *
 * A session belongs to one thread at a time. Renegotiation is refused, and sessions are not resumed. */
#ifndef QUIPU_SERVER_TLS_H
#define QUIPU_SERVER_TLS_H

#include "base/bytes.h"
#include "base/err.h"
#include "config/tls_demand.h"
#include "net/tls_keys.h"

struct tls;

struct tls_options {
    struct tls_keys *keys; /* held by the session */
    bool begins;           /* the client's end, which speaks first: tls_take without bytes makes it do so */
    bool asks;             /* the other end: asks for a certificate */
    enum tls_demand demand;
    const char *host; /* the name or address that has to stand in it; NULL: any. Copied */
};

/* ERR_NOMEM. */
MUST_USE enum err tls_new(const struct tls_options *options, struct tls **ret_tls);
void tls_free(struct tls *t); /* NULL is fine */

/* Appends to plain. ERR_CORRUPT: it was not TLS, not for us, or against the demand: tls_reason. ERR_NOMEM. */
MUST_USE enum err tls_take(struct tls *t, struct bytes coded, struct buffer *plain);
/* Only when ready. ERR_CORRUPT and ERR_NOMEM as above. */
MUST_USE enum err tls_put(struct tls *t, struct bytes plain);
/* Says that nothing more will come; once, and only when ready. */
void tls_end(struct tls *t);

/* What has to go to the other side. The caller empties it, or takes the memory away and leaves another buffer. */
struct buffer *tls_coded(struct tls *t);
bool tls_is_ready(const struct tls *t);  /* the handshake is over */
bool tls_has_ended(const struct tls *t); /* the other side has said that nothing more will come */
/* Whether the other side's certificate is from an authority of our keys, and not for clients alone. */
bool tls_is_server(struct tls *t);
/* Whether the other side sent a certificate without an extended key usage, which is valid for every purpose. */
bool tls_lacks_key_usage(const struct tls *t);
/* What both ends of this session have, and nobody else (RFC 9266). Only when ready. ERR_INVALID: it has none. */
#define TLS_BINDING_BYTES 32u
MUST_USE enum err tls_binding(const struct tls *t, uint8_t ret_binding[TLS_BINDING_BYTES]);
const char *tls_reason(const struct tls *t); /* why there was an error, in one line */

#endif
