/* SPDX-License-Identifier: Apache-2.0 */
#include "os/tar.h"

#include <stdbool.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

/* Field offsets and lengths in the header. Numbers are octal, terminated by a NUL or a space. */
enum {
    MODE_AT = 100,
    OWNER_AT = 108,
    GROUP_AT = 116,
    SIZE_AT = 124,
    CHANGED_AT = 136,
    SUM_AT = 148,
    KIND_AT = 156,
    MAGIC_AT = 257,
    PREFIX_AT = 345,
    SHORT_BYTES = 8,
    LONG_BYTES = 12,
};

#define LONG_MAX_OCTAL ((UINT64_C(1) << 33) - 1) /* 11 digits: 8 GiB */
#define BINARY 0x80u                             /* first byte of a larger number, as in GNU tar */

uint64_t tar_padded(uint64_t bytes)
{
    return (bytes + TAR_BLOCK_BYTES - 1) / TAR_BLOCK_BYTES * TAR_BLOCK_BYTES;
}

static void put_number(uint8_t *field, size_t len, uint64_t value)
{
    const bool is_binary = value > LONG_MAX_OCTAL;
    for (size_t i = len - 1; i > 0; i--) {
        if (is_binary) field[i] = (uint8_t)value;
        if (!is_binary) field[i - 1] = (uint8_t)('0' + (value & 7));
        value >>= is_binary ? 8 : 3;
    }
    if (is_binary) field[0] = BINARY;
}

/* The sum of all bytes, with its own field as if it were spaces. */
static uint32_t sum_of(const uint8_t header[TAR_BLOCK_BYTES])
{
    uint32_t sum = 0;
    for (size_t i = 0; i < TAR_BLOCK_BYTES; i++) sum += i >= SUM_AT && i < SUM_AT + SHORT_BYTES ? ' ' : header[i];
    return sum;
}

void tar_put_header(const struct tar_file *file, uint8_t ret_header[TAR_BLOCK_BYTES])
{
    memset(ret_header, 0, TAR_BLOCK_BYTES);
    memcpy(ret_header, file->name, strlen(file->name));
    put_number(ret_header + MODE_AT, SHORT_BYTES, 0600);
    put_number(ret_header + OWNER_AT, SHORT_BYTES, 0);
    put_number(ret_header + GROUP_AT, SHORT_BYTES, 0);
    put_number(ret_header + SIZE_AT, LONG_BYTES, file->bytes);
    put_number(ret_header + CHANGED_AT, LONG_BYTES, file->changed_s);
    ret_header[KIND_AT] = '0';
    memcpy(ret_header + MAGIC_AT, "ustar\00000", 8);
    put_number(ret_header + SUM_AT, SHORT_BYTES, sum_of(ret_header));
}

static bool get_number(const uint8_t *field, size_t len, uint64_t *ret_value)
{
    uint64_t value = 0;
    size_t at = 0;
    if (field[0] == BINARY) {
        for (at = 1; at < len; at++) {
            if (value >> 55) return false;
            value = value << 8 | field[at];
        }
        *ret_value = value;
        return true;
    }
    while (at < len && field[at] == ' ') at++;
    for (; at < len && field[at] >= '0' && field[at] <= '7'; at++) value = value << 3 | (uint64_t)(field[at] - '0');
    *ret_value = value;
    return at == len || field[at] == ' ' || field[at] == '\0';
}

enum err tar_get_header(const uint8_t header[TAR_BLOCK_BYTES], struct tar_file *ret_file)
{
    static const uint8_t zeros[TAR_BLOCK_BYTES];
    struct tar_file file = { .name = "" };
    uint64_t sum;
    if (memcmp(header, zeros, sizeof zeros) == 0) return ERR_STALE;
    if (!get_number(header + SUM_AT, SHORT_BYTES, &sum) || sum != sum_of(header)) return ERR_CORRUPT;
    if (!get_number(header + SIZE_AT, LONG_BYTES, &file.bytes)) return ERR_CORRUPT;
    if (!get_number(header + CHANGED_AT, LONG_BYTES, &file.changed_s)) return ERR_CORRUPT;
    memcpy(file.name, header, TAR_NAME_BYTES_MAX);
    *ret_file = file;
    const bool is_plain = header[KIND_AT] == '0' || header[KIND_AT] == '\0';
    const bool has_prefix = memcmp(header + MAGIC_AT, "ustar\0", 6) == 0 && header[PREFIX_AT] != '\0';
    return is_plain && !has_prefix ? ERR_OK : ERR_INVALID;
}

enum err tar_read_header(int fd, uint64_t offset, struct tar_file *ret_file)
{
    uint8_t header[TAR_BLOCK_BYTES];
    const ssize_t got = pread(fd, header, sizeof header, (off_t)offset);
    if (got < 0) return ERR_IO;
    return got == sizeof header ? tar_get_header(header, ret_file) : ERR_PARTIAL;
}
