/* SPDX-License-Identifier: Apache-2.0 */
#include "command/flush.h"

#include "command/admin.h"
#include "command/atomic.h"
#include "command/counter.h"
#include "command/key_locks.h"
#include "command/write_group.h"

#define SLICE_KEYS 4096u
#define SLICE_MEMBERS 1024u /* about a millisecond */

/* --- The first pass --- */

/* In the selected database. Adds the number of deleted counters to *members. */
static enum err delete_parts(struct command_context *c, struct database_flush *flush, struct bytes name,
                             uint64_t *members)
{
    static const struct change deletion = { .kind = CHANGE_DELETE, .any_type = true };
    static const struct change expiry = { CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 1, .any_type = true };
    struct keyspace *k = c->service->keyspace;
    struct budget_key_room room;
    struct read_result parts[PARTS];
    uint64_t size = 0;
    for (enum budget_part part = 0; part < PARTS; part++) {
        const struct key key = command_key(c, budget_part_key(name, part, &room));
        command_get_encoded(c, key.name, key.hash, &parts[part]);
        if (parts[part].exists) size += parts[part].type == KEY_COUNTER ? 1 : (uint64_t)parts[part].value;
    }
    /* A TTL by a skewed clock could keep the budget on the peers. */
    const bool expires = size > KEY_ATOMIC_MEMBERS_MAX && !keyspace_ttls_refused(k);
    if (expires) flush->expired_ms = keyspace_clock_ms(k) + expiry.at_ms;
    *members += expires ? PARTS : size;
    enum err err = ERR_OK;
    for (enum budget_part part = 0; part < PARTS && err == ERR_OK; part++) {
        if (!parts[part].exists) continue;
        struct changed changed = { 0 };
        err = command_apply(c, command_key(c, budget_part_key(name, part, &room)), expires ? &expiry : &deletion,
                            &changed);
        flush->cells.commit = greater(flush->cells.commit, changed.after.commit);
    }
    return err;
}

/* The section does not ask whether writes are refused, because a flush that has begun runs to its end. */
static enum err delete_budget(struct command_context *c, struct database_flush *flush, struct bytes name,
                              uint64_t *members)
{
    const uint32_t selected = c->db;
    REQUIRE(command_atomic_begin(c, LOCKS_ALL, NULL, NULL) == ERR_OK);
    write_group_begin(c);
    c->db = flush->db;
    c->writes_budget_keys = true;
    const enum err err = delete_parts(c, flush, name, members);
    c->writes_budget_keys = false;
    c->db = selected;
    write_group_end(c);
    command_atomic_suspend(c); /* ending it would also end the transaction that may enclose the flush */
    return err;
}

static void begin_database(const struct keyspace *k, struct database_flush *flush, uint32_t db)
{
    while (db < DATABASES && (flush->cells.spared_dbs >> db & 1 || keyspace_count_keys(k, db).keys == 0)) db++;
    flush->db = db;
    flush->walk = WALK_FIRST_COLLECTION;
}

static enum err delete_budgets(struct command_context *c, struct database_flush *flush)
{
    struct keyspace *k = c->service->keyspace;
    uint64_t members = 0;
    enum err err = ERR_OK;
    for (uint32_t keys = 0; flush->db < DATABASES && err == ERR_OK && keys < SLICE_KEYS && members < SLICE_MEMBERS;) {
        struct key_list list = { .db = flush->db };
        const bool has_more = keyspace_list(k, &flush->walk, LIST_KEYS_MAX, &list);
        for (const struct listed *key = list.keys; key < list.keys + list.count && err == ERR_OK; key++) {
            const struct bytes name = budget_name_of_sums(bytes_of(key->name, key->name_len));
            if (name.len > 0 && budget_is_marked(c->service, flush->db, name, NULL))
                err = delete_budget(c, flush, name, &members);
        }
        keys += has_more ? LIST_KEYS_MAX : list.count;
        if (!has_more) begin_database(k, flush, flush->db + 1);
    }
    flush->cells.uncommitted += (uint32_t)members;
    return err;
}

/* --- The second pass --- */

static bool is_owned(const void *context, uint32_t db, struct bytes key)
{
    const struct command_context *c = context;
    return budget_owner_of(c->service, db, key).len > 0;
}

enum err database_flush_begin(struct command_context *c, struct database_flush *flush)
{
    const struct keyspace *k = c->service->keyspace;
    begin_database(k, flush, keyspace_has_collections(k) ? 0 : DATABASES);
    flush->cells.context = c;
    return command_flush_begin(c, &flush->cells);
}

enum err database_flush_step(struct command_context *c, struct database_flush *flush)
{
    struct keyspace *k = c->service->keyspace;
    flush->cells.spares = c->is_atomic ? NULL : is_owned;
    if (c->is_atomic) return command_flush_step(c, &flush->cells);
    const bool deletes_budgets = flush->db < DATABASES && !keyspace_flush_is_ahead_of_disk(k, &flush->cells);
    const enum err err = deletes_budgets ? delete_budgets(c, flush) : ERR_OK;
    if (err != ERR_OK || flush->db < DATABASES || keyspace_clock_ms(k) == flush->expired_ms - 1) return err;
    key_locks_take(c->service, LOCKS_ALL);       /* a deletion has released them */
    return command_flush_step(c, &flush->cells); /* in the same slice, so that a small flush takes one strict turn */
}
