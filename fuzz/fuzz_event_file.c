/* SPDX-License-Identifier: Apache-2.0 */
/* The input is read as a file of events, as a time and as an amount, with and without options. Its first line is also
 * a name template for the rest. Parsing must not depend on chunk boundaries or on gzip, a node must accept the form of
 * every event, and jansson must agree on what is a JSON object. */
#include "cli/meters/event_reader.h"
#include "cli/table/amount.h"
#include "command/meter/calendar.h"
#include "fuzz/harness.h"
#include "fuzz/table_feed.h"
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

static struct event_reader reader_of_amounts(const char *column)
{
    struct event_reader r = { .consume = collect };
    event_columns_init(&r.columns, column, NULL, NULL);
    return r;
}

static bool parse(struct event_reader r, struct bytes text, size_t step, struct buffer *rows)
{
    r.context = rows;
    event_reader_init(&r);
    const bool ok = table_feed(&r.table, text, step);
    event_reader_release(&r);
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
    if (!end) return;
    const struct bytes name_template = bytes_of(input.ptr, (size_t)(end - input.ptr));
    struct event_reader r = reader_of_amounts(bytes_find(name_template, ".") < name_template.len ? "data.n.0" : NULL);
    r.table.options = (struct table_options){ .skip = input.len % 3, .times.zone = &berlin };
    r.table.end = input.len % 2 ? END_OF_OPEN_FILE : END_OF_PIPE;
    if (name_template_parse(name_template, &r.columns)) return;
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
    REQUIRE(parse(reader_of_amounts(NULL), input, input.len, &plain_rows) ==
            parse(reader_of_amounts(NULL), bytes_of(packed.ptr, z.total_out), 1 + input.len % 7, &packed_rows));
    REQUIRE(bytes_equal(buffer_view(&plain_rows), buffer_view(&packed_rows)));
    buffer_release(&packed);
    buffer_release(&plain_rows);
    buffer_release(&packed_rows);
}

/* jansson also refuses numbers beyond its range, and treats NUL differently. */
static void check_json(struct bytes input)
{
    struct json_cells cells = { 0 };
    struct cells row;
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
    struct cell_time plain, zoned, again;
    struct parsed_time by_node;
    const char *zoned_reason = cell_time_parse(input, &(struct time_rules){ .zone = &berlin }, &zoned);
    if (cell_time_parse(input, &(struct time_rules){ 0 }, &plain)) return;
    REQUIRE(!zoned_reason && zoned.ms == plain.ms);
    if (plain.ms >= YEAR_10000_MS) return;
    const struct time_text text = calendar_format(plain.ms, 0);
    REQUIRE(!cell_time_parse(bytes_of_text(text.text), &(struct time_rules){ 0 }, &again) && again.ms == plain.ms);
    if (!cell_is_numeric(input) && calendar_parse(input, &by_node) && !by_node.is_local)
        REQUIRE(by_node.ms == plain.ms);
}

/* An amount that needs no option has the same value in every style that accepts it without one. */
static void check_styles(struct bytes input)
{
    struct cell_amount first = { 0 }, amount;
    bool has_first = false;
    for (unsigned bits = 0; bits < 8; bits++) {
        if (amount_parse(input, (struct number_style){ 0, bits & 1, bits & 2, bits & 4 }, &amount)) continue;
        REQUIRE(!has_first || amount.value == first.value);
        first = amount;
        has_first = true;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = bytes_of(data, size);
    struct event_reader r = reader_of_amounts(NULL);
    check_file(r, input);
    r.table.options = (struct table_options){ .decimal_mark = size % 2 ? '.' : ',',
                                              .times = { &berlin, .order = (enum date_order)(size % 4) } };
    r.default_amount = bytes_of_text("1");
    r.default_time = bytes_of_text("2030-01-31");
    r.source = bytes_of_text("web");
    check_file(r, input);
    check_template(input);
    check_gzip(input);
    check_json(input);
    check_time(input);
    check_styles(input);
    return 0;
}
