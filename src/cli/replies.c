/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/replies.h"

#include <string.h>

static void keep_text(struct replies *r, struct bytes part)
{
    const size_t room = sizeof r->text - r->text_len, len = part.len < room ? part.len : room;
    memcpy(r->text + r->text_len, part.ptr, len);
    r->text_len += len;
}

void replies_take(struct replies *r, struct bytes received)
{
    while (received.len > 0) {
        if (!r->is_line) {
            r->is_line = true;
            r->is_error = received.ptr[0] == '-';
            r->text_len = 0;
            received = bytes_of(received.ptr + 1, received.len - 1);
            continue;
        }
        const uint8_t *end = memchr(received.ptr, '\n', received.len);
        const size_t len = end ? (size_t)(end - received.ptr) : received.len;
        if (r->is_error) keep_text(r, bytes_of(received.ptr, len));
        if (!end) return;
        if (r->text_len > 0 && r->text[r->text_len - 1] == '\r') r->text_len--;
        r->is_line = false;
        r->take(r->context, r->is_error, bytes_of(r->text, r->text_len));
        received = bytes_of(received.ptr + len + 1, received.len - len - 1);
    }
}
