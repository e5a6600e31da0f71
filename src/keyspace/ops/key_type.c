/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/key_type.h"

#include "keyspace/feed.h"
#include "keyspace/hash/ended.h"
#include "keyspace/hyperloglog/sketch.h"
#include "keyspace/meter/copy.h"
#include "keyspace/meter/open_meter.h"
#include "keyspace/sorted_set/score_index.h"

const struct key_type_row key_types[KEY_TYPES] = {
    [KEY_COUNTER] = { "string", "int", NAME_COUNTER, .set_event = FEED_SET, FEED_INCRBY, FEED_DEL },
    [KEY_HASH] = { "hash", "hashtable", NAME_FIELD, .set_event = FEED_HSET, FEED_HINCRBY, FEED_HDEL,
                   .refine_value = ended_join_copies },

    [KEY_SORTED_SET] = { "zset", "skiplist", NAME_SCORED, .set_event = FEED_ZADD, FEED_ZINCR, FEED_ZREM,
                         .add_wins = true, .refine_value = member_refine_value, .index = &score_index_hooks },

    [KEY_SET] = { "set", "hashtable", NAME_ELEMENT, .set_event = FEED_SADD, FEED_SADD, FEED_SREM },
    [KEY_HYPERLOGLOG] = { "string", "raw", NAME_REGISTERS, .set_event = FEED_PFADD, FEED_PFADD, 0, .copy = sketch_copy,
                          .digest = sketch_digest, .member_generation = sketch_member_generation,
                          .complete_deletion = sketch_complete_deletion, .format_string = sketch_format },

    [KEY_METER] = { "meter", "buckets", NAME_BUCKET, .set_event = FEED_RECORD, FEED_RECORD, 0,
                    .may_copy = meter_may_copy, .adjust_copy = meter_adjust_copy, .metadata = &meter_id_hooks },
};

enum key_type key_type_of_member(enum name_kind kind)
{
    uint32_t type = 0;
    while (type < KEY_TYPES && key_types[type].member_kind != kind) type++;
    REQUIRE(type < KEY_TYPES);
    return (enum key_type)type;
}
