/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_table.h"

const char *const import_state_names[IMPORT_STATES] = { "created", "updated", "unchanged", "uncredited", "skipped" };

struct import_row *budget_table_add(struct budget_table *t, uint64_t line, const struct import_values *values)
{
    const struct import_row row = { .line = line, .values_at = t->text.len };
    for (size_t i = 0; i < BUDGET_VALUES; i++) buffer_string(&t->text, values->items[i]);
    buffer_string(&t->text, values->first_start);
    buffer_string(&t->text, values->obstacle);
    if (t->text.failed) return NULL;
    buffer_bytes(&t->storage, bytes_of(&row, sizeof row));
    if (t->storage.failed) return NULL;
    t->rows = (void *)t->storage.ptr;
    return &t->rows[t->count++];
}

bool budget_table_refuse(struct budget_table *t, struct import_row *row, const char *reason)
{
    const size_t at = t->text.len;
    buffer_bytes(&t->text, bytes_of(reason, strlen(reason) + 1));
    if (t->text.failed) return false;
    row->outcome = IMPORT_REFUSED;
    row->refusal_at = at;
    return true;
}

struct import_values budget_table_values(const struct budget_table *t, const struct import_row *row)
{
    struct import_values values;
    struct reader text = reader_of(bytes_after(buffer_view(&t->text), row->values_at));
    for (size_t i = 0; i < BUDGET_VALUES; i++) values.items[i] = reader_string(&text, t->text.len);
    values.first_start = reader_string(&text, t->text.len);
    values.obstacle = reader_string(&text, t->text.len);
    return values;
}

const char *budget_table_refusal(const struct budget_table *t, const struct import_row *row)
{
    REQUIRE(row->outcome == IMPORT_REFUSED);
    return (const char *)t->text.ptr + row->refusal_at;
}

void budget_table_release(struct budget_table *t)
{
    buffer_release(&t->storage);
    buffer_release(&t->text);
    *t = (struct budget_table){ 0 };
}
