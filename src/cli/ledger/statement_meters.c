/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/statement_meters.h"

#include "base/alloc.h"

#include <stdlib.h>

struct meter_sum {
    const char *name; /* a key of `indexes` */
    decimal amount;
};

/* NULL without memory. */
static struct meter_sum *find_sum(struct statement_meters *m, const char *name)
{
    const json_t *index = json_object_get(m->indexes, name);
    if (index) return &m->items[json_integer_value(index)];
    if (!m->indexes) m->indexes = json_object();
    if (mem_reserve(&m->items, &m->cap, m->count + 1, sizeof *m->items) != ERR_OK ||
        json_object_set_new(m->indexes, name, json_integer(m->count)) != 0)
        return NULL;
    m->items[m->count] = (struct meter_sum){ .name = json_object_iter_key(json_object_iter_at(m->indexes, name)) };
    return &m->items[m->count++];
}

bool statement_meters_add(struct statement_meters *m, struct row_source *source, const struct lineage_row *row,
                          const json_t *meters)
{
    for (size_t i = 0; i < json_array_size(meters) && lineage_row_is_counted(row); i++) {
        const char *name = json_string_value(json_object_get(json_array_get(meters, i), "name"));
        const char *text = json_string_value(json_object_get(json_array_get(meters, i), "amount"));
        decimal amount;
        if (!name || !text || !ledger_amount_parse(bytes_of_text(text), &amount)) return false;
        struct meter_sum *sum = find_sum(m, name);
        if (sum)
            rows_add(source, &sum->amount, row->summary.type == ENTRY_REFUND ? -amount : amount);
        else
            rows_fail(source, ERR_NOMEM);
    }
    return true;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct meter_sum *)a)->name, ((const struct meter_sum *)b)->name);
}

void statement_meters_print(struct statement_meters *m, struct ledger_report *r)
{
    if (m->count > 0) qsort(m->items, m->count, sizeof *m->items, by_name);
    for (uint32_t i = 0; i < m->count; i++) {
        ledger_report_stored_text(r, m->items[i].name);
        ledger_report_word(r, ledger_amount_text(m->items[i].amount).text);
    }
}

void statement_meters_release(struct statement_meters *m)
{
    mem_free(m->items);
    json_decref(m->indexes);
}
