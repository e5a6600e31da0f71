/* SPDX-License-Identifier: Apache-2.0 */
#include "command/ledger/settings.h"

#include "command/reserved.h"

#define SETTINGS_KEY RESERVED_KEY("settings")
#define CONSUMER_FIELD "consumer"
#define CHECKPOINT_FIELD "checkpoint"
#define CONSUMER_MARK '='

const char *const ledger_when_full_names[WHEN_FULL_COUNT] = { "summarize", "refuse" };

enum { IS_ENABLED, WHEN_FULL, SINCE, ENABLED_AT, FIELDS };

static void name_fields(struct member_value fields[FIELDS])
{
    static const char *const names[FIELDS] = { "enabled", "when_full", "since", "enabled_at" };
    for (size_t i = 0; i < FIELDS; i++) fields[i].name = bytes_of_text(names[i]);
}

/* False if a client of release 0.8.0 has used the key's name for another type. */
static bool read_integers(struct command_context *c, struct member_value *fields, uint32_t count)
{
    const struct key_ref key = ledger_key(c, SETTINGS_KEY);
    struct read_result hash = { 0 };
    const enum err err = keyspace_members_read(c->service->keyspace, &key, KEY_HASH, fields, count, NULL, &hash);
    command_depend_on(c, hash.commit);
    return err == ERR_OK;
}

static enum err write_integers(struct command_context *c, struct member_value *fields, uint32_t count)
{
    return reserved_write(c, ledger_key(c, SETTINGS_KEY), KEY_HASH, (struct member_write){ .kind = CHANGE_SET }, fields,
                          count);
}

struct ledger_settings ledger_settings_read(struct command_context *c)
{
    struct member_value fields[FIELDS] = { 0 };
    name_fields(fields);
    if (!read_integers(c, fields, FIELDS)) return (struct ledger_settings){ .when_full = WHEN_FULL_REFUSE };
    const bool summarizes = fields[WHEN_FULL].exists && fields[WHEN_FULL].value == WHEN_FULL_SUMMARIZE;
    return (struct ledger_settings){ fields[IS_ENABLED].value != 0, summarizes ? WHEN_FULL_SUMMARIZE : WHEN_FULL_REFUSE,
                                     fields[SINCE].value, fields[ENABLED_AT].value };
}

lock_set ledger_settings_lock(const struct command_context *c)
{
    return command_lock_of(c, ledger_key(c, SETTINGS_KEY).hash);
}

enum err ledger_settings_write(struct command_context *c, const struct ledger_settings *settings)
{
    struct member_value fields[FIELDS] = { [IS_ENABLED] = { .value = settings->is_enabled },
                                           [WHEN_FULL] = { .value = settings->when_full },
                                           [SINCE] = { .value = settings->since_ms },
                                           [ENABLED_AT] = { .value = settings->enabled_ms } };
    name_fields(fields);
    return write_integers(c, fields, FIELDS);
}

struct ledger_consumer ledger_consumer_read(struct command_context *c)
{
    struct ledger_consumer consumer = { 0 };
    struct buffer room = { 0 };
    struct bytes name;
    if (reserved_read_field(c, ledger_key(c, SETTINGS_KEY), bytes_of_text(CONSUMER_FIELD), &room, &name) != ERR_OK)
        name = bytes_of_text("=\xff"); /* JSON has no such text */
    if (bytes_take_byte(&name, CONSUMER_MARK)) consumer.len = lesser(name.len, CONSUMER_BYTES_MAX);
    if (consumer.len > 0) memcpy(consumer.name, name.ptr, consumer.len);
    buffer_release(&room);
    return consumer;
}

/* The mark keeps a name such as 7 from being stored as a number. */
enum err ledger_consumer_write(struct command_context *c, struct bytes name)
{
    uint8_t value[1 + CONSUMER_BYTES_MAX] = { CONSUMER_MARK };
    memcpy(value + 1, name.ptr, name.len);
    return reserved_write_field(c, ledger_key(c, SETTINGS_KEY), bytes_of_text(CONSUMER_FIELD),
                                bytes_of(value, 1 + name.len), 0);
}

int64_t ledger_checkpoint_read(struct command_context *c)
{
    struct member_value field = { .name = bytes_of_text(CHECKPOINT_FIELD) };
    return read_integers(c, &field, 1) ? field.value : 0;
}

enum err ledger_checkpoint_write(struct command_context *c, int64_t checkpoint)
{
    return write_integers(c, &(struct member_value){ .name = bytes_of_text(CHECKPOINT_FIELD), .value = checkpoint }, 1);
}
