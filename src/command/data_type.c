/* SPDX-License-Identifier: Apache-2.0 */
#include "command/data_type.h"

static const char *const names[DATA_TYPES_COUNT] = {
    [DATA_COUNTER] = "counter", [DATA_DECIMAL] = "decimal", [DATA_STRING] = "string",           [DATA_HASH] = "hash",
    [DATA_ZSET] = "zset",       [DATA_SET] = "set",         [DATA_HYPERLOGLOG] = "hyperloglog", [DATA_METER] = "meter",
};

const char *data_type_name(enum data_type type)
{
    return names[type];
}

enum data_type data_type_of_form(enum value_form form)
{
    return form == VALUE_INTEGER ? DATA_COUNTER : form == VALUE_DECIMAL ? DATA_DECIMAL : DATA_STRING;
}

enum data_type data_type_of_key(const struct read_result *key)
{
    static const enum data_type collections[KEY_TYPES] = { [KEY_HASH] = DATA_HASH,
                                                           [KEY_SORTED_SET] = DATA_ZSET,
                                                           [KEY_SET] = DATA_SET,
                                                           [KEY_HYPERLOGLOG] = DATA_HYPERLOGLOG,
                                                           [KEY_METER] = DATA_METER };
    return key->type == KEY_COUNTER ? data_type_of_form(key->form) : collections[key->type];
}

bool data_type_parse(struct bytes name, enum data_type *ret_type)
{
    for (enum data_type type = 0; type < DATA_TYPES_COUNT; type++) {
        if (!bytes_equal_folded(name, names[type])) continue;
        *ret_type = type;
        return true;
    }
    return false;
}

bool data_types_parse(struct bytes list, data_types *ret_types)
{
    data_types types = 0;
    if (list.len == 0) return false;
    for (size_t start = 0, end = 0; end <= list.len; end++) {
        if (end < list.len && list.ptr[end] != ',') continue;
        while (start < end && list.ptr[start] == ' ') start++;
        const struct bytes name = bytes_of(list.ptr + start, end - start);
        enum data_type type;
        if (bytes_equal_folded(name, "all"))
            types = DATA_TYPES_ALL;
        else if (data_type_parse(name, &type))
            types |= 1U << type;
        else
            return false;
        start = end + 1;
    }
    *ret_types = types;
    return true;
}

void data_types_write(struct buffer *out, data_types types)
{
    const size_t start = out->len;
    for (enum data_type type = 0; type < DATA_TYPES_COUNT; type++)
        if (data_types_have(types, type)) buffer_printf(out, "%s%s", out->len > start ? "," : "", names[type]);
}
