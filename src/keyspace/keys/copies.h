/* SPDX-License-Identifier: Apache-2.0 */
/* copies: a member of which each replica keeps its own value. Private to the keyspace.
 *
 * A replica writes its copy like SET NX, which resets nothing, so concurrent writers lose none of each other's data. An
 * ordinary read shows only one copy. The blocks of a meter's ids and of a budget's ended requests read them all. */
#ifndef QUIPU_KEYSPACE_KEYS_COPIES_H
#define QUIPU_KEYSPACE_KEYS_COPIES_H

#include "keyspace/keys/open_key.h"

/* An iterator over the values that the replicas hold of one member. It is large, so do not initialize it. */
struct held_values {
    const struct open_key *key;
    struct contents contents;
    struct holding holding; /* of the last value */
    struct counter_room room;
};

/* A cell of 0 has no values. */
static inline void values_init(struct held_values *v, const struct open_key *o, uint32_t cell)
{
    v->key = o;
    v->contents =
        contents_of(o->by.replicas, cell > 0 ? stripe_view(o->s, cell, &v->room) : (struct counter_view){ 0 });
}

/* Returns NULL after the last value. Expired values are included. */
static inline const struct replica_entry *values_next(struct held_values *v)
{
    while (contents_next(&v->contents, &v->holding)) {
        if (v->holding.kind == HOLDING_VALUE) return &v->contents.view.entries[v->holding.entry_index];
    }
    return NULL;
}

static inline bool last_value_is_live(const struct held_values *v)
{
    struct counter_room head;
    const struct lifetime l = collection_lifetime(v->key->s, key_collection(v->key), v->key->by, &head);
    return lifetime_is_live(&l, v->holding.generation);
}

/* Replaces this replica's copy. */
MUST_USE static inline enum err member_write_copy(struct open_key *o, struct key_member *m, struct bytes text)
{
    const struct assign_request request = { .kind = ASSIGN_IF_ABSENT, .value = { .form = VALUE_TEXT, .text = text } };
    return key_member_assign(o, m, &request);
}

#endif
