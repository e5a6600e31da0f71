/* SPDX-License-Identifier: Apache-2.0 */
#include "command/scan.h"
#include "command/admission.h"
#include "command/counter.h"

#define RANDOM_KEY_CELLS 256u

struct remote_key {
    uint64_t position;
    uint8_t flags;
    struct bytes name;
};

static bool read_remote_key(struct reader *entries, struct remote_key *ret_key)
{
    ret_key->position = reader_varint(entries);
    ret_key->flags = reader_u8(entries);
    ret_key->name = reader_string(entries, NAME_BYTES_MAX);
    return ret_key->name.len > 0;
}

/* The origin can store a name twice: as a counter, and as a collection. */
static bool is_here(const struct remote_key *key, const struct read_result *reading)
{
    return reading->exists && (reading->type == KEY_COUNTER) == ((key->flags & LISTED_COUNTER) != 0);
}

static bool scan_remote(struct command_context *c, struct key_scan *scan, key_visitor *visitor, void *context)
{
    for (struct remote_key key; read_remote_key(&scan->remote.entries, &key);) {
        struct read_result reading;
        scan->cells_left -= scan->cells_left > 0;
        if (command_peek(c, command_key(c, key.name), &reading) != ERR_OK) continue;
        if (is_here(&key, &reading) && !visitor(context, key.name, &reading)) {
            scan->remote.next = key.position;
            return true;
        }
        command_depend_on(c, reading.commit);
    }
    return scan->remote.next != 0;
}

static bool lacks_keys(const struct command_context *c, struct reader entries)
{
    for (struct remote_key key; read_remote_key(&entries, &key);) {
        struct read_result reading;
        command_get_encoded(c, key.name, command_hash(c, key.name), &reading);
        if (key.flags & LISTED_EXISTS && !is_here(&key, &reading)) return true;
    }
    return false;
}

enum err command_resume_scan(struct command_context *c, struct cursor from, uint32_t count, struct key_scan *scan)
{
    const struct page_request request = { PAGE_OF_KEYS, .from = from, .count = count, .name = scan->prefix };
    const enum err err = command_follow_cursor(c, &request, &scan->remote);
    scan->from = from;
    if (from.tag != 0) scan->cursor = keyspace_walk_at(c->service->keyspace, from.position);
    /* Under `local`, this node may not have received all that the origin has. */
    const bool is_behind = scan->remote.is_remote && command_needs_barrier(c) && lacks_keys(c, scan->remote.entries);
    return is_behind && command_await_barrier(c) ? ERR_LOCKED : err;
}

struct cursor command_scan_cursor(const struct command_context *c, const struct key_scan *scan)
{
    const struct remote_page *remote = &scan->remote;
    return cursor_next(c, scan->from,
                       remote->is_remote ? remote->next : keyspace_walk_position(c->service->keyspace, scan->cursor));
}

/* Keys are copied under the stripe's lock and visited outside it, because matching and formatting can be slow. */
bool command_scan(struct command_context *c, struct key_scan *scan, key_visitor *visitor, void *context)
{
    key_locks_take(c->service, LOCKS_ALL);
    if (scan->remote.is_remote) return scan_remote(c, scan, visitor, context);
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

/* Copies the name of the key that a cell belongs to. The name is empty for a head or a reserved key. */
static void copy_key(void *context, const struct visit *visit)
{
    struct listed *copy = context;
    const struct name_parts parts = name_decode(visit->name);
    copy->db = parts.db;
    copy->reading = (struct read_result){ .exists = true, .commit = visit->commit };
    copy->name_len = parts.kind == NAME_HEAD || key_is_reserved(parts.key) ? 0 : parts.key.len;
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
    return keyspace_count_keys(keyspace, c->db).keys > 0 ? ERR_PARTIAL : ERR_NOT_FOUND;
}
