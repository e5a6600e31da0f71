/* SPDX-License-Identifier: Apache-2.0 */
/* token: a bearer token is a user's name, a dot and that user's generated password. Tokens therefore share roles,
 * revocation and login throttling with all other users. */
#ifndef QUIPU_ACCESS_TOKEN_H
#define QUIPU_ACCESS_TOKEN_H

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

#endif
