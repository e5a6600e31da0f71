/* SPDX-License-Identifier: Apache-2.0 */
/* tar: the framing of a POSIX ustar archive: a one-block header before each file, zero padding to a whole block, and
 * two zero blocks at the end. It supports only regular files with short names. */
#ifndef QUIPU_OS_TAR_H
#define QUIPU_OS_TAR_H

#include "base/err.h"

#include <stdint.h>

#define TAR_BLOCK_BYTES 512u
#define TAR_END_BYTES (2 * TAR_BLOCK_BYTES)
#define TAR_NAME_BYTES_MAX 100u

struct tar_file {
    char name[TAR_NAME_BYTES_MAX + 1];
    uint64_t bytes, changed_s; /* changed_s: since 1970 */
};

/* The size of a file in whole blocks. */
uint64_t tar_padded(uint64_t bytes);
void tar_put_header(const struct tar_file *file, uint8_t ret_header[TAR_BLOCK_BYTES]);
/* ERR_STALE: the end of the archive. ERR_INVALID: a valid header, but not of a plain file. ERR_CORRUPT. */
MUST_USE enum err tar_get_header(const uint8_t header[TAR_BLOCK_BYTES], struct tar_file *ret_file);
/* The same for the header at this offset of a file. ERR_PARTIAL: the file ends first. ERR_IO, with errno. */
MUST_USE enum err tar_read_header(int fd, uint64_t offset, struct tar_file *ret_file);

#endif
