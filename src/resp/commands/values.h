/* SPDX-License-Identifier: Apache-2.0 */
/* values: replying with values of any form, and reading decimal arguments. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_VALUES_H
#define QUIPU_RESP_COMMANDS_VALUES_H

#include "resp/commands/counter.h"

/* `text` comes from command_read or a change. Replies with null unless the key holds a scalar. */
static inline void reply_value(struct resp_session *s, const struct read_result *reading, const struct buffer *text)
{
    if (!reading->exists || reading->type != KEY_COUNTER)
        reply_null(&s->reply);
    else if (reading->form == VALUE_INTEGER)
        reply_bulk_integer(&s->reply, reading->value);
    else
        reply_bulk(&s->reply, buffer_view(text));
}

/* A double in RESP3, otherwise a bulk string. */
void reply_score(struct reply *r, double score);
void reply_member_name(struct reply *r, const struct member_value *member);
void reply_member_value(struct reply *r, const struct member_value *member);
/* For a reply that began at `start` of the output and can repeat a value. If it has outgrown READ_BYTES_MAX, this
 * replaces it by an error and returns false. */
bool reply_is_within_limit(struct resp_session *s, size_t start);

/* Whether Redis would read the argument as positive or negative infinity. */
bool arg_is_infinite(struct bytes arg);
/* The reply to a failed decimal increment: reply_refused, but ERR_RANGE names the limit of decimals. */
void reply_decimal_refused(struct resp_session *s, enum err err);
void reply_bulk_decimal(struct reply *r, decimal number);

/* command_read, which also gives a HyperLogLog as text. */
MUST_USE static inline enum err string_read(struct resp_session *s, struct key key, struct read_result *ret_reading,
                                            struct buffer *text)
{
    const enum err err = command_read(&s->context, key, ret_reading, text);
    return err == ERR_OK && key_types[ret_reading->type].format_string
               ? command_read_text(&s->context, key, ret_reading, text)
               : err;
}

/* Reads the first argument's key; the caller releases *text. False after an error reply. */
static inline bool value_read(struct resp_session *s, const struct request *q, struct read_result *ret_reading,
                              struct buffer *text)
{
    const enum err err = string_read(s, request_key(q), ret_reading, text);
    return succeeded(s, err == ERR_OK && ret_reading->type != KEY_COUNTER ? ERR_WRONG_TYPE : err);
}

#endif
