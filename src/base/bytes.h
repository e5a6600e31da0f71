/* SPDX-License-Identifier: Apache-2.0 */
/* bytes: a borrowed view, a reader over one, and an owned growable buffer.
 *
 * Failures of a reader or buffer are sticky, so code reads or writes a whole record and checks once at the end
 * (reader_end, buffer_end). All integers are little-endian. A varint is LEB128 in its shortest form; a longer one is
 * corrupt. A signed number is a zigzag varint of up to 128 bits. */
#ifndef QUIPU_BASE_BYTES_H
#define QUIPU_BASE_BYTES_H

#include "base/err.h"
#include "base/little_endian.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

__extension__ typedef __int128 int128;
__extension__ typedef unsigned __int128 uint128;

static inline uint64_t lesser(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t greater(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Borrowed: the holder never frees it. */
struct bytes {
    const uint8_t *ptr;
    size_t len;
};

static inline struct bytes bytes_of(const void *ptr, size_t len)
{
    return (struct bytes){ (const uint8_t *)ptr, len };
}
static inline struct bytes bytes_of_text(const char *text)
{
    return bytes_of(text, strlen(text));
}
static inline bool bytes_equal(struct bytes a, struct bytes b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.ptr, b.ptr, a.len) == 0);
}
static inline bool bytes_starts_with(struct bytes text, const char *prefix)
{
    return text.len >= strlen(prefix) && bytes_equal(bytes_of(text.ptr, strlen(prefix)), bytes_of_text(prefix));
}
/* Orders like memcmp, with a prefix first. */
static inline int bytes_compare(struct bytes a, struct bytes b)
{
    const size_t common = a.len < b.len ? a.len : b.len;
    const int order = common > 0 ? memcmp(a.ptr, b.ptr, common) : 0;
    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}
/* What follows the first len bytes, which must exist. */
static inline struct bytes bytes_after(struct bytes text, size_t len)
{
    return bytes_of(text.ptr + len, text.len - len);
}
/* Consumes the first byte if it is this one. */
static inline bool bytes_take_byte(struct bytes *text, uint8_t byte)
{
    if (text->len == 0 || text->ptr[0] != byte) return false;
    *text = bytes_after(*text, 1);
    return true;
}
/* Compares ignoring ASCII case; `lower` must be in lower case. */
bool bytes_equal_folded(struct bytes text, const char *lower);
/* These consume the prefix if the text starts with it. */
bool bytes_take_prefix(struct bytes *text, const char *prefix);
bool bytes_take_prefix_folded(struct bytes *text, const char *lower);
/* Without spaces and tabs at both ends. */
struct bytes bytes_trim(struct bytes text);
/* Removes the text up to and including the separator, or all of it, and returns it without the separator. */
struct bytes bytes_take_until(struct bytes *text, uint8_t separator);
/* The offset of the first occurrence of `part`, or text.len. */
size_t bytes_find(struct bytes text, const char *part);

/* Decodes the first character and returns its length. 0: it is overlong, a surrogate, over U+10FFFF, or truncated. */
size_t utf8_decode(struct bytes text, uint32_t *ret_point);

/* The value of up to 7 hex digits in either case, or -1. */
int hex_value(const uint8_t *digits, size_t count);
/* Writes two lower-case digits for each byte, without a NUL. */
void hex_write(struct bytes bytes, char *ret_digits);

/* Formats a 128-bit integer in decimal, and returns the start of the number within text. */
#define INT128_TEXT_BYTES 41
const char *int128_text(int128 value, char text[INT128_TEXT_BYTES]);

/* 128 random bits that permanently identify a replica; all zero means none. */
struct id128 {
    uint8_t bytes[16];
};
static inline bool id128_equal(const struct id128 *a, const struct id128 *b)
{
    return memcmp(a->bytes, b->bytes, sizeof a->bytes) == 0;
}
static inline bool id128_is_zero(const struct id128 *id)
{
    static const struct id128 zero;
    return id128_equal(id, &zero);
}
/* Writes 32 hex digits and a NUL. */
void id128_hex(const struct id128 *id, char ret_text[33]);

