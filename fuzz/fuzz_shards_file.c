/* SPDX-License-Identifier: Apache-2.0 */
/* A shards file is either rejected with a one-line reason, or gives ranges that cover every slot once, and has this
 * node on its own line. */
#include "config/shards_file.h"

#include "fuzz/harness.h"

#define NODE "a:8000"

static void check_table(struct shard_table *table)
{
    uint32_t next = 0, own_count = 0;
    for (uint32_t i = 0; i < table->count; i++) {
        const struct slot_range slots = table->lines[i].slots;
        REQUIRE(slots.first == next && slots.last >= slots.first);
        next = slots.last + 1;
        REQUIRE(shard_table_owns(table, slots.first) == (i == table->own));
        const struct shard_report *report = key_route_owner((struct key_route){ .slot = (uint16_t)slots.last }, table);
        REQUIRE(report == table->lines[i].listed && report->count > 0);
        for (uint32_t k = 0; k < report->count; k++) {
            struct endpoint endpoint;
            REQUIRE(endpoint_parse(bytes_of_text(report->nodes[k].id), &endpoint) == ERR_OK);
            if (strcmp(endpoint.text, NODE) != 0) continue;
            REQUIRE(i == table->own);
            own_count++;
        }
        shard_report_drop(report);
    }
    REQUIRE(next == ROUTING_SLOTS && own_count == 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct endpoint node;
    struct shard_table *table = NULL;
    char reason[SHARDS_REASON_BYTES];
    REQUIRE(endpoint_parse(bytes_of_text(NODE), &node) == ERR_OK);
    const enum err err = shards_file_parse(fence_copy(0, bytes_of(data, size)), &node, &table, reason);
    if (err == ERR_OK)
        check_table(table);
    else
        REQUIRE(err == ERR_INVALID && !table && reason[0] && !strpbrk(reason, "\r\n\x1b"));
    shard_table_free(table);
    return 0;
}
