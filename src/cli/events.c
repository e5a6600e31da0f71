/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/events.h"

#include "cli/selection.h"

#include <string.h>

#define LINE_BYTES_MAX (16u << 10) /* a name in JSON has at most 6 KiB */

/* Data without a name counts as selected, so that the caller reports it. */
static bool is_selected(const struct events *e, const json_t *data)
{
    struct counter_shown shown;
    if (!e->selection || !(counter_read(data, &shown) || hash_read(data, &shown))) return true;
    return selection_matches(e->selection, shown.name);
}

static void take_data(struct events *e, const char *data, size_t len)
{
    const bool is_hash = strcmp(e->event, "hash") == 0;
    if (strcmp(e->event, "resync") == 0 && e->resync) e->resync(e->context);
    if (is_hash ? e->skipped_hash : strcmp(e->event, "value") != 0) return;
    json_t *key = json_loadb(data, len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
    if (is_hash)
        e->skipped_hash = is_selected(e, key);
    else if (is_selected(e, key))
        e->value(e->context, key);
    json_decref(key);
}

/* Copies what follows the field's name, if the line is that field and the text fits. */
static bool take_field(const char *line, const char *field, char *ret_text, size_t cap)
{
    const size_t len = strlen(field);
    if (strncmp(line, field, len) != 0 || strlen(line + len) >= cap) return false;
    memcpy(ret_text, line + len, strlen(line + len) + 1);
    return true;
}

/* An event's data is its last line here, as our server writes it. */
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

enum err events_path(const struct options *o, struct buffer *ret_path)
{
    buffer_text(ret_path, "/v1/watch");
    for (int i = 0; i < selection_count(o); i++) {
        const struct selector s = selection_at(o, i);
        buffer_text(ret_path, i > 0 ? "&" : "?");
        buffer_text(ret_path, s.literal_kind == LITERAL_NAME && !s.pattern ? "name=" : "prefix=");
        client_escape(ret_path, selector_prefix(&s));
    }
    buffer_u8(ret_path, '\0');
    return buffer_end(ret_path);
}
