/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/ownership.h"

#include "command/budget/run.h"
#include "command/data_type.h"

bool budget_exists(struct command_context *c, struct bytes name)
{
    if (name.len == 0 || name.len > BUDGET_NAME_BYTES_MAX || !budget_is_permitted(c, name)) return false;
    struct key_room room;
    struct read_result hash = { 0 };
    struct member_value marks[] = { { .name = bytes_of_text("version") }, { .name = bytes_of_text("cap") } };
    const struct key_ref sums = command_key_ref(c, command_lock_key(c, name_join(name, ":sums", &room)));
    const enum err err = keyspace_members_read(c->service->keyspace, &sums, KEY_HASH, marks, 2, NULL, &hash);
    command_depend_on(c, hash.commit);
    return err == ERR_OK && (marks[0].exists || marks[1].exists);
}

bool budget_owns_key(struct command_context *c, struct bytes key, const struct read_result *reading)
{
    if (reading->exists && data_type_of_key(reading) == DATA_STRING) return false;
    for (struct budget_key split = { 0 }; budget_key_next(key, &split);) {
        const bool fits = !reading->exists || reading->type == budget_part_type(split.part);
        if (fits && budget_exists(c, split.name)) return true;
    }
    return !reading->exists && budget_exists(c, key);
}
