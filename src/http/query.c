/* SPDX-License-Identifier: Apache-2.0 */
#include "http/query.h"

/* Removes the text up to and including the separator, and returns it without the separator. */
static struct bytes take_until(struct bytes *text, uint8_t separator)
{
    size_t len = 0;
    while (len < text->len && text->ptr[len] != separator) len++;
    const struct bytes front = bytes_of(text->ptr, len);
    const size_t step = len < text->len ? len + 1 : len;
    *text = bytes_of(text->ptr + step, text->len - step);
    return front;
}

bool query_next(struct bytes *query, struct parameter *ret_parameter)
{
    while (query->len > 0) {
        struct bytes value = take_until(query, '&');
        if (value.len == 0) continue;
        ret_parameter->name = take_until(&value, '=');
        ret_parameter->value = value;
        return true;
    }
    return false;
}

struct bytes query_find(struct bytes query, struct bytes name, uint32_t *ret_times)
{
    struct bytes found = bytes_of(NULL, 0);
    struct parameter parameter;
    *ret_times = 0;
    while (query_next(&query, &parameter)) {
        if (!bytes_equal(parameter.name, name)) continue;
        found = parameter.value;
        ++*ret_times;
    }
    return found;
}

bool name_is_listed(struct bytes name, const char *names)
{
    struct bytes rest = bytes_of_text(names ? names : "");
    while (rest.len > 0) {
        if (bytes_equal(take_until(&rest, ','), name)) return true;
        (void)take_until(&rest, ' ');
    }
    return false;
}
