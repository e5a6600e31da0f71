/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/frame.h"

#include <lz4.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#define LENGTH_BYTES 4u
#define PART_HEADER_BYTES 9u

static bool kind_is_known(uint8_t kind)
{
    switch (kind) {
#define X(name, number) case number:
        FRAME_KIND_LIST(X)
#undef X
        return true;
    default:
        return false;
    }
}

static uint64_t body_checksum(uint8_t kind, struct bytes body)
{
    return XXH3_64bits_withSeed(body.ptr, body.len, kind);
}

/* Covers the length and the kind, which are the first five bytes. */
static uint32_t header_check(const uint8_t *header)
{
    return XXH3_64bits(header, 5) & 0xffffff;
}

enum err frame_read(struct bytes input, struct frame *ret_frame, size_t *ret_bytes)
{
    if (input.len < FRAME_HEADER_BYTES) return ERR_PARTIAL;
    struct reader r = reader_of(input);
    uint32_t len = reader_u32(&r);
    uint8_t kind = reader_u8(&r);
    uint32_t check = reader_u16(&r);
    check |= (uint32_t)reader_u8(&r) << 16;
    uint64_t checksum = reader_u64(&r);
    if (check != header_check(input.ptr) || !kind_is_known(kind) || len > FRAME_BODY_BYTES_MAX) return ERR_CORRUPT;
    if (reader_left(&r) < len) return ERR_PARTIAL;
    struct bytes body = reader_bytes(&r, len);
    if (body_checksum(kind, body) != checksum) return ERR_CORRUPT;
    *ret_frame = (struct frame){ (enum frame_kind)kind, body };
    *ret_bytes = FRAME_HEADER_BYTES + len;
    return ERR_OK;
}

void frame_seal(uint8_t header[FRAME_HEADER_BYTES], enum frame_kind kind, struct bytes body)
{
    REQUIRE(body.len <= FRAME_BODY_BYTES_MAX);
    little_endian_store(header, body.len, 4);
    little_endian_store(header + 4, (uint64_t)kind, 1);
    little_endian_store(header + 5, header_check(header), 3);
    little_endian_store(header + 8, body_checksum((uint8_t)kind, body), 8);
}

struct shared *frame_new(enum frame_kind kind, struct bytes body)
{
    struct shared *s = shared_new(FRAME_HEADER_BYTES + body.len);
    if (!s) return NULL;
    if (body.len > 0) memcpy(s->ptr + FRAME_HEADER_BYTES, body.ptr, body.len);
    frame_seal(s->ptr, kind, body);
    return s;
}

struct shared *frame_compress(struct shared *frame)
{
    const struct bytes block = bytes_of(frame->ptr + FRAME_HEADER_BYTES, frame->len - FRAME_HEADER_BYTES);
    if (block.len < FRAME_LZ4_BYTES_MIN || block.len > FRAME_LZ4_BYTES_MAX) return shared_hold(frame);
    struct buffer body = { 0 };
    buffer_u32(&body, (uint32_t)block.len);
    const size_t most = block.len - LENGTH_BYTES - 1;
    uint8_t *room = buffer_reserve(&body, most);
    struct shared *compressed = NULL;
    if (room) {
        const int len = LZ4_compress_default((const char *)block.ptr, (char *)room, (int)block.len, (int)most);
        compressed = len > 0 ? frame_new(FRAME_LZ4, bytes_of(body.ptr, body.len + (size_t)len)) : shared_hold(frame);
    }
    buffer_release(&body);
    return compressed;
}

enum err frame_expand(struct bytes body, struct buffer *out)
{
    struct reader r = reader_of(body);
    const uint32_t len = reader_u32(&r);
    if (len < FRAME_LZ4_BYTES_MIN || len > FRAME_LZ4_BYTES_MAX || body.len >= len) return ERR_CORRUPT;
    uint8_t *room = buffer_reserve(out, len);
    if (!room) return ERR_NOMEM;
    const int got = LZ4_decompress_safe((const char *)r.ptr, (char *)room, (int)reader_left(&r), (int)len);
    if (got != (int)len) return ERR_CORRUPT;
    out->len += len;
    return ERR_OK;
}

struct shared *frame_part_new(const struct shared *frame, uint64_t boundary)
{
    const size_t len = frame->len - FRAME_HEADER_BYTES;
    struct shared *part = shared_new(frame->len + PART_HEADER_BYTES);
    if (!part) return NULL;
    uint8_t *body = part->ptr + FRAME_HEADER_BYTES;
    little_endian_store(body, boundary, sizeof boundary);
    body[sizeof boundary] = frame->ptr[LENGTH_BYTES];
    memcpy(body + PART_HEADER_BYTES, frame->ptr + FRAME_HEADER_BYTES, len);
    frame_seal(part->ptr, FRAME_PART, bytes_of(body, PART_HEADER_BYTES + len));
    return part;
}

enum err frame_part_read(struct bytes body, uint64_t *ret_boundary, struct frame *ret_frame)
{
    struct reader r = reader_of(body);
    const uint64_t boundary = reader_u64(&r);
    const uint8_t kind = reader_u8(&r);
    if (r.failed || (kind != FRAME_BLOCK && kind != FRAME_LZ4)) return ERR_CORRUPT;
    *ret_boundary = boundary;
    *ret_frame = (struct frame){ (enum frame_kind)kind, reader_bytes(&r, reader_left(&r)) };
    return ERR_OK;
}
