/* SPDX-License-Identifier: Apache-2.0 */
/* The input is read as a file, as a Redis URL, as a cluster's reply, and as a name and field to export. Parsing must
 * not depend on chunk boundaries, and every row must survive export and import in each format. */
#include "cli/transfer/key_reader.h"
#include "cli/transfer/redis_url.h"
#include "cli/transfer/row_writer.h"
#include "cli/transfer/shard_map.h"
#include "fuzz/harness.h"
#include "fuzz/table_feed.h"
#include "os/text.h"

static bool record(void *context, const struct row *row)
{
    REQUIRE(row->name.len > 0 && row->name.len <= NAME_BYTES_MAX && row->field.len <= NAME_BYTES_MAX);
    REQUIRE(row->db < DATABASES && row->ttl_ms >= 0 && row->expires_at_ms >= 0);
    buffer_string(context, row->name);
    buffer_string(context, row->field);
    buffer_string(context, row->text);
    buffer_u8(context, (uint8_t)row->type);
    buffer_u8(context, row->has_text);
    buffer_u32(context, row->db);
    buffer_signed(context, row->value);
    buffer_signed(context, row->expires_at_ms);
    return true;
}

static bool parse(struct key_reader r, struct bytes text, size_t step, row_consumer *consume, struct buffer *rows)
{
    r.consume = consume;
    r.context = rows;
    key_reader_init(&r);
    const bool ok = table_feed(&r.table, text, step);
    key_reader_release(&r);
    return ok;
}

static void check_printable(struct bytes text)
{
    for (size_t len; text.len > 0; text = bytes_of(text.ptr + len, text.len - len)) {
        len = text.ptr[0] == '\t' || text.ptr[0] == '\n' ? 1 : text_shown_bytes(text);
        if (bytes_starts_with(text, "\u200c") || bytes_starts_with(text, "\u200d")) len = strlen("\u200c");
        REQUIRE(len > 0);
    }
}

static bool round_trip(void *context, const struct row *row)
{
    for (enum file_format format = FILE_JSONL; format <= FILE_TSV; format++) {
        struct buffer text = { 0 }, expected = { 0 }, found = { 0 };
        row_write_header(&text, format);
        row_write(&text, format, row);
        check_printable(buffer_view(&text));
        REQUIRE(record(&expected, row) &&
                parse((struct key_reader){ 0 }, buffer_view(&text), text.len, record, &found));
        REQUIRE(bytes_equal(buffer_view(&expected), buffer_view(&found)));
        buffer_release(&text);
        buffer_release(&expected);
        buffer_release(&found);
    }
    return record(context, row);
}

/* hiredis allocates an array as soon as it has read its length. */
static bool has_long_number(struct bytes input)
{
    for (size_t i = 0, digits = 0; i < input.len; i++) {
        digits = input.ptr[i] >= '0' && input.ptr[i] <= '9' ? digits + 1 : 0;
        if (digits > 5) return true;
    }
    return false;
}

static void read_shard_map(struct bytes input)
{
    static const struct endpoint asked = { .text = "[::1]:6379", .host = "::1", .port = 6379 };
    static struct shard_map map;
    redisReader *reader = redisReaderCreate();
    void *reply = NULL;
    REQUIRE(reader);
    const char *reason = shard_map_read_redirect(&map, input, &asked);
    REQUIRE(map.count == (reason ? 0 : 1));
    if (!has_long_number(input) && redisReaderFeed(reader, (const char *)input.ptr, input.len) == REDIS_OK &&
        redisReaderGetReply(reader, &reply) == REDIS_OK && reply)
        (void)shard_map_read_slots(&map, reply, &asked); /* the map must be valid either way */
    for (size_t i = 0; i < map.count; i++) REQUIRE(map.primaries[i].port > 0 && map.primaries[i].host[0]);
    for (uint32_t slot = 0; map.count > 0 && slot < ROUTING_SLOTS; slot++) REQUIRE(map.owners[slot] <= map.count);
    freeReplyObject(reply);
    redisReaderFree(reader);
    shard_map_release(&map);
}

static void check_rows(struct key_reader options, struct bytes input)
{
    struct buffer whole = { 0 }, chunked = { 0 };
    REQUIRE(parse(options, input, input.len, round_trip, &whole) ==
            parse(options, input, 1 + input.len % 7, record, &chunked));
    REQUIRE(bytes_equal(buffer_view(&whole), buffer_view(&chunked)));
    if (input.len > 0 && input.len <= NAME_BYTES_MAX) {
        struct row row = { .type = DATA_HASH, .name = input, .field = bytes_of(input.ptr, input.len / 2) };
        if (options.has_types) row_set_value(&row, bytes_of(input.ptr + input.len / 2, input.len - input.len / 2));
        round_trip(&whole, &row);
    }
    buffer_release(&whole);
    buffer_release(&chunked);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = bytes_of(data, size);
    struct buffer text = { 0 };
    struct redis_url url;
    check_rows((struct key_reader){ 0 }, input);
    check_rows((struct key_reader){ .table = { .options = { .skip = size % 3, .decimal_mark = size % 2 ? '.' : ',' },
                                               .end = (enum table_end)(size / 2 % 3) },
                                    .has_types = true },
               input);
    read_shard_map(input);
    buffer_bytes(&text, input);
    buffer_u8(&text, '\0');
    REQUIRE(redis_url_parse((const char *)text.ptr, &url) || url.server.port > 0);
    redis_url_release(&url);
    buffer_release(&text);
    return 0;
}
