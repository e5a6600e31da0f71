/* SPDX-License-Identifier: Apache-2.0 */
#include "http/credentials.h"

#include "access/password.h"
#include "access/token.h"
#include "http/json.h"

#define DECODED_BYTES_MAX (USER_NAME_BYTES_MAX + 1 + PASSWORD_BYTES_MAX)

void credentials_release(struct credentials *c)
{
    secret_release(&c->pending);
    secret_release(&c->cached);
}

static bool has_scheme(struct bytes field, const char *scheme)
{
    return field.len > strlen(scheme) && bytes_equal_folded(bytes_of(field.ptr, strlen(scheme)), scheme);
}

/* Reads a token, or base64 of name:password. False: the field is neither. */
static bool decode(struct bytes field, uint8_t *decoded, struct bytes *ret_name, struct bytes *ret_password)
{
    const bool is_token = has_scheme(field, "bearer ");
    const size_t scheme = strlen(is_token ? "bearer " : "basic ");
    size_t len;
    if (!is_token && !has_scheme(field, "basic ")) return false;
    struct bytes text = bytes_of(field.ptr + scheme, field.len - scheme);
    while (text.len > 0 && text.ptr[0] == ' ') text = bytes_of(text.ptr + 1, text.len - 1);
    if (is_token) return text.len <= DECODED_BYTES_MAX && token_split(text, ret_name, ret_password);
    if (base64_read(text, decoded, DECODED_BYTES_MAX, &len) != ERR_OK || len == 0) return false;
    const uint8_t *colon = memchr(decoded, ':', len);
    if (!colon) return false;
    *ret_name = bytes_of(decoded, (size_t)(colon - decoded));
    *ret_password = bytes_of(colon + 1, len - ret_name->len - 1);
    return true;
}

bool credentials_take(struct credentials *c, const struct access *access, struct command_context *caller,
                      struct bytes field)
{
    uint8_t decoded[DECODED_BYTES_MAX];
    struct bytes name, password;
    const bool is_cached = c->cached_user && secret_is_equal(field, buffer_view(&c->cached));
    c->user = is_cached ? c->cached_user : NULL;
    c->is_unchecked = false;
    c->error = NULL;
    if (is_cached) return false;
    bool is_blocked = false;
    if (decode(field, decoded, &name, &password)) {
        buffer_bytes(&c->pending, field);
        is_blocked = !c->pending.failed && command_log_in(caller, access, name, password) == ERR_OK;
        c->is_unchecked = !is_blocked;
    } else if (has_scheme(field, "bearer ")) {
        c->error = "The token is malformed; create one with quipu create-token";
    } else if (field.len > 0) {
        c->error = "Authorization must be Basic, with a user name and password, or Bearer";
    }
    secret_wipe(decoded, sizeof decoded);
    if (!is_blocked) secret_release(&c->pending);
    return is_blocked;
}

void credentials_note(struct credentials *c, enum err err, const struct user *user)
{
    c->user = user;
    c->is_unchecked = err == ERR_FULL;
    if (err == ERR_INVALID)
        c->error = has_scheme(buffer_view(&c->pending), "bearer ") ? "The token is wrong or was revoked"
                                                                   : "The user name or password is wrong";
    if (err != ERR_OK) {
        secret_release(&c->pending);
        return;
    }
    secret_release(&c->cached);
    c->cached = c->pending;
    c->cached_user = user;
    c->pending = (struct buffer){ 0 };
}
