/* SPDX-License-Identifier: Apache-2.0 */
/* reserved: access to the keys that Quipu keeps for itself, which the other functions of src/command refuse.
 *
 * Each call makes the client's reply wait for the commit of what it has read or written. */
#ifndef QUIPU_COMMAND_RESERVED_H
#define QUIPU_COMMAND_RESERVED_H

#include "command/counter.h"

#define RESERVED_KEY(text) bytes_of(RESERVED_PREFIX text, sizeof RESERVED_PREFIX text - 1)

/* The ledger's keys are all in database 0, whichever database the budget is in. They are discarded together. */
static inline struct key_ref ledger_key(const struct command_context *c, struct bytes name)
{
    REQUIRE(key_is_reserved(name));
    return key_in_db(name, command_hash(c, name), 0);
}

/* Any other. */
static inline struct key_ref unflushed_key(const struct command_context *c, struct bytes name)
{
    REQUIRE(key_is_reserved(name));
    return key_in_db(name, command_hash(c, name), UNFLUSHED_DB);
}

/* *ret_value is a view of *room, and is empty if the field is missing. ERR_NOMEM. */
MUST_USE static inline enum err reserved_read_field(struct command_context *c, struct key_ref key, struct bytes field,
                                                    struct buffer *room, struct bytes *ret_value)
{
    struct member_value member = { .name = field };
    struct read_result hash = { 0 };
    buffer_clear(room);
    const enum err err = keyspace_members_read(c->service->keyspace, &key, KEY_HASH, &member, 1, room, &hash);
    command_depend_on(c, hash.commit);
    *ret_value = err == ERR_OK && member.exists ? member.text : bytes_of(NULL, 0);
    return err;
}

MUST_USE static inline enum err reserved_write(struct command_context *c, struct key_ref key, enum key_type type,
                                               struct member_write write, struct member_value *members, uint32_t count)
{
    struct read_result reading = { 0 };
    const enum err err = keyspace_members_write(c->service->keyspace, &key, type, &write, members, count, &reading);
    command_depend_on(c, reading.commit);
    return err;
}

/* The value must not be the text of a number. A ttl_ms of 0 leaves the key's TTL as it is. */
MUST_USE static inline enum err reserved_write_field(struct command_context *c, struct key_ref key, struct bytes field,
                                                     struct bytes value, uint64_t ttl_ms)
{
    struct member_value member = { .name = field };
    member_value_set(&member, value);
    REQUIRE(member.form == VALUE_TEXT);
    return reserved_write(c, key, KEY_HASH, (struct member_write){ CHANGE_SET, .ttl_ms = ttl_ms }, &member, 1);
}

#endif
