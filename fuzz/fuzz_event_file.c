/* SPDX-License-Identifier: Apache-2.0 */
/* The input is read as a file of events, as a time and as an amount, with and without options. Its first line is also
 * a name template for the rest. Parsing must not depend on chunk boundaries or on gzip, a node must accept the form of
 * every event, and jansson must agree on what is a JSON object. */
#include "cli/meters/event_reader.h"
#include "cli/transfer/cell.h"
#include "cli/transfer/row_reader.h"
#include "command/meter/calendar.h"
#include "fuzz/harness.h"
#include "http/json.h"
#include "node/meters.h"

static const struct time_zone berlin = { .standard_s = 3600,
                                         .summer_s = 7200,
                                         .has_summer = true,
                                         .summer_start = { ON_WEEKDAY, 3, 5, 0, 2 * 3600 },
                                         .summer_end = { ON_WEEKDAY, 10, 5, 0, 3 * 3600 } };

static void check_amount(struct bytes text)
{
    decimal amount;
    struct decimal_text canonical;
    REQUIRE(decimal_parse(text, &amount) == ERR_OK && bytes_equal(text, decimal_format(amount, &canonical)));
}

static bool collect(void *context, const struct event_row *row)
{
    buffer_u64(context, row->line);
    if (row->refusal) {
        REQUIRE(row->refusal[0] != '\0');
        buffer_text(context, row->refusal);
        return true;
    }
    REQUIRE(row->name.len > 0 && row->name.len <= NAME_BYTES_MAX && id_is_valid(row->id));
    REQUIRE(row->at_ms >= 0 && (uint64_t)row->at_ms < METER_TIME_MAX);
    check_amount(row->amount);
    buffer_string(context, row->name);
    buffer_string(context, row->amount);
    buffer_string(context, row->id);
    buffer_signed(context, row->at_ms);
    return true;
}

static void inform(void *context, const char *label, struct bytes text)
{
    buffer_text(context, label);
    buffer_string(context, text);
}

static bool parse(struct event_reader events, struct bytes text, size_t step, struct buffer *rows)
{
    struct row_reader reader;
    bool ok = true;
    events.consume = collect;
    events.inform = inform;
    events.input.context = rows;
    event_reader_start(&events);
    row_reader_init(&reader, &events.input, NULL);
    for (size_t at = 0; ok && at < text.len; at += step)
        ok = row_reader_feed(&reader, bytes_of(text.ptr + at, text.len - at < step ? text.len - at : step));
    ok = ok && row_reader_feed(&reader, bytes_of_text(""));
    REQUIRE(ok == (events.input.error[0] == '\0'));
    row_reader_release(&reader);
    event_reader_release(&events);
    return ok;
}

static void check_file(struct event_reader options, struct bytes input)
{
    struct buffer whole = { 0 }, chunked = { 0 };
    REQUIRE(parse(options, input, input.len, &whole) == parse(options, input, 1 + input.len % 7, &chunked));
    REQUIRE(bytes_equal(buffer_view(&whole), buffer_view(&chunked)));
    buffer_release(&whole);
    buffer_release(&chunked);
}

static void check_template(struct bytes input)
{
    const uint8_t *end = input.len > 0 ? memchr(input.ptr, '\n', input.len) : NULL;
    struct event_reader r = { .times.zone = &berlin, .input = { .is_growing = input.len % 2, .skip = input.len % 3 } };
    if (!end || name_template_parse(bytes_of(input.ptr, (size_t)(end - input.ptr)), &r.options)) return;
    if (memchr(input.ptr, '.', (size_t)(end - input.ptr))) r.options.titles[ROLE_AMOUNT] = bytes_of_text("data.n.0");
    check_file(r, bytes_after(input, (size_t)(end - input.ptr) + 1));
}

static void check_gzip(struct bytes input)
{
    struct buffer packed = { 0 }, plain_rows = { 0 }, packed_rows = { 0 };
    z_stream z = { .next_in = input.ptr, .avail_in = (uInt)input.len };
    if (bytes_starts_with(input, GZIP_SIGNATURE)) return;
    REQUIRE(deflateInit2(&z, 1, Z_DEFLATED, 16 + 9, 1, Z_DEFAULT_STRATEGY) == Z_OK);
    z.avail_out = (uInt)(2 * input.len + 64);
    z.next_out = buffer_reserve(&packed, z.avail_out);
    REQUIRE(z.next_out && deflate(&z, Z_FINISH) == Z_STREAM_END && deflateEnd(&z) == Z_OK);
    REQUIRE(parse((struct event_reader){ 0 }, input, input.len, &plain_rows) ==
            parse((struct event_reader){ 0 }, bytes_of(packed.ptr, z.total_out), 1 + input.len % 7, &packed_rows));
    REQUIRE(bytes_equal(buffer_view(&plain_rows), buffer_view(&packed_rows)));
    buffer_release(&packed);
    buffer_release(&plain_rows);
    buffer_release(&packed_rows);
}

/* jansson also refuses numbers beyond its range, and treats NUL differently. */
static void check_json(struct bytes input)
{
    struct json_cells cells = { 0 };
    struct row_cells row;
    json_error_t error;
    if (input.len == 0 || memchr(input.ptr, 0, input.len)) return;
    json_t *root = json_loadb((const char *)input.ptr, input.len, JSON_ALLOW_NUL, &error);
    const enum err err = json_cells_read(&cells, input, &row);
    const bool is_unusual = !root && (json_error_code(&error) == json_error_numeric_overflow ||
                                      json_error_code(&error) == json_error_null_byte_in_key);
    REQUIRE(is_unusual || err == ERR_TOO_LONG || (err == ERR_OK) == json_is_object(root));
    json_decref(root);
    json_cells_release(&cells);
}

/* A time that needs no option keeps its meaning with --tz, and means the same in RFC 3339 and to a node. */
static void check_time(struct bytes input)
{
    struct event_time plain, zoned, again;
    struct parsed_time by_node;
    const char *zoned_reason = event_time_read(input, &(struct time_rules){ .zone = &berlin }, &zoned);
    if (event_time_read(input, &(struct time_rules){ 0 }, &plain)) return;
    REQUIRE(!zoned_reason && zoned.ms == plain.ms);
    const struct time_text text = calendar_format(plain.ms, 0);
    REQUIRE(!event_time_read(bytes_of_text(text.text), &(struct time_rules){ 0 }, &again) && again.ms == plain.ms);
    if (!cell_is_numeric(input) && calendar_parse(input, &by_node) && !by_node.is_local)
        REQUIRE(by_node.ms == plain.ms);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = bytes_of(data, size);
    const uint8_t mark = size % 2 ? '.' : ',';
    struct cell_number room;
    struct bytes amount;
    check_file((struct event_reader){ 0 }, input);
    check_file((struct event_reader){ .times = { .zone = &berlin, .order = (enum date_order)(size % 4) },
                                      .amounts.decimal_mark = mark,
                                      .default_amount = bytes_of_text("1"),
                                      .default_time = bytes_of_text("2030-01-31"),
                                      .source = bytes_of_text("web") },
               input);
    check_template(input);
    check_gzip(input);
    check_json(input);
    check_time(input);
    if (!cell_read_grouped(input, mark, &room, &amount)) check_amount(amount);
    return 0;
}
