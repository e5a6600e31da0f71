/* SPDX-License-Identifier: Apache-2.0 */
/* tar: the bytes between the files of a tar archive (POSIX ustar): a head of one block before each, zeros behind it up
 * to a whole block, and two blocks of zeros at the end. Plain files with plain names, and nothing else. */
#ifndef QUIPU_SERVER_TAR_H
#define QUIPU_SERVER_TAR_H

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
void tar_put_head(const struct tar_file *file, uint8_t ret_head[TAR_BLOCK_BYTES]);
/* ERR_STALE: it is the end of the archive. ERR_INVALID: sound, but no plain file. ERR_CORRUPT. */
MUST_USE enum err tar_get_head(const uint8_t head[TAR_BLOCK_BYTES], struct tar_file *ret_file);

#endif
