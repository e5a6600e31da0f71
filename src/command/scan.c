/* SPDX-License-Identifier: Apache-2.0 */
#include "command/scan.h"
#include "command/key_locks.h"

#define RANDOM_KEY_CELLS 256u

/* Keys are copied under the stripe's lock and visited outside it, because matching and formatting can be slow. */
bool command_scan(struct command_context *c, struct key_scan *scan, key_visitor *visitor, void *context)
{
    key_locks_take(c->service, LOCKS_ALL);
    struct key_list batch;
    batch.db = c->db;
    batch.prefix = scan->prefix;
    bool has_more = true;
    while (has_more && scan->cells_left > 0) {
        const uint32_t cells = scan->cells_left < LIST_KEYS_MAX ? scan->cells_left : LIST_KEYS_MAX;
        scan->cells_left -= cells;
        has_more = keyspace_list(c->service->keyspace, &scan->cursor, cells, &batch);
        for (uint32_t i = 0; i < batch.count; i++) {
            const struct listed *counter = &batch.keys[i];
            const struct bytes name = bytes_of(counter->name, counter->name_len);
            if (!command_authorize_key(c, name)) continue;
            if (counter->reading.exists && !visitor(context, name, &counter->reading)) {
                scan->cursor = counter->at;
                return true;
            }
            command_depend_on(c, counter->reading.commit); /* leaving out a deleted counter reveals its deletion */
        }
    }
    return has_more;
}

/* Copies the name of the key that a cell belongs to. For a collection's head cell it leaves the name empty. */
static void copy_key(void *context, const struct visit *visit)
{
    struct listed *copy = context;
    const struct name_parts parts = name_decode(visit->name);
    copy->db = parts.db;
    copy->reading = (struct read_result){ .exists = true, .commit = visit->commit };
    copy->name_len = parts.kind == NAME_HEAD ? 0 : parts.key.len;
    memcpy(copy->name, parts.key.ptr, copy->name_len);
}

enum err command_random_key(struct command_context *c, struct walk *cursor, struct listed *ret_counter)
{
    struct keyspace *keyspace = c->service->keyspace;
    if (!command_authorize(c, RIGHT_READ_ALL)) return ERR_DENIED;
    for (uint32_t i = 0; i < RANDOM_KEY_CELLS; i++) {
        if (!keyspace_visit_any(keyspace, cursor, 1, copy_key, ret_counter)) continue;
        if (ret_counter->db != c->db || ret_counter->name_len == 0) continue;
        command_depend_on(c, ret_counter->reading.commit);
        return ERR_OK;
    }
    uint64_t volatile_keys;
    return keyspace_count_keys(keyspace, c->db, &volatile_keys) > 0 ? ERR_PARTIAL : ERR_NOT_FOUND;
}
