/* SPDX-License-Identifier: Apache-2.0 */
#include "access/password.h"

#include "base/alloc.h"

#include <crypt.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <sys/mman.h>
#include <sys/random.h>

#define METHOD "$y$"
#define DIGEST_CHARACTERS 43u /* 256 bits */
#define HMAC_STACK_BYTES 8192u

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

/* The key has a page of its own, since that is the unit of madvise and mlock. */
struct password_key {
    uint8_t bytes[32];
};

enum err password_key_new(struct password_key **ret_key)
{
    struct password_key *key = mmap(NULL, sizeof *key, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (key == MAP_FAILED) return ERR_NOMEM;
    /* A sandbox or RLIMIT_MEMLOCK may refuse these, which must not keep the node from starting. */
    (void)madvise(key, sizeof *key, MADV_DONTDUMP);
    (void)mlock(key, sizeof *key);
    REQUIRE(getentropy(key->bytes, sizeof key->bytes) == 0);
    *ret_key = key;
    return ERR_OK;
}

void password_key_free(struct password_key *key)
{
    if (!key) return;
    secret_wipe(key, sizeof *key);
    REQUIRE(munmap(key, sizeof *key) == 0);
}

/* Overwrites the frames of the functions that the caller has just called. */
__attribute__((noinline)) static void wipe_stack(void)
{
    uint8_t frames[HMAC_STACK_BYTES];
    explicit_bzero(frames, sizeof frames);
}

enum err password_digest(const struct password_key *key, struct bytes password, const char *salt,
                         struct password_digest *ret_digest)
{
    uint8_t text[PASSWORD_HASH_BYTES + PASSWORD_BYTES_MAX];
    const size_t salt_len = strlen(salt) + 1, len = salt_len + password.len;
    if (!is_well_formed(password)) return ERR_INVALID;
    REQUIRE(len <= sizeof text);
    memcpy(text, salt, salt_len);
    memcpy(text + salt_len, password.ptr, password.len);
    const int err = gnutls_hmac_fast(GNUTLS_MAC_SHA256, key->bytes, sizeof key->bytes, text, len, ret_digest->bytes);
    REQUIRE(err == 0); /* it fails only for an unknown algorithm */
    secret_wipe(text, len);
    wipe_stack(); /* HMAC leaves the padded key there */
    return ERR_OK;
}
