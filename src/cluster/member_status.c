/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/member_status.h"

#define FLAG_READY 1u
#define FLAG_OUTRANKED 2u

void member_status_write(struct buffer *out, const struct member_status *status)
{
    buffer_u8(out, (status->is_ready ? FLAG_READY : 0) | (status->is_outranked ? FLAG_OUTRANKED : 0));
    buffer_u32(out, status->rank);
    buffer_string(out, bytes_of_text(status->usage.version));
    buffer_varint(out, status->usage.memory_bytes);
    buffer_varint(out, status->usage.disk_bytes);
    buffer_varint(out, status->usage.disk_free_bytes);
}

enum err member_status_read(struct bytes body, struct member_status *ret_status)
{
    struct member_status status = { 0 };
    struct reader r;
    reader_init(&r, body);
    const uint8_t flags = reader_u8(&r);
    status.is_ready = flags & FLAG_READY;
    status.is_outranked = flags & FLAG_OUTRANKED;
    status.rank = reader_u32(&r);
    const struct bytes version = reader_string(&r, MEMBER_VERSION_BYTES - 1);
    status.usage.memory_bytes = reader_varint(&r);
    status.usage.disk_bytes = reader_varint(&r);
    status.usage.disk_free_bytes = reader_varint(&r);
    if (r.failed) return ERR_CORRUPT;
    for (size_t i = 0; i < version.len; i++) {
        if (version.ptr[i] < ' ' || version.ptr[i] > '~') return ERR_CORRUPT;
        status.usage.version[i] = (char)version.ptr[i];
    }
    *ret_status = status;
    return ERR_OK;
}
