/* SPDX-License-Identifier: Apache-2.0 */
#include "access/secrets.h"

#include "access/lines.h"
#include "access/password.h"
#include "base/alloc.h"
#include "base/lock.h"

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

struct keyring {
    struct buffer text;
    struct bytes keys[SECRETS_MAX]; /* point into text */
    uint32_t count;
};

struct secrets {
    struct spinlock lock;
    struct keyring ring; /* under the lock */
    atomic_uint generation;
};

/* Parsing. Each function returns a message, or NULL. */

static const char *keyring_add(struct keyring *ring, const struct line *line)
{
    struct bytes key = line->text;
    if (key.len > 1 && key.ptr[0] == '\\' && key.ptr[1] == '#') key = bytes_of(key.ptr + 1, key.len - 1);
    if (key.len < SECRET_BYTES_MIN) key = line->verbatim; /* 0.2.0 counts the blanks towards the minimum */
    if (key.len < SECRET_BYTES_MIN) return "a secret must be at least 16 bytes long";
    if (key.len > SECRET_BYTES_MAX) return "a secret must be at most 1,024 bytes long";
    if (ring->count == SECRETS_MAX) return "the file has more than 8 secrets; remove unused ones";
    ring->keys[ring->count++] = key;
    return NULL;
}

static const char *keyring_parse(struct keyring *ring, const char **ret_warning)
{
    const struct bytes text = buffer_view(&ring->text);
    struct line line;
    size_t lines = 0;
    bool has_phrase = false;
    for (struct bytes rest = text; lines_next(&rest, &line);) lines += line.kind != LINE_BLANK;
    if (lines == 0) return "the file contains no secret";
    if (lines > 1 && lines_are_utf16(text)) return LINES_UTF16_ERROR; /* its comments would not be recognized */
    for (struct bytes rest = text; lines_next(&rest, &line);) {
        if (line.kind == LINE_BLANK) continue;
        const bool is_word = line_is_one_word(&line);
        if (line.kind == LINE_VALUE || (lines == 1 && is_word)) {
            const char *error = keyring_add(ring, &line);
            if (error) return error;
            has_phrase |= !is_word;
        } else if (is_word && line.text.len >= SECRET_BYTES_MIN) {
            *ret_warning = "a line that starts with # is ignored as a comment; if it is a secret, start it with \\#";
        }
    }
    if (ring->count > 1 && has_phrase)
        *ret_warning = "one of several secrets contains spaces; if that line is a comment, start it with #";
    return ring->count > 0 ? NULL : "the file contains no secret, only comments; if a secret starts with #, write \\#";
}

enum err secrets_parse(struct bytes text, struct secrets **ret_secrets, const char **ret_reason)
{
    struct secrets *s = mem_alloc_zero(1, sizeof *s);
    *ret_reason = NULL;
    if (!s) return ERR_NOMEM;
    buffer_bytes(&s->ring.text, text);
    const char *error = s->ring.text.failed ? NULL : keyring_parse(&s->ring, ret_reason);
    if (error) *ret_reason = error;
    /* Only a warning if the one line is a valid secret: a running cluster may depend on it. */
    if (!s->ring.text.failed && lines_are_cr_only(text)) *ret_reason = LINES_CR_ERROR;
    if (!s->ring.text.failed && !error) {
        *ret_secrets = s;
        return ERR_OK;
    }
    secrets_free(s);
    return error ? ERR_INVALID : ERR_NOMEM;
}

void secrets_free(struct secrets *s)
{
    if (!s) return;
    secret_release(&s->ring.text);
    mem_free(s);
}

/* Reloading */

void secrets_replace(struct secrets *s, struct secrets *replacement)
{
    spinlock_take(&s->lock);
    const struct keyring old = s->ring;
    s->ring = replacement->ring;
    atomic_fetch_add(&s->generation, 1);
    spinlock_give(&s->lock);
    replacement->ring = old;
    secrets_free(replacement);
}

uint32_t secrets_generation(const struct secrets *s)
{
    return atomic_load(&s->generation);
}

/* Signing */

/* Readers hold a const pointer, and modify nothing but the lock. */
static struct spinlock *lock_of(const struct secrets *s)
{
    return (struct spinlock *)(uintptr_t)&s->lock;
}

static void hmac(struct bytes key, struct bytes text, uint8_t ret_mac[SIGNATURE_BYTES])
{
    const int err = gnutls_hmac_fast(GNUTLS_MAC_SHA256, key.ptr, key.len, text.ptr, text.len, ret_mac);
    REQUIRE(err == 0); /* it fails only for an unknown algorithm */
}

void secrets_sign(const struct secrets *s, struct bytes text, uint8_t ret_signature[SIGNATURE_BYTES])
{
    spinlock_take(lock_of(s));
    hmac(s->ring.keys[0], text, ret_signature);
    spinlock_give(lock_of(s));
}

static const struct bytes *find_signer(const struct keyring *ring, struct bytes text,
                                       const uint8_t signature[SIGNATURE_BYTES])
{
    const struct bytes *found = NULL;
    uint8_t mac[SIGNATURE_BYTES];
    for (uint32_t i = 0; i < ring->count; i++) {
        hmac(ring->keys[i], text, mac);
        if (secret_is_equal(bytes_of(mac, sizeof mac), bytes_of(signature, sizeof mac))) found = &ring->keys[i];
    }
    return found;
}

bool secrets_have_signed(const struct secrets *s, struct bytes text, const uint8_t signature[SIGNATURE_BYTES])
{
    spinlock_take(lock_of(s));
    const bool is_valid = find_signer(&s->ring, text, signature) != NULL;
    spinlock_give(lock_of(s));
    return is_valid;
}

bool secrets_countersign(const struct secrets *s, struct bytes text, const uint8_t signature[SIGNATURE_BYTES],
                         struct bytes reply, uint8_t ret_signature[SIGNATURE_BYTES])
{
    spinlock_take(lock_of(s));
    const struct bytes *key = find_signer(&s->ring, text, signature);
    if (key) hmac(*key, reply, ret_signature);
    spinlock_give(lock_of(s));
    return key != NULL;
}
