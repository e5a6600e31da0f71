/* SPDX-License-Identifier: Apache-2.0 */
#include "command/bucket_text.h"

#include "command/meter/calendar.h"

#include <stdio.h>

static const char *const prefixes[RESOLUTIONS] = { "minute:", "hour:", "day:" };

struct bucket_text bucket_text_of(struct bucket bucket)
{
    struct bucket_text t;
    snprintf(t.text, sizeof t.text, "%s%s", prefixes[bucket.resolution],
             calendar_format((int64_t)bucket_start_ms(bucket), 0).text);
    return t;
}

bool bucket_text_parse(struct bytes text, struct bucket *ret_bucket)
{
    for (enum resolution r = 0; r < RESOLUTIONS; r++) {
        struct parsed_time time;
        if (!bytes_take_prefix_folded(&text, prefixes[r])) continue;
        if (!calendar_parse(text, &time) || (uint64_t)time.ms % resolution_ms(r) != 0) return false;
        *ret_bucket = bucket_at(r, (uint64_t)time.ms);
        return true;
    }
    return false;
}

static const char hex_digits[] = "0123456789abcdef";

struct bucket_text ids_field_of(struct stored_id id)
{
    struct bucket_text t;
    snprintf(t.text, sizeof t.text, IDS_PREFIX "%s%.40s", id.is_untimed ? UNTIMED_PREFIX : "",
             bucket_text_of(id.period).text);
    return t;
}

bool ids_field_parse(struct bytes field, struct id_import *import)
{
    if (!bytes_take_prefix_folded(&field, IDS_PREFIX)) return false;
    import->is_untimed = bytes_take_prefix_folded(&field, UNTIMED_PREFIX);
    return bucket_text_parse(field, &import->period) &&
           (!import->is_untimed || import->period.resolution == RESOLUTION_HOUR);
}

bool ids_text_parse(struct bytes text, struct id_import *import)
{
    if (text.len <= 1 || text.len > IDS_TEXT_BYTES_MAX || text.len % 16 != 1 || text.ptr[0] != 'x') return false;
    import->count = text.len / 16;
    memset(import->hashes, 0, import->count * sizeof *import->hashes);
    for (size_t i = 0; i + 1 < text.len; i++) {
        const char *digit = memchr(hex_digits, text.ptr[i + 1], 16);
        if (!digit) return false;
        import->hashes[i / 16] = import->hashes[i / 16] << 4 | (uint64_t)(digit - hex_digits);
    }
    return true;
}

struct bytes ids_text_of(const struct stored_id *ids, size_t count, char room[IDS_TEXT_BYTES_MAX])
{
    REQUIRE(count > 0 && count <= IMPORT_IDS_MAX);
    room[0] = 'x';
    for (size_t i = 0; i < 16 * count; i++) room[i + 1] = hex_digits[ids[i / 16].hash >> (60 - i % 16 * 4) & 15];
    return bytes_of(room, 1 + 16 * count);
}

size_t ids_in_field(const struct stored_id *ids, size_t count)
{
    size_t length = 1;
    while (length < count && length < IMPORT_IDS_MAX && ids[length].period.resolution == ids->period.resolution &&
           ids[length].period.number == ids->period.number && ids[length].is_untimed == ids->is_untimed)
        length++;
    return length;
}
