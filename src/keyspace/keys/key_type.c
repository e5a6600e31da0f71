/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/key_type.h"

#include "keyspace/feed.h"

const struct key_type_row key_types[KEY_TYPES] = {
    [KEY_COUNTER] = { "string", "int", NAME_COUNTER, FEED_SET, FEED_INCRBY, FEED_DEL },
    [KEY_HASH] = { "hash", "hashtable", NAME_FIELD, FEED_HSET, FEED_HINCRBY, FEED_HDEL },
};

enum key_type key_type_of_member(enum name_kind kind)
{
    uint32_t type = 0;
    while (type < KEY_TYPES && key_types[type].member_kind != kind) type++;
    REQUIRE(type < KEY_TYPES);
    return (enum key_type)type;
}
