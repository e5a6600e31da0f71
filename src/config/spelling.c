/* SPDX-License-Identifier: Apache-2.0 */
#include "config/spelling.h"

#include "node/counters.h"
#include "os/text.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

#define DIGITS_MAX 20 /* times the largest unit, this fits in 128 bits */

static struct bytes take(struct bytes *text, size_t len)
{
    const struct bytes taken = bytes_of(text->ptr, len);
    *text = bytes_of(text->ptr + len, text->len - len);
    return taken;
}

static struct bytes take_while(struct bytes *text, int (*matches)(int))
{
    size_t len = 0;
    while (len < text->len && matches(text->ptr[len])) len++;
    return take(text, len);
}

struct bytes spelling_next_item(struct bytes *list)
{
    return bytes_trim(bytes_take_until(list, ','));
}

int spelling_find(struct bytes text, const char *names)
{
    struct bytes rest = bytes_of_text(names);
    for (int index = 0; rest.len > 0; index++) {
        const struct bytes name = spelling_next_item(&rest);
        if (name.len == text.len && strncasecmp((const char *)name.ptr, (const char *)text.ptr, name.len) == 0)
            return index;
    }
    return -1;
}

enum err spelling_boolean(struct bytes text, bool *ret_value)
{
    *ret_value = spelling_find(text, "1, true, yes, on") >= 0;
    return *ret_value || spelling_find(text, "0, false, no, off") >= 0 ? ERR_OK : ERR_INVALID;
}

/* Numbers with units */

struct unit {
    const char *names;
    int64_t factor;
};

static const struct unit size_units[] = {
    { "b, bytes", 1 },
    { "k", 1000 },
    { "m", 1000000 },
    { "g", 1000000000 },
    { "t", 1000000000000 },
    { "kb, ki, kib", INT64_C(1) << 10 },
    { "mb, mi, mib", INT64_C(1) << 20 },
    { "gb, gi, gib", INT64_C(1) << 30 },
    { "tb, ti, tib", INT64_C(1) << 40 },
    { NULL, 0 },
};

static const struct unit time_units[] = {
    { "ms, msec, milliseconds", 1 },
    { "s, sec, secs, second, seconds", 1000 },
    { "m, min, mins, minute, minutes", 60000 },
    { "h, hr, hour, hours", 3600000 },
    { "d, day, days", 86400000 },
    { "w, week, weeks", 604800000 },
    { NULL, 0 },
};

/* Removes a decimal number and its unit from the text, and adds their product, rounded up, to *sum. */
static enum err add_quantity(struct bytes *text, const struct unit *unit, int64_t *sum)
{
    const struct bytes whole = take_while(text, isdigit);
    const struct bytes fraction = bytes_take_byte(text, '.') ? take_while(text, isdigit) : bytes_of_text("");
    take_while(text, isblank);
    const struct bytes name = take_while(text, isalpha);
    take_while(text, isblank);
    while (unit->names && spelling_find(name, unit->names) < 0) unit++;
    if (!unit->names || whole.len == 0 || whole.len + fraction.len > DIGITS_MAX) return ERR_INVALID;
    if (unit->factor == 1 && fraction.len > 0) return ERR_INVALID; /* "1.000 ms" may mean a thousand */
    __int128 digits = 0, scale = 1;
    for (size_t i = 0; i < whole.len; i++) digits = digits * 10 + (whole.ptr[i] - '0');
    for (size_t i = 0; i < fraction.len; i++, scale *= 10) digits = digits * 10 + (fraction.ptr[i] - '0');
    const __int128 total = *sum + (digits * unit->factor + scale - 1) / scale;
    if (total > INT64_MAX) return ERR_INVALID;
    *sum = (int64_t)total;
    return ERR_OK;
}

enum err spelling_size(struct bytes text, int64_t *ret_bytes)
{
    if (bytes_to_int64(text, ret_bytes) == ERR_OK) return ERR_OK;
    *ret_bytes = 0;
    return add_quantity(&text, size_units, ret_bytes) == ERR_OK && text.len == 0 ? ERR_OK : ERR_INVALID;
}

enum err spelling_duration(struct bytes text, int64_t *ret_ms)
{
    if (bytes_to_int64(text, ret_ms) == ERR_OK) return ERR_OK;
    *ret_ms = 0;
    enum err err = add_quantity(&text, time_units, ret_ms);
    while (err == ERR_OK && text.len > 0) err = add_quantity(&text, time_units, ret_ms);
    return err;
}

/* Addresses */

static const struct scheme {
    const char *prefix;
    uint16_t port;
    bool uses_tls, has_db;
} schemes[] = {
    { "http://", 80, false, false },   { "https://", 443, true, false },         { "redis://", 6379, false, true },
    { "rediss://", 6379, true, true }, { "tcp://", PORT_DEFAULT, false, false },
};

static const struct scheme *take_scheme(struct bytes *text)
{
    for (size_t i = 0; i < sizeof schemes / sizeof *schemes; i++) {
        if (bytes_take_prefix_folded(text, schemes[i].prefix)) return &schemes[i];
    }
    return NULL;
}

enum err spelling_address(struct bytes text, uint16_t default_port, struct typed_address *ret_address)
{
    const struct scheme *scheme = take_scheme(&text);
    const struct bytes authority = scheme ? bytes_take_until(&text, '/') : take(&text, text.len);
    int64_t db = 0;
    if (scheme && text.len > 0 && (!scheme->has_db || bytes_to_int64(text, &db) != ERR_OK)) return ERR_INVALID;
    if (db < 0 || db >= DATABASES || authority.len >= ADDRESS_BYTES_MAX) return ERR_INVALID;
    *ret_address =
        (struct typed_address){ .uses_tls = scheme && scheme->uses_tls, .has_db = text.len > 0, .db = (uint32_t)db };
    if (endpoint_parse(authority, &ret_address->endpoint) == ERR_OK) return ERR_OK;
    char with_port[ADDRESS_BYTES_MAX + sizeof ":65535"];
    snprintf(with_port, sizeof with_port, "%.*s:%u", (int)authority.len, (const char *)authority.ptr,
             scheme ? scheme->port : default_port);
    return endpoint_parse(bytes_of_text(with_port), &ret_address->endpoint);
}

void spelling_show(const char *text, char *ret_shown, size_t cap)
{
    const char *at = strstr(text, "://") ? strrchr(text, '@') : NULL;
    const size_t used = at ? (size_t)snprintf(ret_shown, cap, "(credentials)") : 0;
    text_show(bytes_of_text(at ? at : text), ret_shown + used, cap - used);
}
