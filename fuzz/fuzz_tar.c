/* SPDX-License-Identifier: Apache-2.0 */
/* A tar header is either rejected or round-trips. The mutator repairs the checksum, which would otherwise reject almost
 * every input. */
#include "os/tar.h"

#include "fuzz/harness.h"

#include <stdio.h>

#define SUM_AT 148u
#define SUM_BYTES 8u

/* Pads short inputs with zeros. */
static struct bytes header_of(const uint8_t *data, size_t size, uint8_t ret_header[TAR_BLOCK_BYTES])
{
    memset(ret_header, 0, TAR_BLOCK_BYTES);
    if (size > 0) memcpy(ret_header, data, size < TAR_BLOCK_BYTES ? size : TAR_BLOCK_BYTES);
    return bytes_of(ret_header, TAR_BLOCK_BYTES);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t header[TAR_BLOCK_BYTES];
    struct tar_file file, again;
    const enum err err = tar_get_header(fence_copy(0, header_of(data, size, header)).ptr, &file);
    REQUIRE(err == ERR_OK || err == ERR_STALE || err == ERR_INVALID || err == ERR_CORRUPT);
    if (err != ERR_OK) return 0;
    const uint64_t padded = tar_padded(file.bytes);
    REQUIRE(padded >= file.bytes && padded - file.bytes < TAR_BLOCK_BYTES && padded % TAR_BLOCK_BYTES == 0);
    tar_put_header(&file, header);
    REQUIRE(tar_get_header(header, &again) == ERR_OK);
    REQUIRE(strcmp(again.name, file.name) == 0);
    REQUIRE(again.bytes == file.bytes && again.changed_s == file.changed_s);
    return 0;
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed)
{
    size = LLVMFuzzerMutate(data, size, size_max);
    if (seed % 8 == 0 || size_max < TAR_BLOCK_BYTES) return size;
    uint8_t header[TAR_BLOCK_BYTES];
    uint32_t sum = 0;
    (void)header_of(data, size, header);
    memset(header + SUM_AT, ' ', SUM_BYTES);
    for (size_t i = 0; i < sizeof header; i++) sum += header[i];
    (void)snprintf((char *)header + SUM_AT, SUM_BYTES, "%06o", sum);
    memcpy(data, header, sizeof header);
    return sizeof header;
}
