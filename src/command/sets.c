/* SPDX-License-Identifier: Apache-2.0 */
#include "command/sets.h"

#include "command/jobs.h"
#include "command/write_group.h"

enum err command_set_contains(struct command_context *c, struct key key, struct member_value *members, uint32_t count,
                              struct read_result *ret_set)
{
    const struct key_ref ref = command_key_ref(c, key);
    enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err != ERR_OK) return err;
    err = keyspace_set_contains(c->service->keyspace, &ref, members, count, ret_set);
    command_record_key_read(c, ret_set);
    return err;
}

enum err command_set_write(struct command_context *c, struct key key, const struct set_write *write,
                           struct member_value *members, uint32_t count, struct read_result *ret_set)
{
    const struct key_ref ref = command_key_ref(c, key);
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err != ERR_OK) return err;
    err = keyspace_set_write(c->service->keyspace, &ref, write, members, count, ret_set);
    if (err != ERR_OK) command_audit_refusal(c, err);
    if (result_reveals_key(err)) command_depend_on(c, ret_set->commit);
    return err;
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

bool command_would_create_set_member(const struct command_context *c, struct key key, struct bytes member)
{
    const struct key_ref ref = command_key_ref(c, key);
    struct member_value one = { .name = member };
    struct read_result set;
    return command_check_key(c, RIGHT_READ, key.name) == ERR_OK &&
           keyspace_set_contains(c->service->keyspace, &ref, &one, 1, &set) == ERR_OK && !one.exists;
}
