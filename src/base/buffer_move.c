/* SPDX-License-Identifier: Apache-2.0 */
#include "base/buffer_move.h"

#include <string.h>

void buffer_move(struct buffer *to, struct buffer *from)
{
    to->failed |= from->failed;
    const bool takes_over = !to->failed && from->len >= BUFFER_MOVE_BYTES_MIN && from->len > to->len;
    if (takes_over && buffer_reserve(from, to->len)) {
        memmove(from->ptr + to->len, from->ptr, from->len);
        if (to->len > 0) memcpy(from->ptr, to->ptr, to->len);
        from->len += to->len;
        const struct buffer old = *to;
        *to = *from;
        *from = old;
    } else {
        buffer_bytes(to, buffer_view(from));
    }
    buffer_release(from);
}
