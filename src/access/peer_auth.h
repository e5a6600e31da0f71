/* SPDX-License-Identifier: Apache-2.0 */
/* peer_auth: mutual challenge-response authentication with the cluster's secret, before any other traffic on a link.
 * The secret is never sent, and a response cannot be replayed on another link:
 *
 *     dialer      QUIPUSEC, and 32 random bytes
 *     acceptor    32 random bytes
 *     dialer      HMAC-SHA256 with its secret of "dials" and both challenges, in this order
 *     acceptor    HMAC-SHA256 with the same secret of "answers" and both challenges
 *
 * Over TLS the channel binding (RFC 9266) is signed too. Otherwise, if certificates are not verified, a man in the
 * middle could relay the exchange and then take over the link.
 * The dialer signs first, so that unauthenticated clients get no material for guessing the secret. Later traffic is
 * neither encrypted nor authenticated by this; that takes TLS. */
#ifndef QUIPU_ACCESS_PEER_AUTH_H
#define QUIPU_ACCESS_PEER_AUTH_H

#include "access/secrets.h"
#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

#define PEER_AUTH_RANDOM_BYTES 32u
#define PEER_AUTH_MAGIC_BYTES 8u
#define PEER_AUTH_MESSAGE_BYTES_MAX (PEER_AUTH_MAGIC_BYTES + PEER_AUTH_RANDOM_BYTES) /* the longest message */

struct peer_auth {
    const struct secrets *secrets; /* must outlive this struct */
    bool dials;
    uint32_t generation; /* of the secrets, when the peer's signature was last verified */
    uint8_t step, received_len;
    uint8_t received[PEER_AUTH_MESSAGE_BYTES_MAX];
    uint8_t challenges[2 * PEER_AUTH_RANDOM_BYTES]; /* the dialer's, then the acceptor's */
    bool is_bound;
    uint8_t session[PEER_AUTH_RANDOM_BYTES]; /* the channel binding, if is_bound */
};

/* Appends the first message, if any, to out. random: unpredictable bytes. */
void peer_auth_begin(struct peer_auth *p, const struct secrets *secrets, bool dials,
                     const uint8_t random[PEER_AUTH_RANDOM_BYTES], struct buffer *out);
/* Whether the input starts with the dialer's magic. False if it is shorter than that. */
bool peer_auth_has_magic(struct bytes input);
/* Binds the exchange to a TLS session; both sides pass the same bytes. Call it before the first peer_auth_receive. */
void peer_auth_bind(struct peer_auth *p, const uint8_t session[PEER_AUTH_RANDOM_BYTES]);
/* Consumes the front of *input and appends any response to out. ERR_OK: the peer is authenticated, and the rest of
 * *input is link traffic. ERR_PARTIAL: more input is needed. ERR_INVALID: the peer has no secret, or a different
 * one. */
MUST_USE enum err peer_auth_receive(struct peer_auth *p, struct bytes *input, struct buffer *out);
/* After ERR_OK: false once a reload has removed the secret that the peer used. Cheap between reloads. */
bool peer_auth_is_current(struct peer_auth *p);

#endif
