/* SPDX-License-Identifier: Apache-2.0 */
/* key_type: what differs between the types of keys. A counter is one stored counter. Every other type is a collection:
 * its members are stored counters, and the key layer opens, deletes, expires, copies, scans and digests them alike.
 *
 * If nodes concurrently create one key with different types, the type that is listed first hides the others. */
#ifndef QUIPU_KEYSPACE_KEY_TYPE_H
#define QUIPU_KEYSPACE_KEY_TYPE_H

#include "crdt/generation.h"
#include "crdt/name.h"

enum key_type { KEY_COUNTER, KEY_HASH, KEY_SORTED_SET, KEY_SET, KEY_HYPERLOGLOG, KEY_METER, KEY_TYPES };

struct decimal_text;
struct derived_index;
struct key_member;
struct open_key;
struct value;

/* For a type that stores more than its values, as a meter does its ids. */
struct metadata_hooks {
    const char *last_member; /* is never copied, and is deleted after the others */
    /* How many items the key has outside its members. */
    uint32_t (*count)(const struct open_key *from);
    /* Copies those, before each slice of the members after this cell. ERR_PARTIAL: call it again first. */
    enum err (*copy)(void **state, const struct open_key *from, struct open_key *to, uint32_t cursor);
    void (*free)(void *state); /* unless it is still NULL */
    /* ERR_NOT_FOUND for a member that is a value. */
    enum err (*copy_member)(const struct open_key *from, const struct key_member *m, struct open_key *to);
};

struct key_type_row {
    const char *name, *encoding; /* as TYPE and OBJECT ENCODING report them */
    enum name_kind member_kind;
    uint32_t set_event, add_event, delete_event; /* `enum feed_event`, for a change of one member */
    bool add_wins;                               /* a member that is assigned concurrently with its deletion survives */
    /* For a type whose members are not what clients see; otherwise NULL. Copying again changes nothing. */
    enum err (*copy)(const struct open_key *from, struct open_key *to);
    uint64_t (*digest)(const struct open_key *o);
    /* For a type that string commands can read but not edit, as in Redis; otherwise NULL. Appends its bytes. */
    enum err (*format_string)(const struct open_key *o, struct buffer *text);
    /* For a type that cannot be copied or renamed in every state; otherwise NULL. */
    enum err (*may_copy)(const struct open_key *from);
    /* For a type whose members depend on each other, so that a DEL has to clear a whole generation; otherwise NULL. The
     * second is called after a peer's entry has changed a timestamp of the member. */
    generation_id (*member_generation)(struct bytes name);
    enum err (*complete_deletion)(struct open_key *o, generation_id generation);
    /* For a type that is copied member by member, but not always as they read; otherwise NULL. */
    void (*adjust_copy)(const struct open_key *from, const struct key_member *m, struct value *value);
    /* For a type whose members can hold more than a plain read shows; otherwise NULL. It may borrow *room. */
    void (*refine_value)(const struct open_key *o, const struct key_member *m, struct value *value,
                         struct decimal_text *room);
    const struct metadata_hooks *metadata; /* or NULL */
    const struct derived_index *index;     /* or NULL (store/collection.h) */
};

extern const struct key_type_row key_types[KEY_TYPES];

/* `kind` is not that of a collection's head. */
enum key_type key_type_of_member(enum name_kind kind);

#endif
