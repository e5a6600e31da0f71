/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/budget_probe.h"

#include "command/budget_guard.h"

static bool next_split(struct bytes key, bool needs_tag, struct budget_key *split)
{
    while (key.len <= NAME_BYTES_MAX && budget_key_is_possible(key) && budget_key_next(key, split)) {
        if (!needs_tag || budget_has_tag(split->name)) return true;
    }
    return false;
}

static void request_fields(struct pipeline *p, struct bytes key, const char *const *names)
{
    size_t count = 0;
    while (names[count]) count++;
    pipeline_key_command(p, "HMGET", 1 + count, key);
    for (size_t i = 0; i < count; i++) pipeline_text(p, names[i]);
}

/* False also for a key of another type, or one that the user may not read. */
static bool read_any_field(struct pipeline *p)
{
    const redisReply *reply = pipeline_read(p);
    for (size_t i = 0; reply && i < reply->elements; i++)
        if (reply->element[i]->type == REDIS_REPLY_STRING) return true;
    return false;
}

void budget_probe_request(struct pipeline *p, struct bytes key, bool needs_tag)
{
    struct budget_key_room room;
    for (struct budget_key split = { 0 }; next_split(key, needs_tag, &split);) {
        request_fields(p, budget_part_key(split.name, PART_SUMS, &room), budget_marks);
        pipeline_key_command(p, split.part == PART_SPENT ? "GETRANGE" : "TYPE", split.part == PART_SPENT ? 3 : 1, key);
        if (split.part == PART_SPENT) {
            pipeline_integer(p, 0);
            pipeline_integer(p, DECIMAL_TEXT_BYTES_MAX);
        }
        if (split.part == PART_REQUEST) request_fields(p, key, budget_request_fields);
    }
}

/* Whether the key is missing, or holds what a budget stores there. */
static bool read_fit(struct pipeline *p, enum budget_part part)
{
    const redisReply *reply = pipeline_read(p);
    const bool is_text = reply && (reply->type == REDIS_REPLY_STRING || reply->type == REDIS_REPLY_STATUS);
    const struct bytes text = is_text ? redis_reply_bytes(reply) : bytes_of(NULL, 0);
    if (part == PART_SPENT) return is_text && (text.len == 0 || value_of_bytes(text).form != VALUE_TEXT);
    enum data_type type;
    const bool is_missing = bytes_equal(text, bytes_of_text("none"));
    const bool has_type = data_type_parse(text, &type) && budget_part_has_type(part, type);
    return (part == PART_REQUEST ? read_any_field(p) : has_type) || is_missing;
}

struct budget_key budget_probe_read(struct pipeline *p, struct bytes key, bool needs_tag)
{
    struct budget_key owner = { 0 };
    for (struct budget_key split = { 0 }; next_split(key, needs_tag, &split);) {
        const bool exists = read_any_field(p);
        if (read_fit(p, split.part) && exists) owner = split;
    }
    return owner;
}
