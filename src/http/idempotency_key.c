/* SPDX-License-Identifier: Apache-2.0 */
#include "http/idempotency_key.h"

/* Empty if it is malformed or too long. */
static struct bytes unquote(struct bytes quoted, uint8_t room[ID_BYTES_MAX])
{
    size_t len = 0, at = 1;
    for (; at + 1 < quoted.len && quoted.ptr[at] != '"' && len < ID_BYTES_MAX; at++) {
        if (quoted.ptr[at] == '\\') {
            at++;
            if (quoted.ptr[at] != '\\' && quoted.ptr[at] != '"') break;
        }
        room[len++] = quoted.ptr[at];
    }
    return bytes_of(room, at + 1 == quoted.len && quoted.ptr[at] == '"' ? len : 0);
}

void idempotency_key_take(struct idempotency_key *key, struct bytes value)
{
    uint8_t room[ID_BYTES_MAX];
    if (value.len > 0 && value.ptr[0] == '"') value = unquote(value, room);
    key->state = key->state == KEY_ABSENT && id_is_valid(value) ? KEY_VALID : KEY_INVALID;
    if (key->state == KEY_VALID) key->id = request_id_of(value);
}
