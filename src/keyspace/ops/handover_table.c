/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/ops/handover_table.h"

#include "keyspace/keys/open_key.h"

static struct key_ref table_key(const struct keyspace *k)
{
    const struct bytes name = bytes_of_text(HANDOVER_TABLE_KEY);
    return key_in_db(name, keyspace_hash_key(k, name), UNFLUSHED_DB);
}

static struct open_key lock_table(struct keyspace *k)
{
    const struct key_ref key = table_key(k);
    return key_lock(k, &key);
}

static struct key_member find_field(const struct open_key *o, const struct id128 *replica)
{
    return key_member_find(o, KEY_HASH, bytes_of(replica->bytes, sizeof replica->bytes));
}

enum err handover_table_add(struct keyspace *k, const struct id128 *replica, struct bytes value)
{
    const struct assign_request request = { .kind = ASSIGN_KEEPING_TTL, .value = value_of_bytes(value) };
    struct open_key o = lock_table(k);
    struct key_member field = find_field(&o, replica);
    const enum err err = key_member_assign(&o, &field, &request);
    key_unlock(&o);
    return err;
}

bool handover_table_has(struct keyspace *k, const struct id128 *replica)
{
    const struct open_key o = lock_table(k);
    const struct key_member field = find_field(&o, replica);
    struct read_result reading;
    key_member_read(&o, &field, &reading);
    key_unlock(&o);
    return reading.exists;
}

uint64_t handover_table_length(struct keyspace *k)
{
    const struct open_key o = lock_table(k);
    struct read_result reading;
    key_read(&o, &reading);
    key_unlock(&o);
    return reading.exists && reading.type == KEY_HASH ? (uint64_t)reading.value : 0;
}

enum err handover_table_scan(struct keyspace *k, struct member_page *page)
{
    const struct key_ref key = table_key(k);
    struct read_result reading;
    return keyspace_scan_members(k, &key, KEY_HASH, UINT32_MAX, page, &reading);
}
