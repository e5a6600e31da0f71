/* SPDX-License-Identifier: Apache-2.0 */
#include "access/password.h"

#include "base/alloc.h"

#include <crypt.h>
#include <stdio.h>

#define METHOD "$y$"
#define DIGEST_CHARACTERS 43u /* 256 bits */

_Static_assert(PASSWORD_BYTES_MAX < CRYPT_MAX_PASSPHRASE_SIZE, "crypt takes it with its NUL");
_Static_assert(PASSWORD_HASH_BYTES >= CRYPT_OUTPUT_SIZE, "any hash fits");

void secret_wipe(const void *secret, size_t len)
{
    if (len > 0) explicit_bzero((void *)(uintptr_t)secret, len);
}

void secret_release(struct buffer *secret)
{
    secret_wipe(secret->ptr, secret->cap);
    buffer_release(secret);
}

bool secret_is_equal(struct bytes a, struct bytes b)
{
    if (a.len != b.len) return false;
    unsigned difference = 0;
    for (size_t i = 0; i < a.len; i++) difference |= (unsigned)(a.ptr[i] ^ b.ptr[i]);
    return difference == 0;
}

/* Removes the next dollar-separated part from the text. False: it is empty or has characters outside crypt's
 * alphabet. */
static bool part_take(struct bytes *text, struct bytes *ret_part)
{
    static const char digits[] = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    *ret_part = bytes_take_until(text, '$');
    size_t len = 0;
    while (len < ret_part->len && memchr(digits, ret_part->ptr[len], sizeof digits - 1)) len++;
    return len > 0 && len == ret_part->len;
}

bool password_is_hash(struct bytes text)
{
    struct bytes parameters, salt, digest;
    if (text.len >= PASSWORD_HASH_BYTES || !bytes_take_prefix(&text, METHOD)) return false;
    return part_take(&text, &parameters) && part_take(&text, &salt) && part_take(&text, &digest) && text.len == 0 &&
           digest.len == DIGEST_CHARACTERS;
}

static bool is_well_formed(struct bytes password)
{
    return password.len > 0 && password.len <= PASSWORD_BYTES_MAX && !memchr(password.ptr, 0, password.len);
}

/* `setting` gives the method and salt, and may be a whole hash. Any failure is ERR_NOMEM. */
static enum err hash(struct bytes password, const char *setting, char ret_hash[PASSWORD_HASH_BYTES])
{
    struct crypt_data *data = mem_alloc_zero(1, sizeof *data);
    char text[PASSWORD_BYTES_MAX + 1] = "";
    if (!data) return ERR_NOMEM;
    memcpy(text, password.ptr, password.len);
    const char *computed = crypt_rn(text, setting, data, sizeof *data);
    if (computed) memcpy(ret_hash, computed, strlen(computed) + 1);
    secret_wipe(text, sizeof text);
    secret_wipe(data, sizeof *data);
    mem_free(data);
    return computed ? ERR_OK : ERR_NOMEM;
}

bool password_verify(struct bytes password, const char *wanted)
{
    char computed[PASSWORD_HASH_BYTES];
    if (!is_well_formed(password) || hash(password, wanted, computed) != ERR_OK) return false;
    const bool is_right = secret_is_equal(bytes_of_text(computed), bytes_of_text(wanted));
    secret_wipe(computed, sizeof computed);
    return is_right;
}

enum err password_hash(struct bytes password, const uint8_t *salt, char ret_hash[PASSWORD_HASH_BYTES])
{
    char setting[CRYPT_GENSALT_OUTPUT_SIZE];
    if (!is_well_formed(password)) return ERR_INVALID;
    if (!crypt_gensalt_rn(METHOD, 0, (const char *)salt, PASSWORD_SALT_BYTES, setting, sizeof setting))
        return ERR_NOMEM;
    return hash(password, setting, ret_hash);
}

enum err password_hash_quickly(struct bytes password, const char *salted, char ret_hash[PASSWORD_HASH_BYTES])
{
    struct bytes rest = bytes_of_text(salted), part, salt = { 0 };
    char setting[64];
    if (!is_well_formed(password)) return ERR_INVALID;
    rest = bytes_of(rest.ptr + sizeof METHOD - 1, rest.len - (sizeof METHOD - 1));
    REQUIRE(part_take(&rest, &part) && part_take(&rest, &salt)); /* checked by password_is_hash */
    (void)snprintf(setting, sizeof setting, "$6$rounds=1000$%.*s$", salt.len < 16 ? (int)salt.len : 16,
                   (const char *)salt.ptr);
    return hash(password, setting, ret_hash);
}
