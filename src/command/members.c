/* SPDX-License-Identifier: Apache-2.0 */
#include "command/members.h"

#include "command/jobs.h"
#include "command/write_group.h"

/* Checks the key, and the names of the first `count` members. */
static enum err check(const struct command_context *c, enum right right, struct key key,
                      const struct member_value *members, uint32_t count)
{
    enum err err = command_check_key(c, right, key.name);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++)
        if (members[i].name.len > NAME_BYTES_MAX) err = ERR_TOO_LONG;
    return err;
}

/* For a field that a write would set or increment. */
static inline enum err check_mark(const struct command_context *c, struct key key, struct bytes field)
{
    return c->writes_budget_keys ? ERR_OK : budget_guard_field(c->service, key.name, field);
}

enum err command_members_read(struct command_context *c, struct key key, enum key_type type,
                              struct member_value *members, uint32_t count, struct buffer *text,
                              struct read_result *ret_key)
{
    const struct key_ref ref = command_key_ref(c, key);
    enum err err = check(c, RIGHT_READ, key, members, type == KEY_HASH ? count : 0);
    if (err != ERR_OK) return err;
    err = keyspace_members_read(c->service->keyspace, &ref, type, members, count, text, ret_key);
    command_record_key_read(c, key, ret_key);
    return err;
}

static enum err record_write(struct command_context *c, enum err err, const struct read_result *reading,
                             uint32_t increments)
{
    if (err != ERR_OK) command_audit_refusal(c, err);
    if (err == ERR_OK) stats_add(c->service->stats, STAT_increments, increments);
    if (result_reveals_key(err)) command_depend_on(c, reading->commit);
    return err;
}

enum err command_members_write(struct command_context *c, struct key key, enum key_type type,
                               const struct member_write *write, struct member_value *members, uint32_t count,
                               struct read_result *ret_key)
{
    const struct key_ref ref = command_key_ref(c, key);
    /* SADD reports a wrong type before a long name, so it leaves both checks to the keyspace. */
    const bool checks_names = type == KEY_HASH || (type == KEY_SORTED_SET && write->kind != CHANGE_DELETE);
    enum err err = check(c, RIGHT_WRITE, key, members, checks_names ? count : 0);
    for (uint32_t i = 0; i < count && err == ERR_OK && type == KEY_HASH && write->kind != CHANGE_DELETE; i++)
        err = check_mark(c, key, members[i].name);
    if (err != ERR_OK) return err;
    err = keyspace_members_write(c->service->keyspace, &ref, type, write, members, count, ret_key);
    return record_write(c, err, ret_key, write->kind == CHANGE_ADD ? count : 0);
}

bool command_would_grow_member(const struct command_context *c, struct key key, enum key_type type, struct bytes name,
                               size_t text_len)
{
    const struct key_ref ref = command_key_ref(c, key);
    struct member_value one = { .name = name };
    struct buffer text = { 0 };
    struct read_result reading;
    if (check(c, RIGHT_READ, key, &one, type == KEY_HASH ? 1 : 0) != ERR_OK) return false;
    const enum err err =
        keyspace_members_read(c->service->keyspace, &ref, type, &one, 1, text_len > 0 ? &text : NULL, &reading);
    buffer_release(&text);
    return err == ERR_OK && (!one.exists || text_len > (one.form == VALUE_TEXT ? one.text.len : 0));
}

enum err command_set_move(struct command_context *c, struct key from, struct key to, struct member_value *member)
{
    const struct key_ref from_ref = command_key_ref(c, from), to_ref = command_key_ref(c, to);
    enum err err = command_check_key(c, RIGHT_WRITE, from.name);
    if (err == ERR_OK) err = command_check_key(c, RIGHT_WRITE, to.name);
    if (err != ERR_OK) return err;
    uint64_t commit;
    write_group_begin(c);
    err = keyspace_set_move(c->service->keyspace, &from_ref, &to_ref, member, &commit);
    write_group_end(c);
    return command_conclude_write(c, err, commit, NULL);
}

enum err command_set_pop(struct command_context *c, struct key key, uint64_t count, struct member_page *popped)
{
    const struct key_ref ref = command_key_ref(c, key);
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err != ERR_OK) return err;
    uint64_t commit;
    struct key_job *job;
    const struct set_pop pop = { count, c->service->random, popped };
    err = keyspace_set_pop(c->service->keyspace, &ref, &pop, &commit, &job);
    return command_conclude_write(c, err, commit, job);
}

enum err command_field_add(struct command_context *c, struct key key, struct bytes field, int64_t delta,
                           int64_t *ret_value)
{
    const struct key_ref ref = command_key_ref(c, key);
    struct read_result reading;
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err == ERR_OK) err = field.len > NAME_BYTES_MAX ? ERR_TOO_LONG : check_mark(c, key, field);
    if (err != ERR_OK) return err;
    err = keyspace_field_add(c->service->keyspace, &ref, field, delta, &reading);
    if (err == ERR_OK) *ret_value = reading.value;
    return record_write(c, err, &reading, 1);
}
