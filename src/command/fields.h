/* SPDX-License-Identifier: Apache-2.0 */
/* fields: reading and changing the fields of a hash for a client, under the rules of context.h. A user's prefixes apply
 * to the key, not to the fields. Errors are those of command_check_key and keyspace/hash/fields.h, and ERR_TOO_LONG for
 * a field of more than NAME_BYTES_MAX bytes. */
#ifndef QUIPU_COMMAND_FIELDS_H
#define QUIPU_COMMAND_FIELDS_H

#include "command/counter.h"

MUST_USE enum err command_fields_read(struct command_context *c, struct key key, struct member_value *fields,
                                      uint32_t count, struct buffer *text, struct read_result *ret_hash);
MUST_USE enum err command_fields_write(struct command_context *c, struct key key, const struct field_write *write,
                                       struct member_value *fields, uint32_t count, struct read_result *ret_hash);
MUST_USE enum err command_field_add(struct command_context *c, struct key key, struct bytes field, int64_t delta,
                                    int64_t *ret_value);
MUST_USE enum err command_field_add_decimal(struct command_context *c, struct key key, const struct field_write *write,
                                            struct decimal_field *field, struct read_result *ret_hash);

/* As command_would_grow (atomic.h). */
bool command_would_grow_field(const struct command_context *c, struct key key, struct bytes field, size_t text_len);

/* The hash to pass to command_prefetch for a field. That function mixes the database in again, so it is cancelled
 * here. */
static inline uint64_t command_field_hash(const struct command_context *c, uint64_t key_hash, struct bytes field)
{
    return key_hash_in_db(keyspace_hash_member(key_hash_in_db(key_hash, c->db), NAME_FIELD, field), c->db);
}

#endif
