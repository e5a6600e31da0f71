/* SPDX-License-Identifier: Apache-2.0 */
/* fields: what keys/named_members.h does to one field of a hash. Private to the keyspace. */
#ifndef QUIPU_KEYSPACE_HASH_FIELDS_H
#define QUIPU_KEYSPACE_HASH_FIELDS_H

#include "keyspace/keys/named_members.h"

/* Applies a CHANGE_SET or CHANGE_ADD whose conditions hold, and raises *commit. */
MUST_USE enum err hash_write_field(struct open_key *o, struct key_member *m, const struct member_write *write,
                                   struct member_value *field, uint64_t *commit);

#endif
