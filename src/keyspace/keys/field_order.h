/* SPDX-License-Identifier: Apache-2.0 */
/* field_order: listing a small hash by the positions of its fields (store/position.h). Private to the keyspace. */
#ifndef QUIPU_KEYSPACE_KEYS_FIELD_ORDER_H
#define QUIPU_KEYSPACE_KEYS_FIELD_ORDER_H

#include "keyspace/keys/open_key.h"
#include "keyspace/store/position.h"

struct ordered_field {
    struct key_member member;
    struct read_result reading;
    uint32_t position;
};

/* Whether key_read has shown a hash whose order matters, and which is cheap enough to list at once. */
bool hash_is_ordered(const struct open_key *o, const struct read_result *key);
/* For such a hash: its fields by position, and then by name. Returns how many. Raises *commit to cover them. */
uint32_t hash_order_fields(const struct open_key *o, struct ordered_field ret_fields[ORDERED_FIELDS_MAX],
                           uint64_t *commit);

#endif
