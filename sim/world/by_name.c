/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/by_name.h"

static struct key_ref key_of_field(const struct keyspace *k, const struct name_parts *parts)
{
    return key_in_db(parts->key, keyspace_hash_key(k, parts->key), parts->db);
}

enum err add_by_name(struct keyspace *k, struct bytes name, int64_t delta, struct read_result *ret_reading)
{
    if (!name_is_of_field(name)) return keyspace_add(k, keyspace_hash(k, name), name, delta, ret_reading);
    const struct name_parts parts = name_decode(name);
    const struct key_ref key = key_of_field(k, &parts);
    *ret_reading = (struct read_result){ .exists = true };
    return keyspace_field_add(k, &key, parts.field, delta, ret_reading);
}

enum err change_by_name(struct keyspace *k, struct bytes name, const struct change *change, struct changed *ret_changed)
{
    const uint64_t hash = keyspace_hash(k, name);
    if (!name_is_of_field(name)) return keyspace_change(k, hash, name, change, ret_changed);
    REQUIRE(change->kind == CHANGE_SET || change->kind == CHANGE_DELETE);
    const struct name_parts parts = name_decode(name);
    const struct key_ref key = key_of_field(k, &parts);
    const struct member_write write = { .kind = change->kind, .conditions = change->conditions };
    struct member_value field = { .name = parts.field, .value = change->amount };
    struct read_result whole;
    *ret_changed = (struct changed){ 0 };
    keyspace_get(k, hash, name, &ret_changed->before);
    const enum err err = keyspace_members_write(k, &key, KEY_HASH, &write, &field, 1, &whole);
    if (err != ERR_OK) return err;
    keyspace_get(k, hash, name, &ret_changed->after);
    ret_changed->after.commit = whole.commit;
    ret_changed->done =
        change->kind == CHANGE_DELETE ? field.exists : !(change->conditions & (field.exists ? IF_ABSENT : IF_PRESENT));
    return ERR_OK;
}
