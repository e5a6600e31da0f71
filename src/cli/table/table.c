/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/table.h"

#include "os/text.h"

#include <stdarg.h>
#include <stdio.h>

#define LISTED_BYTES_MAX 4096

void table_close(struct table *t)
{
    buffer_release(&t->titles);
    json_cells_release(&t->json);
    seen_release(&t->seen);
}

bool table_fail(struct table *t, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(t->error, sizeof t->error, format, args);
    va_end(args);
    return false;
}

__attribute__((format(printf, 4, 0))) static void describe(char message[TABLE_ERROR_BYTES], const char *what,
                                                           struct bytes text, const char *format, va_list args)
{
    char shown[TABLE_SHOWN_BYTES];
    text_show(text, shown, sizeof shown);
    snprintf(message, TABLE_ERROR_BYTES, "%s \"%s\" ", what, shown);
    vsnprintf(message + strlen(message), TABLE_ERROR_BYTES - strlen(message), format, args);
}

bool table_reject(struct table *t, const char *what, struct bytes text, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    describe(t->error, what, text, format, args);
    va_end(args);
    return false;
}

bool table_lack_memory(struct table *t)
{
    t->must_stop = true;
    return table_fail(t, "%s", err_text(ERR_NOMEM));
}

void table_warn(struct table *t, enum table_warning kind, const char *what, struct bytes text, const char *format, ...)
{
    char message[TABLE_ERROR_BYTES];
    va_list args;
    if (!t->options.tell || t->is_skipped || t->warned & UINT64_C(1) << kind) return;
    t->warned |= UINT64_C(1) << kind;
    va_start(args, format);
    describe(message, what, text, format, args);
    va_end(args);
    t->options.tell(t, NULL, bytes_of_text(message));
}

const char *table_title_noun(const struct table *t)
{
    return t->format == FILE_JSONL ? "the member" : "the column";
}

void table_note_titles(struct table *t, struct cells row)
{
    struct buffer *out = &t->titles;
    buffer_clear(out);
    for (size_t i = 0; i < row.count && out->len < LISTED_BYTES_MAX; i++) {
        char shown[TABLE_SHOWN_BYTES];
        text_show(text_trim(row.items[i].title), shown, sizeof shown);
        if (row.items[i].kind != CELL_OTHER) buffer_printf(out, "%s\"%s\"", out->len > 0 ? ", " : "", shown);
    }
}

struct table *table_with_titles(struct table *t)
{
    if (t->has_listed_titles || !t->options.tell || t->titles.len == 0 || t->is_skipped) return t;
    t->options.tell(t, "columns found", buffer_view(&t->titles));
    t->has_listed_titles = true;
    return t;
}
