/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/refusal.h"

#include "cluster/frame.h"

bool refusal_is_understood(struct bytes received)
{
    struct frame frame;
    size_t len;
    return frame_read(received, &frame, &len) == ERR_OK && frame.kind == FRAME_HELLO;
}

struct shared *refusal_frame(const char *reason)
{
    return frame_new(FRAME_REFUSE, bytes_of_text(reason));
}

bool refusal_read(struct bytes received, struct bytes *ret_reason)
{
    struct frame frame;
    size_t len;
    if (frame_read(received, &frame, &len) != ERR_OK || frame.kind != FRAME_REFUSE) return false;
    *ret_reason = frame.body;
    return true;
}
