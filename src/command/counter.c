/* SPDX-License-Identifier: Apache-2.0 */
#include "command/counter.h"

enum err command_apply(struct command_context *c, struct key key, const struct change *change,
                       struct changed *ret_changed)
{
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err != ERR_OK) return err;
    err = keyspace_change(c->service->keyspace, key.hash, key.name, change, ret_changed);
    if (err == ERR_NOMEM) command_audit_out_of_memory(c);
    if (ret_changed->done && change->kind == CHANGE_ADD) stats_add(c->service->stats, STAT_increments, 1);
    if (err != ERR_OK && err != ERR_RANGE) return err;
    command_depend_on(c, ret_changed->before.commit);
    command_depend_on(c, ret_changed->after.commit);
    return err;
}

enum err command_set_all(struct command_context *c, const struct named_amount *items, uint32_t count, bool if_absent,
                         bool *ret_done)
{
    enum err err = ERR_OK;
    uint64_t commit = 0;
    for (uint32_t i = 0; err == ERR_OK && i < count; i++) err = command_check_key(c, RIGHT_WRITE, items[i].name);
    if (err == ERR_OK) err = keyspace_set_all(c->service->keyspace, items, count, if_absent, ret_done, &commit);
    if (err == ERR_NOMEM) command_audit_out_of_memory(c);
    command_depend_on(c, commit);
    return err;
}

enum err command_explain(struct command_context *c, struct key key, struct explanation *ret_explanation)
{
    enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err == ERR_OK) err = keyspace_explain(c->service->keyspace, key.hash, key.name, ret_explanation);
    if (err == ERR_OK) command_depend_on(c, ret_explanation->seen.commit);
    return err;
}

enum err command_snapshot_key(const struct command_context *c, struct key key, struct seen *ret_snapshot)
{
    const enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err == ERR_OK) keyspace_get(c->service->keyspace, key.hash, key.name, ret_snapshot);
    return err;
}

bool command_key_has_changed(struct command_context *c, struct key key, const struct seen *snapshot)
{
    struct seen now;
    keyspace_get(c->service->keyspace, key.hash, key.name, &now);
    if (now.exists == snapshot->exists && now.value == snapshot->value && now.expires_ms == snapshot->expires_ms)
        return false;
    command_depend_on(c, now.commit);
    return true;
}
