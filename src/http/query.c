/* SPDX-License-Identifier: Apache-2.0 */
#include "http/query.h"

#include "http/grammar.h"

bool query_next(struct bytes *query, struct parameter *ret_parameter)
{
    while (query->len > 0) {
        struct bytes value = bytes_take_until(query, '&');
        if (value.len == 0) continue;
        ret_parameter->name = bytes_take_until(&value, '=');
        ret_parameter->value = value;
        return true;
    }
    return false;
}

struct query_value query_find(struct bytes query, struct bytes name)
{
    struct query_value found = { 0 };
    for (struct parameter parameter; query_next(&query, &parameter);) {
        if (bytes_equal(parameter.name, name)) found = (struct query_value){ parameter.value, found.times + 1 };
    }
    return found;
}

bool query_integer(struct query_value value, int64_t min, int64_t max, int64_t *number)
{
    if (value.times == 0) return true;
    return value.times == 1 && bytes_to_int64(value.text, number) == ERR_OK && *number >= min && *number <= max;
}

bool name_is_listed(struct bytes name, const char *names)
{
    struct bytes rest = bytes_of_text(names ? names : "");
    while (rest.len > 0) {
        if (bytes_equal(bytes_take_until(&rest, ','), name)) return true;
        (void)bytes_take_until(&rest, ' ');
    }
    return false;
}
