/* SPDX-License-Identifier: Apache-2.0 */
/* As the body of a FRAME_LZ4, the input is rejected or expands to a block of an allowed length. As a block, it
 * compresses to no more than its size and round-trips. */
#include "cluster/frame.h"

#include "fuzz/harness.h"

static void check_round_trip(struct bytes block)
{
    struct shared *plain = frame_new(FRAME_BLOCK, block);
    struct shared *sent = plain ? frame_compress(plain) : NULL;
    struct buffer again = { 0 };
    struct frame frame;
    size_t len;
    REQUIRE(sent && sent->len <= plain->len);
    REQUIRE(frame_read(fence_copy(1, bytes_of(sent->ptr, sent->len)), &frame, &len) == ERR_OK);
    REQUIRE(frame.kind == FRAME_BLOCK || frame_expand(frame.body, &again) == ERR_OK);
    REQUIRE(bytes_equal(frame.kind == FRAME_BLOCK ? frame.body : buffer_view(&again), block));
    buffer_release(&again);
    shared_drop(sent);
    shared_drop(plain);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buffer block = { 0 };
    const enum err err = frame_expand(fence_copy(0, bytes_of(data, size)), &block);
    REQUIRE(err == ERR_OK ? block.len >= FRAME_LZ4_BYTES_MIN : err == ERR_CORRUPT && block.len == 0);
    REQUIRE(block.cap <= FRAME_LZ4_BYTES_MAX);
    buffer_release(&block);
    check_round_trip(bytes_of(data, size));
    return 0;
}
