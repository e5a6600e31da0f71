/* SPDX-License-Identifier: Apache-2.0 */
/* password: yescrypt hashing, digests for repeated logins, and wiping secrets from memory. */
#ifndef QUIPU_ACCESS_PASSWORD_H
#define QUIPU_ACCESS_PASSWORD_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>

#define PASSWORD_BYTES_MAX 511u /* a password with a NUL is invalid too, since crypt stops there */
#define PASSWORD_SALT_BYTES 16u
#define PASSWORD_HASH_BYTES 384u /* with its NUL */

/* Checks only the syntax: $y$, parameters, salt and hash. */
bool password_is_hash(struct bytes text);
/* Takes tens of milliseconds, whether or not the password matches. */
bool password_verify(struct bytes password, const char *hash);
/* salt: PASSWORD_SALT_BYTES unpredictable bytes. ERR_INVALID: the password is empty, too long or contains a NUL. */
MUST_USE enum err password_hash(struct bytes password, const uint8_t *salt, char ret_hash[PASSWORD_HASH_BYTES]);

/* A digest is one HMAC, with which a node recognizes a password that it has verified before. Whoever has both the
 * digest and its key can guess quickly, so the key is random and is kept out of core dumps and swap. */
struct password_key;
struct password_digest {
    uint8_t bytes[32];
};
/* ERR_NOMEM. */
MUST_USE enum err password_key_new(struct password_key **ret_key);
void password_key_free(struct password_key *key); /* NULL is fine */
/* salt: a text no longer than a hash. ERR_INVALID: as for password_hash. */
MUST_USE enum err password_digest(const struct password_key *key, struct bytes password, const char *salt,
                                  struct password_digest *ret_digest);

/* Zeroes memory in a way that the compiler cannot optimize out. NULL with a length of 0 is fine. */
void secret_wipe(const void *secret, size_t len);
/* Constant-time comparison. */
bool secret_is_equal(struct bytes a, struct bytes b);
/* Wipes the buffer's whole capacity and releases it. */
void secret_release(struct buffer *secret);

#endif
