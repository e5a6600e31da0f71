/* SPDX-License-Identifier: Apache-2.0 */
/* password: yescrypt hashing, and wiping secrets from memory. */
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

/* About a thousand times faster, so never store the result on disk. Reuses the salt of the hash `salted`. ERR_NOMEM. */
MUST_USE enum err password_hash_quickly(struct bytes password, const char *salted, char ret_hash[PASSWORD_HASH_BYTES]);

/* Zeroes memory in a way that the compiler cannot optimize out. NULL with a length of 0 is fine. */
void secret_wipe(const void *secret, size_t len);
/* Constant-time comparison. */
bool secret_is_equal(struct bytes a, struct bytes b);
/* Wipes the buffer's whole capacity and releases it. */
void secret_release(struct buffer *secret);

#endif
