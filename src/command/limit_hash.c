/* SPDX-License-Identifier: Apache-2.0 */
#include "command/limit_hash.h"

#include "command/listing.h"

#define DAY_MS INT64_C(86400000)
#define WINDOW_MS_MAX (366 * DAY_MS)
#define START_DIGITS 7u
#define START_RANGE_MS (INT64_C(1) << 6 * START_DIGITS) /* 139 years */
#define LIMIT_DIGITS_MAX 9u
#define PAGE_FIELDS 128u

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
static const struct limit_unit units[] = {
    { "d", "day", DAY_MS },  { "h", "hour", 3600000 },   { "m", "minute", 60000 },
    { "s", "second", 1000 }, { "ms", "millisecond", 1 },
};

/* --- Field names --- */

const struct limit_unit *limit_unit_of(int64_t window_ms)
{
    const struct limit_unit *unit = units;
    while (window_ms % unit->ms != 0) unit++;
    return unit;
}

bool limit_window_parse(struct bytes text, int64_t *ret_ms)
{
    size_t len = 0;
    int64_t count;
    while (len < text.len && text.ptr[len] >= '0' && text.ptr[len] <= '9') len++;
    if (len == 0 || bytes_to_int64(bytes_of(text.ptr, len), &count) != ERR_OK) return false;
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (!bytes_equal(bytes_after(text, len), bytes_of_text(units[i].symbol))) continue;
        if (count < 1 || count > WINDOW_MS_MAX / units[i].ms) return false;
        *ret_ms = count * units[i].ms;
        return true;
    }
    return false;
}

/* Writes the digits so that they end at `end`, and returns their start. */
static char *prepend_decimal(char *end, int64_t number)
{
    do *--end = (char)('0' + number % 10);
    while (number /= 10);
    return end;
}

/* The window has its largest whole unit, so that 60s and 1m are the same limit. */
struct bytes limit_bucket_name(const struct limit_bucket *b, char room[LIMIT_NAME_BYTES])
{
    const struct limit_unit *unit = limit_unit_of(b->window_ms);
    char *const end = room + LIMIT_NAME_BYTES, *start = end;
    if (b->limit > 0) {
        for (int64_t rest = b->limit; rest > 0; rest /= 64) *--start = digits[rest % 64];
        for (uint32_t i = 0; i < START_DIGITS; i++) *--start = digits[((uint64_t)b->start_ms >> 6 * i) % 64];
        *--start = '@';
    } else {
        start = prepend_decimal(start, b->start_ms / b->window_ms);
        *--start = ':';
    }
    for (size_t i = strlen(unit->symbol); i > 0; i--) *--start = unit->symbol[i - 1];
    start = prepend_decimal(start, b->window_ms / unit->ms);
    return bytes_of(start, (size_t)(end - start));
}

/* -1 if a byte is no digit. */
static int64_t base64_value(struct bytes text)
{
    int64_t value = 0;
    for (size_t i = 0; i < text.len; i++) {
        const char *digit = memchr(digits, text.ptr[i], 64);
        if (!digit) return -1;
        value = value * 64 + (digit - digits);
    }
    return value;
}

static bool bucket_parse(struct bytes name, int64_t clock_ms, struct limit_bucket *b)
{
    size_t len = 0;
    while (len < name.len && name.ptr[len] != '@' && name.ptr[len] != ':') len++;
    if (len == name.len || !limit_window_parse(bytes_of(name.ptr, len), &b->window_ms)) return false;
    const struct bytes rest = bytes_after(name, len + 1);
    if (name.ptr[len] == ':') {
        int64_t number;
        if (bytes_to_int64(rest, &number) != ERR_OK || number < 0 || number > INT64_MAX / b->window_ms - 2)
            return false;
        b->start_ms = number * b->window_ms;
        return true;
    }
    if (rest.len <= START_DIGITS || rest.len > START_DIGITS + LIMIT_DIGITS_MAX) return false;
    const int64_t start_ms = base64_value(bytes_of(rest.ptr, START_DIGITS));
    /* The digits wrap around, so they stand for the time that is nearest to the clock. */
    b->start_ms = start_ms + (clock_ms - start_ms + START_RANGE_MS / 2) / START_RANGE_MS * START_RANGE_MS;
    b->limit = base64_value(bytes_after(rest, START_DIGITS));
    return start_ms >= 0 && b->limit >= 1 && b->limit <= LIMIT_MAX;
}

/* --- Reading the key --- */

static void note_window(struct limit_hash *h, int64_t window_ms)
{
    uint32_t i = 0;
    while (i < h->windows_count && h->windows_ms[i] != window_ms) i++;
    if (i == h->windows_count && i < LIMIT_WINDOWS_MAX) h->windows_ms[h->windows_count++] = window_ms;
}

/* An insertion sort: a small hash lists its fields in the order of their creation. */
static enum err insert_live(struct limit_hash *h, struct limit_bucket b)
{
    buffer_bytes(&h->live, bytes_of(&b, sizeof b));
    if (h->live.failed) return ERR_NOMEM;
    const struct limit_buckets live = limit_buckets_in(&h->live);
    size_t at = live.count - 1;
    for (; at > 0 && live.items[at - 1].start_ms > b.start_ms; at--) live.items[at] = live.items[at - 1];
    live.items[at] = b;
    return ERR_OK;
}

static enum err read_field(struct limit_hash *h, const struct member_value *field)
{
    struct limit_bucket b = { .count = field->value };
    if (!bucket_parse(field->name, h->clock_ms, &b)) return ERR_WRONG_TYPE;
    if (limit_bucket_end_ms(&b) <= h->clock_ms) {
        buffer_bytes(&h->lapsed, bytes_of(&b, sizeof b));
        return buffer_end(&h->lapsed);
    }
    note_window(h, b.window_ms);
    if (b.window_ms != h->window_ms) return ERR_OK;
    if (field->form != VALUE_INTEGER) h->write_error = ERR_NOT_INTEGER;
    if (b.count > INT64_MAX - LIMIT_MAX || b.count < INT64_MIN + LIMIT_MAX) h->write_error = ERR_RANGE;
    return insert_live(h, b);
}

enum err limit_hash_read(struct limit_hash *h, struct command_context *c, struct key key, int64_t window_ms)
{
    limit_hash_release(h);
    *h = (struct limit_hash){ .window_ms = window_ms, .clock_ms = (int64_t)keyspace_clock_ms(c->service->keyspace) };
    struct member_page page = { 0 };
    enum err err;
    do {
        err = command_scan_members(c, key, KEY_HASH, PAGE_FIELDS, &page, &h->key);
        for (struct member_value field; err == ERR_OK && member_page_next(&page, &field);) err = read_field(h, &field);
        if (err == ERR_OK && h->key.value > KEY_ATOMIC_MEMBERS_MAX) err = ERR_WINDOWS;
    } while (err == ERR_OK && page.cursor != 0);
    buffer_release(&page.bytes);
    return err;
}

void limit_hash_release(struct limit_hash *h)
{
    buffer_release(&h->live);
    buffer_release(&h->lapsed);
}
