/* SPDX-License-Identifier: Apache-2.0 */
/* The input is read as a file, as a Redis URL, as a cluster's reply, and as a name and field to export. Parsing must
 * not depend on chunk boundaries, and every row must survive export and import in each format. */
#include "cli/transfer/cell.h"
#include "cli/transfer/redis_url.h"
#include "cli/transfer/row_reader.h"
#include "cli/transfer/row_writer.h"
#include "cli/transfer/shard_map.h"
#include "fuzz/harness.h"
#include "os/text.h"

static bool reads_all_types;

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

static void check_warning(void *context, uint64_t line, const char *message)
{
    (void)context;
    REQUIRE(line > 0 && message[0] != '\0');
    for (const char *at = message; *at; at++) REQUIRE((uint8_t)*at >= ' ');
}

static bool parse(struct bytes text, size_t step, row_consumer *consume, struct buffer *rows)
{
    struct input in = {
        .consume = consume, .warn = check_warning, .context = rows, .reads_all_types = reads_all_types
    };
    struct row_reader reader;
    bool ok = true;
    row_reader_init(&reader, &in, NULL);
    for (size_t at = 0; ok && at < text.len; at += step)
        ok = row_reader_feed(&reader, bytes_of(text.ptr + at, text.len - at < step ? text.len - at : step));
    ok = ok && row_reader_feed(&reader, bytes_of_text(""));
    REQUIRE(ok == (in.error[0] == '\0'));
    row_reader_release(&reader);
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
        const struct row_layout layout = { format, reads_all_types };
        row_write_header(&text, layout);
        row_write(&text, layout, row);
        check_printable(buffer_view(&text));
        REQUIRE(record(&expected, row) && parse(buffer_view(&text), text.len, record, &found));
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

static void check_rows(struct bytes input)
{
    struct buffer whole = { 0 }, chunked = { 0 };
    REQUIRE(parse(input, input.len, round_trip, &whole) == parse(input, 1 + input.len % 7, record, &chunked));
    REQUIRE(bytes_equal(buffer_view(&whole), buffer_view(&chunked)));
    if (input.len > 0 && input.len <= NAME_BYTES_MAX) {
        struct row row = { .type = DATA_HASH, .name = input, .field = bytes_of(input.ptr, input.len / 2) };
        if (reads_all_types) row_set_value(&row, bytes_of(input.ptr + input.len / 2, input.len - input.len / 2));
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
    reads_all_types = false;
    check_rows(input);
    reads_all_types = true;
    check_rows(input);
    read_shard_map(input);
    buffer_bytes(&text, input);
    buffer_u8(&text, '\0');
    REQUIRE(redis_url_parse((const char *)text.ptr, &url) || url.server.port > 0);
    redis_url_release(&url);
    buffer_release(&text);
    return 0;
}