struct reader {
    const uint8_t *ptr, *end;
    bool failed;
};

struct reader reader_of(struct bytes input);
size_t reader_left(const struct reader *r); /* 0 after a failure, so that read loops terminate */
/* The next len bytes, or NULL after a failure or if there are fewer. */
static inline const uint8_t *reader_take(struct reader *r, size_t len)
{
    r->failed = r->failed || len > (size_t)(r->end - r->ptr);
    if (r->failed) return NULL;
    r->ptr += len;
    return r->ptr - len;
}
static inline uint64_t reader_fixed(struct reader *r, size_t len)
{
    const uint8_t *taken = reader_take(r, len);
    return taken ? little_endian_load(taken, len) : 0;
}
/* After a failure each of these returns 0 or an empty view and does not advance. */
static inline uint8_t reader_u8(struct reader *r)
{
    return (uint8_t)reader_fixed(r, 1);
}
static inline uint16_t reader_u16(struct reader *r)
{
    return (uint16_t)reader_fixed(r, 2);
}
static inline uint32_t reader_u32(struct reader *r)
{
    return (uint32_t)reader_fixed(r, 4);
}
static inline uint64_t reader_u64(struct reader *r)
{
    return reader_fixed(r, 8);
}
uint64_t reader_varint(struct reader *r);
int128 reader_signed(struct reader *r);
struct id128 reader_id(struct reader *r);
struct bytes reader_bytes(struct reader *r, size_t len);
/* A varint length, then that many bytes; longer than len_max fails. */
struct bytes reader_string(struct reader *r, size_t len_max);
/* ERR_CORRUPT if anything failed or bytes are left over. */
MUST_USE enum err reader_end(const struct reader *r);

/* An owned, growable byte array. Zero-initialized is empty and valid. */
struct buffer {
    uint8_t *ptr;
    size_t len, cap;
    bool failed; /* an allocation failed: do not use the contents */
};

void buffer_release(struct buffer *b);
#define BUFFER_MOVE_BYTES_MIN (1u << 20) /* less is copied */
/* Appends `from` to `to` without holding its contents twice, and releases it. Pointers into either become invalid. A
 * failure of either is left in `to`. */
void buffer_move(struct buffer *to, struct buffer *from);
void buffer_clear(struct buffer *b); /* keeps the memory, clears `failed` */
/* Reserves len more bytes, which the caller fills and adds to b->len. NULL: out of memory. */
MUST_USE uint8_t *buffer_reserve(struct buffer *b, size_t len);
void buffer_u8(struct buffer *b, uint8_t value);
void buffer_u16(struct buffer *b, uint16_t value);
void buffer_u32(struct buffer *b, uint32_t value);
void buffer_u64(struct buffer *b, uint64_t value);
void buffer_varint(struct buffer *b, uint64_t value);
void buffer_signed(struct buffer *b, int128 value);
void buffer_id(struct buffer *b, const struct id128 *id);
void buffer_bytes(struct buffer *b, struct bytes bytes);
void buffer_string(struct buffer *b, struct bytes bytes);
void buffer_text(struct buffer *b, const char *text); /* without its NUL */
void buffer_decimal(struct buffer *b, int64_t value);
void buffer_printf(struct buffer *b, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Removes the first len bytes; what follows moves to the front. */
void buffer_drop(struct buffer *b, size_t len);
/* Overwrites four bytes written earlier, for lengths and counts that are known late. */
void buffer_patch_u32(struct buffer *b, size_t at, uint32_t value);
static inline struct bytes buffer_view(const struct buffer *b)
{
    return bytes_of(b->ptr, b->len);
}
/* ERR_NOMEM if any write failed. */
MUST_USE enum err buffer_end(const struct buffer *b);

/* Strict decimal, as Redis's string2ll: optional '-', no '+', no leading zero, no space, no "-0"; the whole view.
 * ERR_INVALID for other text, ERR_RANGE outside 64 bits. */
MUST_USE enum err bytes_to_int64(struct bytes text, int64_t *ret_value);

#endif
