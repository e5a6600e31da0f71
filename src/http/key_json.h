/* SPDX-License-Identifier: Apache-2.0 */
/* key_json: keys of any type in responses. A value is always a JSON string, so no parser rounds it. The functions write
 * an object's members, without the braces. */
#ifndef QUIPU_HTTP_KEY_JSON_H
#define QUIPU_HTTP_KEY_JSON_H

#include "command/data_type.h"
#include "http/exchange.h"

/* Lists and events give only the length of a longer value. */
#define LISTED_VALUE_BYTES_MAX 1024u

/* `value` is that of a counter, decimal or string. For a HyperLogLog, reading->value is the estimate. */
void key_write(struct buffer *out, struct bytes name, const struct read_result *reading, struct bytes value,
               size_t value_bytes_max);
/* Reads the inputs of key_write. The caller releases *text, of which *ret_value may be a view. */
MUST_USE enum err key_read_whole(struct command_context *c, struct key key, struct read_result *ret_reading,
                                 struct buffer *text, struct decimal_text *room, struct bytes *ret_value);
/* For a key from a scan or an event; it is read again if `reading` lacks its value. Returns the bytes read for that. */
size_t key_write_summary(struct command_context *c, struct buffer *out, struct bytes name,
                         const struct read_result *reading);

/* The shortest text that reads back as this score. It is a view of *room. */
struct score_room {
    struct score_text text;
    struct decimal_text digits;
};
struct bytes score_bytes(double score, struct score_room *room);
/* A member of a set has a NULL value. */
void member_write(struct buffer *out, struct bytes name, const struct bytes *value, size_t value_bytes_max);
/* Unless the count is 0, adds the member "skipped" to the response of a route that shows only integers. */
void skipped_write(struct buffer *out, uint64_t count);

/* Reads ?types=, and sets 0 without it. False: the exchange was answered. */
bool exchange_read_types(struct exchange *x, data_types *ret_types);

#endif
