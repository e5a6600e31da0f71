/* SPDX-License-Identifier: Apache-2.0 */
#include "access/peer_auth.h"

#include <string.h>

#define MAGIC "QUIPUSEC"
#define ROLE_BYTES 8u
#define TRANSCRIPT_BYTES (ROLE_BYTES + 3 * PEER_AUTH_RANDOM_BYTES)

/* The text that the dialing or the answering side signs. */
static struct bytes transcript(const struct peer_auth *p, bool dials, uint8_t text[TRANSCRIPT_BYTES])
{
    memcpy(text, dials ? "dials\0\0" : "answers", ROLE_BYTES);
    memcpy(text + ROLE_BYTES, p->challenges, sizeof p->challenges);
    memcpy(text + ROLE_BYTES + sizeof p->challenges, p->session, sizeof p->session);
    return bytes_of(text, TRANSCRIPT_BYTES - (p->is_bound ? 0 : sizeof p->session));
}

static void send_signature(const struct peer_auth *p, struct buffer *out)
{
    uint8_t text[TRANSCRIPT_BYTES], mac[SIGNATURE_BYTES];
    secrets_sign(p->secrets, transcript(p, true, text), mac);
    buffer_bytes(out, bytes_of(mac, sizeof mac));
}

/* Checks the peer's signature, and makes this side's with the same secret. */
static bool verify(struct peer_auth *p, uint8_t ret_mac[SIGNATURE_BYTES])
{
    uint8_t theirs[TRANSCRIPT_BYTES], ours[TRANSCRIPT_BYTES];
    const uint32_t generation = secrets_generation(p->secrets);
    if (!secrets_countersign(p->secrets, transcript(p, !p->dials, theirs), p->received, transcript(p, p->dials, ours),
                             ret_mac))
        return false;
    p->generation = generation;
    return true;
}

bool peer_auth_is_current(struct peer_auth *p)
{
    uint8_t mac[SIGNATURE_BYTES];
    return p->generation == secrets_generation(p->secrets) || verify(p, mac);
}

static uint8_t *own_random(struct peer_auth *p)
{
    return p->challenges + (p->dials ? 0 : PEER_AUTH_RANDOM_BYTES);
}

void peer_auth_begin(struct peer_auth *p, const struct secrets *secrets, bool dials,
                     const uint8_t random[PEER_AUTH_RANDOM_BYTES], struct buffer *out)
{
    *p = (struct peer_auth){ .secrets = secrets, .dials = dials };
    memcpy(own_random(p), random, PEER_AUTH_RANDOM_BYTES);
    if (dials) buffer_text(out, MAGIC);
    if (dials) buffer_bytes(out, bytes_of(random, PEER_AUTH_RANDOM_BYTES));
}

bool peer_auth_has_magic(struct bytes input)
{
    return input.len >= PEER_AUTH_MAGIC_BYTES && memcmp(input.ptr, MAGIC, PEER_AUTH_MAGIC_BYTES) == 0;
}

void peer_auth_bind(struct peer_auth *p, const uint8_t session[PEER_AUTH_RANDOM_BYTES])
{
    p->is_bound = true;
    memcpy(p->session, session, sizeof p->session);
}

/* The length of the peer's next message. */
static uint8_t expected_len(const struct peer_auth *p)
{
    return p->step == 0 && !p->dials ? PEER_AUTH_MAGIC_BYTES + PEER_AUTH_RANDOM_BYTES : PEER_AUTH_RANDOM_BYTES;
}
_Static_assert(SIGNATURE_BYTES == PEER_AUTH_RANDOM_BYTES, "random bytes and signatures are of one length");

/* Handles a complete message. */
static enum err handle_message(struct peer_auth *p, struct buffer *out)
{
    if (p->step++ == 0) {
        const size_t magic_len = p->dials ? 0 : PEER_AUTH_MAGIC_BYTES;
        memcpy(p->challenges + (p->dials ? PEER_AUTH_RANDOM_BYTES : 0), p->received + magic_len,
               PEER_AUTH_RANDOM_BYTES);
        if (p->dials)
            send_signature(p, out);
        else
            buffer_bytes(out, bytes_of(own_random(p), PEER_AUTH_RANDOM_BYTES));
        return ERR_PARTIAL;
    }
    uint8_t mac[SIGNATURE_BYTES];
    if (!verify(p, mac)) return ERR_INVALID;
    if (!p->dials) buffer_bytes(out, bytes_of(mac, sizeof mac));
    return ERR_OK;
}

enum err peer_auth_receive(struct peer_auth *p, struct bytes *input, struct buffer *out)
{
    enum err err = ERR_PARTIAL;
    while (err == ERR_PARTIAL && input->len > 0) {
        size_t len = (size_t)expected_len(p) - p->received_len;
        if (len > input->len) len = input->len;
        memcpy(p->received + p->received_len, input->ptr, len);
        p->received_len = (uint8_t)(p->received_len + len);
        *input = bytes_of(input->ptr + len, input->len - len);
        const size_t magic_received = p->received_len < PEER_AUTH_MAGIC_BYTES ? p->received_len : PEER_AUTH_MAGIC_BYTES;
        if (p->step == 0 && !p->dials && memcmp(p->received, MAGIC, magic_received) != 0) return ERR_INVALID;
        if (p->received_len < expected_len(p)) continue;
        err = handle_message(p, out);
        p->received_len = 0;
    }
    return err;
}
