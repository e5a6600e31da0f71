/* SPDX-License-Identifier: Apache-2.0 */
/* Tar headers. The process tests check compatibility, using Python's tarfile. */
#include "test/unit/testing.h"

#include "os/tar.h"

static void test_header_round_trips(void **state)
{
    (void)state;
    static const uint64_t sizes[] = { 0, 1, 511, 512, (UINT64_C(1) << 33) - 1, UINT64_C(1) << 33, INT64_MAX };
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        const struct tar_file file = { "journal-0000000000000001", sizes[i], 1700000000 };
        struct tar_file read;
        uint8_t header[TAR_BLOCK_BYTES];
        tar_put_header(&file, header);
        assert_ok(tar_get_header(header, &read));
        assert_string_equal(read.name, file.name);
        assert_true(read.bytes == file.bytes && read.changed_s == file.changed_s);
    }
    assert_true(tar_padded(0) == 0 && tar_padded(1) == 512 && tar_padded(512) == 512);
}

static void test_each_flipped_bit_is_detected(void **state)
{
    (void)state;
    const struct tar_file file = { "snapshot-0000000000000001", 12345, 1700000000 };
    uint8_t header[TAR_BLOCK_BYTES];
    struct tar_file read;
    tar_put_header(&file, header);
    for (size_t bit = 0; bit < 8 * sizeof header; bit++) {
        if (bit / 8 >= 148 && bit / 8 < 156) continue; /* the checksum, which has several valid spellings */
        header[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_err(tar_get_header(header, &read), ERR_CORRUPT);
        header[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    memset(header, 0, sizeof header);
    assert_err(tar_get_header(header, &read), ERR_STALE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_header_round_trips),
        cmocka_unit_test(test_each_flipped_bit_is_detected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
