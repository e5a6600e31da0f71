/* SPDX-License-Identifier: Apache-2.0 */
/* proof: how two nodes show each other that they know the cluster's secret before anything else is said on a link.
 * Neither says it, and what one has said is worth nothing on another link:
 *
 *     who dials    QUIPUSEC, and 32 random bytes of its own
 *     who answers  32 random bytes of its own
 *     who dials    HMAC-SHA256 with its secret of "dials" and both, in this order
 *     who answers  HMAC-SHA256 with the same secret of "answers" and both
 *
 * Over TLS what the session alone has (RFC 9266) is signed, too: where certificates are not looked at, somebody between
 * the two would have one session with each, and could pass on the proof and then say what he likes.
 * Who dials shows it first, so that strangers who come to the port get nothing to guess by. What is said afterwards is
 * neither hidden nor sealed by this: TLS does that. */
#ifndef QUIPU_ACCESS_PROOF_H
#define QUIPU_ACCESS_PROOF_H

#include "access/secrets.h"
#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

#define PROOF_RANDOM_BYTES 32u
#define PROOF_MARK_BYTES 8u
#define PROOF_SAID_BYTES_MAX (PROOF_MARK_BYTES + PROOF_RANDOM_BYTES) /* in one go */

struct proof {
    const struct secrets *secrets; /* outlive it */
    bool dials;
    bool signs_verbatim; /* see secrets.h; the dialing side may set it after proof_begin */
    uint32_t generation; /* of the secrets, when the proof was last checked */
    uint8_t step, heard_len;
    uint8_t heard[PROOF_SAID_BYTES_MAX];
    uint8_t both[2 * PROOF_RANDOM_BYTES]; /* of who dials, of who answers */
    bool is_bound;
    uint8_t session[PROOF_RANDOM_BYTES]; /* if it is */
};

/* What there is to say now is appended to out, as with proof_take. random: bytes that nobody can guess. */
void proof_begin(struct proof *p, const struct secrets *secrets, bool dials, const uint8_t random[PROOF_RANDOM_BYTES],
                 struct buffer *out);
/* Whether somebody who dials begins a proof with this; fewer bytes than a mark are none. */
bool proof_is_begun(struct bytes said);
/* Before the first proof_take: it holds in this session alone. Both sides have the same bytes. */
void proof_bind(struct proof *p, const uint8_t session[PROOF_RANDOM_BYTES]);
/* Takes what it needs off the front of *input. ERR_OK: the other side knows the secret, and what is left in *input is
 * what it says next. ERR_PARTIAL: more is needed. ERR_INVALID: it has no secret, or another one. */
MUST_USE enum err proof_take(struct proof *p, struct bytes *input, struct buffer *out);
/* After ERR_OK: false once a reload has removed the secret that the peer used. Cheap between reloads. */
bool proof_is_current(struct proof *p);

#endif
