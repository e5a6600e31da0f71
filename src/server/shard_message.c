/* SPDX-License-Identifier: Apache-2.0 */
#include "server/shard_message.h"

#include "config/settings.h"

#define LENGTH_BYTES 4u
#define BODY_BYTES_MAX (1u << 20)
#define NODE_BYTES_MIN 5u /* the flag, the length and "a:1" */

void shard_message_write(struct buffer *out, const char *cluster, const struct shard_report *report)
{
    const size_t start = out->len;
    buffer_u32(out, 0);
    buffer_string(out, bytes_of_text(cluster));
    buffer_u16(out, (uint16_t)report->slots.first);
    buffer_u16(out, (uint16_t)report->slots.last);
    buffer_u8(out, (uint8_t)report->state);
    buffer_u16(out, (uint16_t)report->primary);
    buffer_u16(out, (uint16_t)report->count);
    for (uint32_t i = 0; i < report->count; i++) {
        buffer_u8(out, report->nodes[i].is_ready);
        buffer_string(out, bytes_of_text(report->nodes[i].id));
    }
    for (uint32_t i = 0; i < report->count; i++) buffer_u64(out, report->nodes[i].offset);
    if (!out->failed) buffer_patch_u32(out, start, (uint32_t)(out->len - start - LENGTH_BYTES));
}

static enum err read_nodes(struct reader *r, struct shard_report *report)
{
    for (uint32_t i = 0; i < report->count; i++) {
        struct endpoint endpoint;
        report->nodes[i].is_ready = reader_u8(r) != 0;
        const struct bytes id = reader_string(r, ADDRESS_BYTES_MAX - 1);
        if (r->failed || endpoint_parse(id, &endpoint) != ERR_OK) return ERR_CORRUPT;
        memcpy(report->nodes[i].id, id.ptr, id.len);
    }
    for (uint32_t i = 0; i < report->count; i++) report->nodes[i].offset = reader_u64(r);
    return r->failed ? ERR_CORRUPT : ERR_OK;
}

enum err shard_message_read(struct bytes input, struct shard_message *ret_message)
{
    struct reader r = reader_of(input);
    const uint32_t len = reader_u32(&r);
    if (len > BODY_BYTES_MAX) return ERR_CORRUPT;
    const struct bytes body = reader_bytes(&r, len);
    if (r.failed) return ERR_PARTIAL;
    r = reader_of(body);
    const struct bytes cluster = reader_string(&r, CLUSTER_BYTES_MAX - 1);
    const uint32_t first = reader_u16(&r), last = reader_u16(&r), state = reader_u8(&r);
    const uint32_t primary = reader_u16(&r), count = reader_u16(&r);
    if (r.failed || state > PRIMARY_CONFIRMED || primary >= count || count > reader_left(&r) / NODE_BYTES_MIN)
        return ERR_CORRUPT;
    struct shard_report *report = shard_report_new((struct slot_range){ first, last }, count);
    if (!report) return ERR_NOMEM;
    report->state = (enum primary_state)state;
    report->primary = primary;
    const enum err err = read_nodes(&r, report);
    if (err != ERR_OK) {
        shard_report_drop(report);
        return err;
    }
    *ret_message = (struct shard_message){ cluster, report, LENGTH_BYTES + len };
    return ERR_OK;
}
