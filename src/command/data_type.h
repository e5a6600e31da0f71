/* SPDX-License-Identifier: Apache-2.0 */
/* data_type: the types of keys as the HTTP API, the CLI and exported files name them. They are Redis's, except that a
 * string is a counter, a decimal, a HyperLogLog or any other string. */
#ifndef QUIPU_COMMAND_DATA_TYPE_H
#define QUIPU_COMMAND_DATA_TYPE_H

#include "node/counters.h"

enum data_type {
    DATA_COUNTER,
    DATA_DECIMAL,
    DATA_STRING,
    DATA_HASH,
    DATA_ZSET,
    DATA_SET,
    DATA_HYPERLOGLOG,
    DATA_METER,
    DATA_TYPES_COUNT
};
#define DATA_TYPE_NAMES "counter, decimal, string, hash, zset, set, hyperloglog, meter"

/* One bit for each type. */
typedef uint32_t data_types;
#define DATA_TYPES_ALL ((1U << DATA_TYPES_COUNT) - 1)
#define DATA_TYPES_SCALAR (1U << DATA_COUNTER | 1U << DATA_DECIMAL | 1U << DATA_STRING)

static inline bool data_types_have(data_types types, enum data_type type)
{
    return types >> type & 1;
}

static inline bool data_type_is_scalar(enum data_type type)
{
    return data_types_have(DATA_TYPES_SCALAR, type);
}

/* A counter, a decimal and a string are forms of one value, and turn into each other. */
static inline bool data_types_agree(enum data_type a, enum data_type b)
{
    return a == b || (data_type_is_scalar(a) && data_type_is_scalar(b));
}

/* Whether the type has members that can be listed. */
static inline bool data_type_has_members(enum data_type type)
{
    return !data_type_is_scalar(type) && type != DATA_HYPERLOGLOG;
}

const char *data_type_name(enum data_type type);
enum data_type data_type_of_form(enum value_form form);
enum data_type data_type_of_key(const struct read_result *key);

/* These ignore letter case, and return false for an unknown name. The list has commas, and may contain "all". */
bool data_type_parse(struct bytes name, enum data_type *ret_type);
bool data_types_parse(struct bytes list, data_types *ret_types);
void data_types_write(struct buffer *out, data_types types);

#endif
