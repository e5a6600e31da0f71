/* SPDX-License-Identifier: Apache-2.0 */
#include "command/scan.h"

#define BATCH_CELLS 16u
#define RANDOM_KEY_CELLS 256u

/* Counters are copied under the shard's lock and visited outside it, because matching and formatting can be slow. */
struct batch {
    struct bytes prefix;
    uint32_t count;
    struct listed counters[BATCH_CELLS];
};

static void copy_counter(void *context, const struct visit *visit)
{
    struct listed *copy = context;
    copy->at = walk_at(visit->cell);
    copy->seen = (struct seen){
        .value = visit->value, .exists = visit->exists, .expires_ms = visit->expires_ms, .commit = visit->commit
    };
    copy->name_len = visit->name.len;
    memcpy(copy->name, visit->name.ptr, visit->name.len);
}

static void batch_add(void *context, const struct visit *visit)
{
    struct batch *batch = context;
    const struct bytes prefix = batch->prefix;
    if (visit->name.len >= prefix.len && bytes_equal(bytes_of(visit->name.ptr, prefix.len), prefix))
        copy_counter(&batch->counters[batch->count++], visit);
}

bool command_scan(struct command_context *c, struct key_scan *scan, key_visitor *visitor, void *context)
{
    struct batch batch;
    batch.prefix = scan->prefix;
    bool has_more = true;
    while (has_more && scan->cells_left > 0) {
        const uint32_t cells = scan->cells_left < BATCH_CELLS ? scan->cells_left : BATCH_CELLS;
        scan->cells_left -= cells;
        batch.count = 0;
        has_more = keyspace_walk(c->service->keyspace, &scan->cursor, cells, batch_add, &batch);
        for (uint32_t i = 0; i < batch.count; i++) {
            const struct listed *counter = &batch.counters[i];
            const struct bytes name = bytes_of(counter->name, counter->name_len);
            if (!command_authorize_key(c, name)) continue;
            if (counter->seen.exists && !visitor(context, name, &counter->seen)) {
                scan->cursor = counter->at;
                return true;
            }
            command_depend_on(c, counter->seen.commit); /* leaving out a deleted counter reveals its deletion */
        }
    }
    return has_more;
}

enum err command_random_key(struct command_context *c, struct walk *cursor, struct listed *ret_counter)
{
    struct keyspace *keyspace = c->service->keyspace;
    if (!command_authorize(c, RIGHT_READ_ALL)) return ERR_DENIED;
    if (!keyspace_visit_any(keyspace, cursor, RANDOM_KEY_CELLS, copy_counter, ret_counter))
        return keyspace_count(keyspace) > 0 ? ERR_PARTIAL : ERR_NOT_FOUND;
    command_depend_on(c, ret_counter->seen.commit);
    return ERR_OK;
}
