/* SPDX-License-Identifier: Apache-2.0 */
/* The reports that shards exchange. */
#include "server/shard_message.h"

#include "test/unit/testing.h"

#define OFFSETS_BYTES 16u

/* Reads a report of two nodes whose body lacks its last bytes. */
static enum err read_shortened(size_t missing, struct shard_message *ret_message)
{
    struct shard_report *report = shard_report_new(SLOTS_ALL, 2);
    struct buffer out = { 0 };
    assert_non_null(report);
    report->nodes[0] = (struct shard_node){ "a:1", true, 7 };
    report->nodes[1] = (struct shard_node){ "b:1", true, 9 };
    shard_message_write(&out, "quipu", report);
    shard_report_drop(report);
    assert_ok(buffer_end(&out));
    buffer_patch_u32(&out, 0, (uint32_t)(out.len - sizeof(uint32_t) - missing));
    const enum err err = shard_message_read(bytes_of(out.ptr, out.len - missing), ret_message);
    buffer_release(&out);
    return err;
}

static void test_a_report_needs_all_its_offsets(void **state)
{
    (void)state;
    struct shard_message message;
    assert_ok(read_shortened(0, &message));
    assert_int_equal(message.report->nodes[0].offset, 7);
    assert_int_equal(message.report->nodes[1].offset, 9);
    shard_report_drop(message.report);
    for (size_t missing = 1; missing <= OFFSETS_BYTES; missing++)
        assert_err(read_shortened(missing, &message), ERR_CORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_report_needs_all_its_offsets),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
