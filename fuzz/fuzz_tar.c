/* SPDX-License-Identifier: Apache-2.0 */
/* What a restored archive says of its files: a head is refused, or says the same when it is written anew. The mutator
 * mends the sum, which stands before everything else. */
#include "os/tar.h"

#include "fuzz/harness.h"

#include <stdio.h>

#define SUM_AT 148u
#define SUM_BYTES 8u

/* Short inputs go on with zeros, as heads do. */
static struct bytes head_of(const uint8_t *data, size_t size, uint8_t ret_head[TAR_BLOCK_BYTES])
{
    memset(ret_head, 0, TAR_BLOCK_BYTES);
    if (size > 0) memcpy(ret_head, data, size < TAR_BLOCK_BYTES ? size : TAR_BLOCK_BYTES);
    return bytes_of(ret_head, TAR_BLOCK_BYTES);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t head[TAR_BLOCK_BYTES];
    struct tar_file file, again;
    const enum err err = tar_get_head(fence_copy(0, head_of(data, size, head)).ptr, &file);
    REQUIRE(err == ERR_OK || err == ERR_STALE || err == ERR_INVALID || err == ERR_CORRUPT);
    if (err != ERR_OK) return 0;
    const uint64_t padded = tar_padded(file.bytes);
    REQUIRE(padded >= file.bytes && padded - file.bytes < TAR_BLOCK_BYTES && padded % TAR_BLOCK_BYTES == 0);
    tar_put_head(&file, head);
    REQUIRE(tar_get_head(head, &again) == ERR_OK);
    REQUIRE(strcmp(again.name, file.name) == 0);
    REQUIRE(again.bytes == file.bytes && again.changed_s == file.changed_s);
    return 0;
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed)
{
    size = LLVMFuzzerMutate(data, size, size_max);
    if (seed % 8 == 0 || size_max < TAR_BLOCK_BYTES) return size;
    uint8_t head[TAR_BLOCK_BYTES];
    uint32_t sum = 0;
    (void)head_of(data, size, head);
    memset(head + SUM_AT, ' ', SUM_BYTES);
    for (size_t i = 0; i < sizeof head; i++) sum += head[i];
    (void)snprintf((char *)head + SUM_AT, SUM_BYTES, "%06o", sum);
    memcpy(data, head, sizeof head);
    return sizeof head;
}
