/* SPDX-License-Identifier: Apache-2.0 */
#include "access/proof.h"

#include <string.h>

#define MARK "QUIPUSEC"
#define ROLE_BYTES 8u
#define TRANSCRIPT_BYTES (ROLE_BYTES + 3 * PROOF_RANDOM_BYTES)

/* The text that the dialing or the answering side signs. */
static struct bytes transcript(const struct proof *p, bool dials, uint8_t text[TRANSCRIPT_BYTES])
{
    memcpy(text, dials ? "dials\0\0" : "answers", ROLE_BYTES);
    memcpy(text + ROLE_BYTES, p->both, sizeof p->both);
    memcpy(text + ROLE_BYTES + sizeof p->both, p->session, sizeof p->session);
    return bytes_of(text, TRANSCRIPT_BYTES - (p->is_bound ? 0 : sizeof p->session));
}

static void say_signed(const struct proof *p, struct buffer *out)
{
    uint8_t text[TRANSCRIPT_BYTES], mac[SIGNATURE_BYTES];
    (p->signs_verbatim ? secrets_sign_verbatim : secrets_sign)(p->secrets, transcript(p, true, text), mac);
    buffer_bytes(out, bytes_of(mac, sizeof mac));
}

/* Checks the peer's signature, and makes this side's with the same secret. */
static bool verify(struct proof *p, uint8_t ret_mac[SIGNATURE_BYTES])
{
    uint8_t theirs[TRANSCRIPT_BYTES], ours[TRANSCRIPT_BYTES];
    const uint32_t generation = secrets_generation(p->secrets);
    if (!secrets_countersign(p->secrets, transcript(p, !p->dials, theirs), p->heard, transcript(p, p->dials, ours),
                             ret_mac))
        return false;
    p->generation = generation;
    return true;
}

bool proof_is_current(struct proof *p)
{
    uint8_t mac[SIGNATURE_BYTES];
    return p->generation == secrets_generation(p->secrets) || verify(p, mac);
}

static uint8_t *own_random(struct proof *p)
{
    return p->both + (p->dials ? 0 : PROOF_RANDOM_BYTES);
}

void proof_begin(struct proof *p, const struct secrets *secrets, bool dials, const uint8_t random[PROOF_RANDOM_BYTES],
                 struct buffer *out)
{
    *p = (struct proof){ .secrets = secrets, .dials = dials };
    memcpy(own_random(p), random, PROOF_RANDOM_BYTES);
    if (dials) buffer_text(out, MARK);
    if (dials) buffer_bytes(out, bytes_of(random, PROOF_RANDOM_BYTES));
}

bool proof_is_begun(struct bytes said)
{
    return said.len >= PROOF_MARK_BYTES && memcmp(said.ptr, MARK, PROOF_MARK_BYTES) == 0;
}

void proof_bind(struct proof *p, const uint8_t session[PROOF_RANDOM_BYTES])
{
    p->is_bound = true;
    memcpy(p->session, session, sizeof p->session);
}

/* What the other side says next has so many bytes. */
static uint8_t wanted(const struct proof *p)
{
    return p->step == 0 && !p->dials ? PROOF_MARK_BYTES + PROOF_RANDOM_BYTES : PROOF_RANDOM_BYTES;
}
_Static_assert(SIGNATURE_BYTES == PROOF_RANDOM_BYTES, "random bytes and signatures are of one length");

/* What was heard is whole. */
static enum err answer(struct proof *p, struct buffer *out)
{
    if (p->step++ == 0) {
        const size_t mark = p->dials ? 0 : PROOF_MARK_BYTES;
        memcpy(p->both + (p->dials ? PROOF_RANDOM_BYTES : 0), p->heard + mark, PROOF_RANDOM_BYTES);
        if (p->dials)
            say_signed(p, out);
        else
            buffer_bytes(out, bytes_of(own_random(p), PROOF_RANDOM_BYTES));
        return ERR_PARTIAL;
    }
    uint8_t mac[SIGNATURE_BYTES];
    if (!verify(p, mac)) return ERR_INVALID;
    if (!p->dials) buffer_bytes(out, bytes_of(mac, sizeof mac));
    return ERR_OK;
}

enum err proof_take(struct proof *p, struct bytes *input, struct buffer *out)
{
    enum err err = ERR_PARTIAL;
    while (err == ERR_PARTIAL && input->len > 0) {
        size_t len = (size_t)wanted(p) - p->heard_len;
        if (len > input->len) len = input->len;
        memcpy(p->heard + p->heard_len, input->ptr, len);
        p->heard_len = (uint8_t)(p->heard_len + len);
        *input = bytes_of(input->ptr + len, input->len - len);
        const size_t marked = p->heard_len < PROOF_MARK_BYTES ? p->heard_len : PROOF_MARK_BYTES;
        if (p->step == 0 && !p->dials && memcmp(p->heard, MARK, marked) != 0) return ERR_INVALID;
        if (p->heard_len < wanted(p)) continue;
        err = answer(p, out);
        p->heard_len = 0;
    }
    return err;
}
