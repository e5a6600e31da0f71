/* SPDX-License-Identifier: Apache-2.0 */
#include "command/sorted_sets.h"

#include "command/jobs.h"

static enum err record_read(struct command_context *c, struct key key, enum err err, const struct read_result *set)
{
    if (err != ERR_PARTIAL) command_record_key_read(c, key, set);
    return err;
}

enum err command_range_locate(struct command_context *c, struct key key, const struct sorted_range *range,
                              struct rank_span *ret_span, struct read_result *ret_set)
{
    const struct key_ref ref = command_key_ref(c, key);
    const enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err != ERR_OK) return err;
    return record_read(c, key, keyspace_range_locate(c->service->keyspace, &ref, range, ret_span, ret_set), ret_set);
}

enum err command_range_read(struct command_context *c, struct key key, const struct sorted_range *range,
                            struct scored_page *page, struct read_result *ret_set)
{
    const struct key_ref ref = command_key_ref(c, key);
    const enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err != ERR_OK) return err;
    return record_read(c, key, keyspace_range_read(c->service->keyspace, &ref, range, page, ret_set), ret_set);
}

bool command_sort_step(const struct command_context *c, struct key key)
{
    const struct key_ref ref = command_key_ref(c, key);
    return keyspace_sort_step(c->service->keyspace, &ref);
}

enum err command_range_remove(struct command_context *c, struct key key, const struct sorted_range *range, bool pops,
                              struct scored_page *page)
{
    const struct key_ref ref = command_key_ref(c, key);
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err != ERR_OK) return err;
    uint64_t commit;
    struct key_job *job;
    const enum range_removal kind = !pops ? RANGE_REMOVE : command_may_lack_writes(c) ? RANGE_POP_LIVE : RANGE_POP;
    err = keyspace_range_remove(c->service->keyspace, &ref, range, kind, page, &commit, &job);
    return command_conclude_write(c, err, commit, job);
}
