/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/relay_message.h"

void relay_message_write(struct buffer *out, const struct relay_message *message)
{
    buffer_u8(out, (uint8_t)message->type);
    buffer_u8(out, message->is_last_hop);
    buffer_u64(out, message->peer);
    buffer_u64(out, message->id);
    buffer_u64(out, message->count);
    buffer_bytes(out, message->data);
}

enum err relay_message_read(struct bytes body, struct relay_message *ret_message)
{
    struct reader r = reader_of(body);
    const uint8_t type = reader_u8(&r), is_last_hop = reader_u8(&r);
    struct relay_message message = { .type = (enum relay_type)type, .is_last_hop = is_last_hop == 1 };
    message.peer = reader_u64(&r);
    message.id = reader_u64(&r);
    message.count = reader_u64(&r);
    message.data = reader_bytes(&r, reader_left(&r));
    if (reader_end(&r) != ERR_OK || type >= RELAY_TYPES || is_last_hop > 1) return ERR_CORRUPT;
    if (message.data.len > RELAY_DATA_BYTES_MAX) return ERR_CORRUPT;
    *ret_message = message;
    return ERR_OK;
}
