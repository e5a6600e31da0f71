/* SPDX-License-Identifier: Apache-2.0 */
/* token: a bearer token is a user's name, a dot and that user's generated password. Tokens therefore share roles,
 * revocation and login throttling with all other users. */
#ifndef QUIPU_ACCESS_TOKEN_H
#define QUIPU_ACCESS_TOKEN_H

#include "access/rules.h"
#include "base/bytes.h"

/* Splits at the last dot. False: the text is not a token. */
static inline bool token_split(struct bytes token, struct bytes *ret_name, struct bytes *ret_password)
{
    size_t start = token.len;
    while (start > 0 && token.ptr[start - 1] != '.') start--;
    if (start < 2 || start == token.len) return false;
    *ret_name = bytes_of(token.ptr, start - 1);
    *ret_password = bytes_of(token.ptr + start, token.len - start);
    return true;
}

/* Whether a login's password may be a token. The login must name the token's user or, as Redis clients do when they
 * have only a password, the default user. It may still be an ordinary password that contains a dot. */
static inline bool token_in_login(struct bytes name, struct bytes password, struct bytes *ret_name,
                                  struct bytes *ret_password)
{
    return token_split(password, ret_name, ret_password) &&
           (bytes_equal(name, *ret_name) || bytes_equal(name, bytes_of_text(user_default.name)));
}

#endif
