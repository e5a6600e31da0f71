/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/pseudonyms.h"

#include "cli/ledger/stored_text.h"
#include "os/entropy.h"

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

#define PSEUDONYM_PREFIX "erased-"
#define HASH_BYTES 12u /* of the 32 that SHA-256 has */
#define NOT_FOUND SIZE_MAX

void pseudonyms_init(struct pseudonyms *p, const char *name)
{
    const size_t len = strlen(name);
    REQUIRE(len > 0);
    const bool is_hash_tag = len > 2 && name[0] == '{' && strchr(name, '}') == name + len - 1;
    *p = (struct pseudonyms){ .name = bytes_of(name, len),
                              .part = is_hash_tag ? bytes_of(name + 1, len - 2) : bytes_of(name, len),
                              .key = entropy_id() };
}

void pseudonyms_release(struct pseudonyms *p)
{
    gnutls_memset(&p->key, 0, sizeof p->key);
    buffer_release(&p->decoded);
    buffer_release(&p->budget);
    buffer_release(&p->replaced);
    buffer_release(&p->encoded);
}

static struct bytes decode(struct pseudonyms *p, const char *stored, struct buffer *room)
{
    if (stored[0] != '\\') return bytes_of_text(stored);
    buffer_clear(room);
    stored_text_decode(bytes_of_text(stored), room);
    p->has_failed |= room->failed;
    return buffer_view(room);
}

static size_t find_part(struct bytes text, struct bytes part)
{
    for (size_t at = 0, end = part.len; part.len > 0 && end <= text.len; at++, end++) {
        if ((at == 0 || text.ptr[at - 1] == ':' || text.ptr[at - 1] == '{') &&
            (end == text.len || text.ptr[end] == ':' || text.ptr[end] == '}') &&
            memcmp(text.ptr + at, part.ptr, part.len) == 0)
            return at;
    }
    return NOT_FOUND;
}

/* The bytes before the first separator. */
static struct bytes first_part(struct bytes text)
{
    size_t len = 0;
    while (len < text.len && text.ptr[len] != ':' && text.ptr[len] != '{' && text.ptr[len] != '}') len++;
    return bytes_of(text.ptr, len);
}

bool pseudonyms_cover_budget(struct pseudonyms *p, const char *budget)
{
    const struct bytes name = decode(p, budget, &p->budget);
    return name.len >= p->name.len && memcmp(name.ptr, p->name.ptr, p->name.len) == 0 &&
           (name.len == p->name.len || name.ptr[p->name.len] == ':');
}

bool pseudonyms_find_name(struct pseudonyms *p, const char *text)
{
    return find_part(decode(p, text, &p->decoded), p->part) != NOT_FOUND;
}

bool pseudonyms_find_owner(struct pseudonyms *p, const char *text, const char *budget)
{
    struct bytes name = decode(p, budget, &p->budget);
    (void)bytes_take_byte(&name, '{');
    return find_part(decode(p, text, &p->decoded), first_part(name)) != NOT_FOUND;
}

/* Both JSON's escapes and a text in hexadecimal have a backslash. */
bool pseudonyms_may_find_name(const struct pseudonyms *p, const char *text)
{
    return text && (strchr(text, '\\') || memmem(text, strlen(text), p->part.ptr, p->part.len));
}

static void add_pseudonym(struct pseudonyms *p, struct bytes text)
{
    uint8_t hash[32];
    char digits[2 * HASH_BYTES];
    if (gnutls_hmac_fast(GNUTLS_MAC_SHA256, &p->key, sizeof p->key, text.ptr, text.len, hash) < 0) {
        p->has_failed = true;
        return;
    }
    hex_write(bytes_of(hash, HASH_BYTES), digits);
    buffer_text(&p->replaced, PSEUDONYM_PREFIX);
    buffer_bytes(&p->replaced, bytes_of(digits, sizeof digits));
}

static json_t *take_replacement(struct pseudonyms *p)
{
    buffer_clear(&p->encoded);
    stored_text_encode(buffer_view(&p->replaced), &p->encoded);
    p->has_failed |= p->replaced.failed || p->encoded.failed;
    buffer_clear(&p->replaced);
    return p->has_failed ? NULL : json_stringn((const char *)p->encoded.ptr, p->encoded.len);
}

json_t *pseudonyms_replace(struct pseudonyms *p, const char *text)
{
    add_pseudonym(p, decode(p, text, &p->decoded));
    return take_replacement(p);
}

json_t *pseudonyms_replace_parts(struct pseudonyms *p, const char *text)
{
    struct bytes rest = decode(p, text, &p->decoded);
    if (p->has_failed) return NULL;
    const size_t at = find_part(rest, p->part);
    REQUIRE(at != NOT_FOUND);
    buffer_bytes(&p->replaced, bytes_of(rest.ptr, at));
    add_pseudonym(p, p->part);
    for (rest = bytes_after(rest, at + p->part.len); rest.len > 0;) {
        const struct bytes part = first_part(rest);
        if (part.len > 0)
            add_pseudonym(p, part);
        else
            buffer_u8(&p->replaced, rest.ptr[0]);
        rest = bytes_after(rest, part.len > 0 ? part.len : 1);
    }
    return take_replacement(p);
}
