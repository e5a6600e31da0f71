/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/whole_budget.h"

#include "command/budget_guard.h"
#include "command/glob.h"

void whole_budget_begin(struct whole_budget *b, uint32_t db, struct bytes name)
{
    *b = (struct whole_budget){ db, name, .rows = b->rows, .version = b->version };
    buffer_clear(&b->rows);
    buffer_clear(&b->version);
}

void whole_budget_add(struct whole_budget *b, const struct dump_row *row)
{
    const bool is_mark = field_is_among(row->field, budget_marks) && dump_row_part(row) == PART_SUMS;
    if (dump_row_is_local(row) || dump_row_is_sum(row, BUDGET_ROWS_FIELD)) return; /* release 0.9.0 stores the latter */
    dump_row_write(dump_row_is_sum(row, "version") ? &b->version : &b->rows, row);
    b->is_marked |= is_mark;
    b->count++;
}

bool whole_budget_end(struct whole_budget *b)
{
    buffer_bytes(&b->rows, buffer_view(&b->version));
    return !b->rows.failed && !b->version.failed;
}

void whole_budget_release(struct whole_budget *b)
{
    buffer_release(&b->rows);
    buffer_release(&b->version);
}

static enum data_type type_of_part(enum budget_part part, struct bytes value)
{
    if (part == PART_SPENT) return data_type_of_form(value_of_bytes(value).form);
    return budget_part_type(part) == KEY_HASH ? DATA_HASH : DATA_ZSET;
}

static bool emit_row(const struct whole_budget *b, const struct dump_row *from, row_consumer *consume, void *context)
{
    struct dump_key_room room;
    struct row row = { .type = type_of_part(dump_row_part(from), from->value),
                       .name = dump_row_key(from, b->name, &room),
                       .field = from->field,
                       .expires_at_ms = from->expires_at_ms,
                       .db = b->db,
                       .has_db = true };
    row_set_value(&row, from->value);
    return consume(context, &row);
}

bool whole_budget_emit(const struct whole_budget *b, row_consumer *consume, void *context)
{
    char digits[INT128_TEXT_BYTES];
    struct dump_row row = { bytes_of_text(part_suffixes[PART_SUMS]), bytes_of_text(BUDGET_ROWS_FIELD),
                            bytes_of_text(int128_text(b->count, digits)), 0 };
    bool ok = emit_row(b, &row, consume, context);
    for (struct reader rows = reader_of(buffer_view(&b->rows)); ok && dump_row_next(&rows, &row);)
        ok = emit_row(b, &row, consume, context);
    return ok;
}

bool budget_is_selected(const char *match, data_types types, struct bytes name)
{
    struct budget_key_room room;
    if (types && !data_types_have(types, DATA_HASH)) return false;
    return !match || glob_match_exactly(bytes_of_text(match), name) ||
           glob_match_exactly(bytes_of_text(match), budget_part_key(name, PART_SUMS, &room));
}

bool budget_has_tag(struct bytes name)
{
    const struct bytes rest = bytes_after(name, lesser(bytes_find(name, "{") + 1, name.len));
    const size_t len = bytes_find(rest, "}");
    return len > 0 && len < rest.len;
}

bool budget_part_has_type(enum budget_part part, enum data_type type)
{
    if (part == PART_SPENT) return type == DATA_COUNTER || type == DATA_DECIMAL;
    return type == type_of_part(part, bytes_of(NULL, 0));
}

bool field_is_among(struct bytes field, const char *const *names)
{
    while (*names && !bytes_equal(field, bytes_of_text(*names))) names++;
    return *names != NULL;
}

bool row_counts_budget(const struct row *row)
{
    return row->type == DATA_HASH && bytes_equal(row->field, bytes_of_text(BUDGET_ROWS_FIELD)) &&
           budget_name_of_sums(row->name).len > 0;
}
