/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/dump_row.h"

#include "command/meter/meters.h"
#include "command/score_text.h"

#define EXPIRES_AT_MS_MAX (INT64_MAX / 1000)

void dump_row_write(struct buffer *rows, const struct dump_row *row)
{
    buffer_string(rows, row->suffix);
    buffer_string(rows, row->field);
    buffer_string(rows, row->value);
    buffer_varint(rows, (uint64_t)row->expires_at_ms);
}

bool dump_row_next(struct reader *rows, struct dump_row *ret_row)
{
    if (reader_left(rows) == 0) return false;
    ret_row->suffix = reader_string(rows, SIZE_MAX);
    ret_row->field = reader_string(rows, SIZE_MAX);
    ret_row->value = reader_string(rows, SIZE_MAX);
    ret_row->expires_at_ms = (int64_t)reader_varint(rows);
    REQUIRE(!rows->failed);
    return true;
}

bool dump_row_parse(const struct bytes words[DUMP_ROW_WORDS], struct dump_row *ret_row)
{
    *ret_row = (struct dump_row){ words[0], words[1], words[2], 0 };
    return bytes_to_int64(words[3], &ret_row->expires_at_ms) == ERR_OK && ret_row->expires_at_ms >= 0;
}

enum budget_part dump_row_part(const struct dump_row *row)
{
    enum budget_part part = 0;
    while (part < PARTS && !bytes_equal(row->suffix, bytes_of_text(part_suffixes[part]))) part++;
    return part;
}

const char *dump_row_check(const struct dump_row *row, struct bytes name)
{
    const enum budget_part part = dump_row_part(row);
    int64_t version;
    double score;
    if (part == PART_REQUEST && !bytes_starts_with(row->suffix, REQUEST_INFIX)) return "a budget has no such key";
    if (name.len + row->suffix.len > NAME_BYTES_MAX || row->field.len > NAME_BYTES_MAX)
        return "the key or the field is longer than 1024 bytes";
    if (row->value.len > TEXT_BYTES_MAX) return "the value is longer than 512 KiB";
    if (row->expires_at_ms > EXPIRES_AT_MS_MAX) return "the expiry is out of range";
    if (part == PART_SPENT && value_of_bytes(row->value).form == VALUE_TEXT) return "the value is not a number";
    if (budget_part_type(part) == KEY_SORTED_SET && !score_parse(row->value, &score))
        return "the score is not a number";
    if (dump_row_is_sum(row, "version") && bytes_to_int64(row->value, &version) != ERR_OK)
        return "the version is not a number, as after an import that has not finished";
    return NULL;
}

struct bytes dump_row_key(const struct dump_row *row, struct bytes name, struct dump_key_room *room)
{
    REQUIRE(name.len + row->suffix.len <= sizeof room->bytes);
    memcpy(room->bytes, name.ptr, name.len);
    memcpy(room->bytes + name.len, row->suffix.ptr, row->suffix.len);
    return bytes_of(room->bytes, name.len + row->suffix.len);
}

bool dump_row_is_sum(const struct dump_row *row, const char *field)
{
    return bytes_equal(row->field, bytes_of_text(field)) && dump_row_part(row) == PART_SUMS;
}

bool dump_row_is_local(const struct dump_row *row)
{
    return dump_row_is_sum(row, "home");
}
