/* SPDX-License-Identifier: Apache-2.0 */
/* members: reading and changing the members of a hash, set or sorted set for a client, under the rules of context.h. A
 * user's prefixes apply to the key, not to the members. listing.h lists them, and sorted_sets.h has ranges.
 *
 * Errors are those of command_check_key and of the keyspace function of the same name. A field of more than
 * NAME_BYTES_MAX bytes is ERR_TOO_LONG even for reading or deleting; in the other types, such a member is missing. */
#ifndef QUIPU_COMMAND_MEMBERS_H
#define QUIPU_COMMAND_MEMBERS_H

#include "command/counter.h"

MUST_USE enum err command_members_read(struct command_context *c, struct key key, enum key_type type,
                                       struct member_value *members, uint32_t count, struct buffer *text,
                                       struct read_result *ret_key);
MUST_USE enum err command_members_write(struct command_context *c, struct key key, enum key_type type,
                                        const struct member_write *write, struct member_value *members, uint32_t count,
                                        struct read_result *ret_key);
/* As command_would_grow (atomic.h). */
bool command_would_grow_member(const struct command_context *c, struct key key, enum key_type type, struct bytes name,
                               size_t text_len);

MUST_USE enum err command_set_move(struct command_context *c, struct key from, struct key to,
                                   struct member_value *member);
/* It may leave jobs in the context (jobs.h), which keep writing to *popped. */
MUST_USE enum err command_set_pop(struct command_context *c, struct key key, uint64_t count,
                                  struct member_page *popped);

MUST_USE enum err command_field_add(struct command_context *c, struct key key, struct bytes field, int64_t delta,
                                    int64_t *ret_value);
/* The hash to pass to command_prefetch for a field. That function mixes the database in again, so it is cancelled
 * here. */
static inline uint64_t command_field_hash(const struct command_context *c, uint64_t key_hash, struct bytes field)
{
    return key_hash_in_db(keyspace_hash_member(key_hash_in_db(key_hash, c->db), NAME_FIELD, field), c->db);
}

#endif
