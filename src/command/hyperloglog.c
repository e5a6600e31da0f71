/* SPDX-License-Identifier: Apache-2.0 */
#include "command/hyperloglog.h"

static enum err record_read(struct command_context *c, struct key key, enum err err, const struct read_result *reading)
{
    command_record_key_read(c, key, reading);
    return err;
}

enum err command_hll_count(struct command_context *c, struct key key, struct read_result *ret_key)
{
    const struct key_ref ref = command_key_ref(c, key);
    const enum err err = command_check_key(c, RIGHT_READ, key.name);
    return err == ERR_OK ? record_read(c, key, keyspace_hll_count(c->service->keyspace, &ref, ret_key), ret_key) : err;
}

enum err command_hll_read(struct command_context *c, struct key key, struct hll *h, struct read_result *ret_key)
{
    const struct key_ref ref = command_key_ref(c, key);
    const enum err err = command_check_key(c, RIGHT_READ, key.name);
    return err == ERR_OK ? record_read(c, key, keyspace_hll_read(c->service->keyspace, &ref, h, ret_key), ret_key)
                         : err;
}

enum err command_hll_write(struct command_context *c, struct key key, const struct hll_write *write, bool *ret_changed,
                           struct read_result *ret_key)
{
    const struct key_ref ref = command_key_ref(c, key);
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err != ERR_OK) return err;
    err = keyspace_hll_write(c->service->keyspace, &ref, write, ret_changed, ret_key);
    if (err != ERR_OK) command_audit_refusal(c, err);
    if (result_reveals_key(err) || err == ERR_NOT_HLL || err == ERR_CORRUPT_HLL) command_depend_on(c, ret_key->commit);
    return err;
}
