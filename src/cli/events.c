/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/events.h"

#include "cli/selection.h"
#include "cli/shard_set.h"
#include "node/routing.h"

#include <string.h>

#define LINE_BYTES_MAX (16u << 10) /* a name and a value in JSON have at most 6 KiB each */

/* Data without a name counts as selected, so that the caller reports it. */
static bool is_selected(const struct events *e, const json_t *data)
{
    uint8_t room[NAME_BYTES_MAX];
    struct bytes name;
    return !e->selection || !ask_bytes(data, "name", room, &name) || selection_matches(e->selection, name);
}

static void take_data(struct events *e, const char *data, size_t len)
{
    bool *skipped = strcmp(e->event, "hash") == 0      ? &e->skipped_hash
                    : strcmp(e->event, "skipped") == 0 ? &e->skipped_other
                                                       : NULL;
    if (strcmp(e->event, "resync") == 0 && e->resync) e->resync(e->context);
    if (skipped ? *skipped : strcmp(e->event, "value") != 0 && strcmp(e->event, "key") != 0) return;
    json_t *key = json_loadb(data, len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
    if (skipped)
        *skipped = is_selected(e, key);
    else if (is_selected(e, key))
        e->value(e->context, key);
    json_decref(key);
}

/* Copies the field's value, if the line holds that field and the value fits. */
static bool take_field(const char *line, const char *field, char *ret_text, size_t cap)
{
    const size_t len = strlen(field);
    if (strncmp(line, field, len) != 0 || strlen(line + len) >= cap) return false;
    memcpy(ret_text, line + len, strlen(line + len) + 1);
    return true;
}

/* Relies on the server writing an event's data as its last line. */
static void take_line(struct events *e)
{
    const char *line = (const char *)e->line.ptr;
    if (line[0] == '\0') e->event[0] = '\0';
    if (take_field(line, "event: ", e->event, sizeof e->event)) return;
    if (take_field(line, "id: ", e->id, sizeof e->id)) return;
    if (strncmp(line, "data: ", 6) == 0) take_data(e, line + 6, strlen(line + 6));
}

bool events_take(struct events *e, struct bytes part)
{
    for (size_t i = 0; i < part.len; i++) {
        const bool is_end = part.ptr[i] == '\n';
        buffer_u8(&e->line, is_end ? 0 : part.ptr[i]);
        if (e->line.failed || e->line.len > LINE_BYTES_MAX) return false;
        if (!is_end) continue;
        take_line(e);
        buffer_clear(&e->line);
    }
    return true;
}

static bool is_one_name(const struct selector *s)
{
    return s->literal_kind == LITERAL_NAME && !s->pattern;
}

static bool concerns_shard(const struct options *o, struct selector s)
{
    if (!o->shard || !is_one_name(&s)) return true;
    const uint32_t slot = routing_key_slot(s.literal);
    return slot >= o->shard->first && slot <= o->shard->last;
}

bool events_concern_shard(const struct options *o)
{
    for (int i = 0; i < selection_count(o); i++) {
        if (concerns_shard(o, selection_at(o, i))) return true;
    }
    return false;
}

const char *events_path(const struct options *o, struct buffer *ret_path)
{
    buffer_text(ret_path, "/v1/watch");
    for (int i = 0, written = 0; i < selection_count(o); i++) {
        const struct selector s = selection_at(o, i);
        if (!concerns_shard(o, s)) continue;
        buffer_text(ret_path, written++ > 0 ? "&" : "?");
        buffer_text(ret_path, is_one_name(&s) ? "name=" : "prefix=");
        client_escape(ret_path, selector_prefix(&s));
    }
    if (o->types) buffer_text(ret_path, "&types=");
    data_types_write(ret_path, o->types);
    return ask_path(ret_path);
}
