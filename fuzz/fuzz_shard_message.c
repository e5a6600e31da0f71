/* SPDX-License-Identifier: Apache-2.0 */
/* A report from another shard is either rejected, or names only valid addresses and survives a round trip. */
#include "os/endpoint.h"
#include "server/shard_message.h"

#include "fuzz/harness.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct shard_message message, again;
    struct endpoint endpoint;
    struct buffer written = { 0 };
    if (shard_message_read(fence_copy(0, bytes_of(data, size)), &message) != ERR_OK) return 0;
    const struct shard_report *report = message.report;
    REQUIRE(message.bytes <= size && report->primary < report->count);
    shard_message_write(&written, "quipu", report);
    REQUIRE(shard_message_read(bytes_of(written.ptr, written.len - 1), &again) == ERR_PARTIAL);
    REQUIRE(shard_message_read(buffer_view(&written), &again) == ERR_OK && again.bytes == written.len);
    REQUIRE(again.report->count == report->count && again.report->primary == report->primary);
    REQUIRE(again.report->state == report->state && again.report->slots.last == report->slots.last);
    for (uint32_t i = 0; i < report->count; i++) {
        REQUIRE(endpoint_parse(bytes_of_text(report->nodes[i].id), &endpoint) == ERR_OK);
        REQUIRE(strcmp(again.report->nodes[i].id, endpoint.text) == 0);
        REQUIRE(again.report->nodes[i].is_ready == report->nodes[i].is_ready);
        REQUIRE(again.report->nodes[i].offset == report->nodes[i].offset);
    }
    shard_report_drop(report);
    shard_report_drop(again.report);
    buffer_release(&written);
    return 0;
}
