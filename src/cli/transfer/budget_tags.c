/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/budget_tags.h"

#include "command/budget/ended_step.h"
#include "resp/script/source.h"

/* Each value of a request starts with a digest of its budgets' keys (command/budget/record.c). This is that of one. */
static struct script_id digest_of(struct bytes name)
{
    char keys[2 * NAME_BYTES_MAX], *end = keys;
    for (enum budget_part part = 0; part <= PART_SUMS; part++)
        end = stpcpy(stpcpy(mempcpy(end, name.ptr, name.len), part_suffixes[part]), "\n");
    return script_id_of(bytes_of(keys, (size_t)(end - keys) - 1));
}

static bool has_digest(struct bytes value, struct bytes name)
{
    return value.len >= DIGEST_BYTES && memcmp(value.ptr, digest_of(name).hex, DIGEST_BYTES) == 0;
}

void budget_tags_find_unmarked(struct budget_set *set, const struct row *row)
{
    for (struct budget_key split = { 0 }; row->type == DATA_HASH && budget_key_next(row->name, &split);) {
        if (split.part == PART_REQUEST && !budget_has_tag(split.name) && has_digest(row->text, split.name))
            budget_set_declare(set, row->db, split.name);
    }
}

/* Returns `text` with braces in `name`, which is a part of it. */
static struct bytes add_tag(struct bytes text, struct bytes name, uint64_t parts, struct buffer *room)
{
    const size_t start = (size_t)(name.ptr - text.ptr);
    size_t len = 0;
    while (len < name.len && (name.ptr[len] != ':' || --parts > 0)) len++;
    buffer_clear(room);
    buffer_bytes(room, bytes_of(text.ptr, start));
    buffer_u8(room, '{');
    buffer_bytes(room, bytes_of(name.ptr, len));
    buffer_u8(room, '}');
    buffer_bytes(room, bytes_after(text, start + len));
    return room->failed ? text : buffer_view(room);
}

/* A hold or a credit is a word and then the key of its request. Returns the budget's name in that key, if there is one.
 * The longest name of a known budget wins, or else the shortest. */
static struct bytes first_budget_of(const struct budget_set *set, uint32_t db, struct bytes field)
{
    struct bytes name = { 0 };
    (void)bytes_take_until(&field, ' ');
    for (struct budget_key split = { 0 }; budget_key_next(field, &split);) {
        if (split.part == PART_REQUEST && (name.len == 0 || budget_set_has(set, db, split.name))) name = split.name;
    }
    return name;
}

static void rename_row(struct budget_tagger *t, const struct budget_set *set, struct bytes old_name,
                       struct dump_row *row)
{
    const enum budget_part part = dump_row_part(row);
    if (part == PART_ENTRIES || part == PART_SUMS) {
        const struct bytes first = first_budget_of(set, t->budget.db, row->field);
        if (first.len > 0 && !budget_has_tag(first)) row->field = add_tag(row->field, first, t->parts, &t->text);
    } else if (part == PART_REQUEST && has_digest(row->value, old_name)) {
        buffer_clear(&t->text);
        buffer_bytes(&t->text, bytes_of(digest_of(t->budget.name).hex, DIGEST_BYTES));
        buffer_bytes(&t->text, bytes_after(row->value, DIGEST_BYTES));
        row->value = buffer_view(&t->text);
    } else {
        t->shares_requests |= part == PART_REQUEST;
    }
}

enum err budget_tagger_rename(struct budget_tagger *t, const struct budget_set *set, const struct whole_budget *from)
{
    const struct bytes name = add_tag(from->name, from->name, t->parts, &t->name);
    if (t->name.failed) return ERR_NOMEM;
    if (name.len > BUDGET_NAME_BYTES_MAX) return ERR_TOO_LONG;
    if (budget_set_has(set, from->db, name)) return ERR_EXISTS;
    whole_budget_begin(&t->budget, from->db, name);
    t->shares_requests = false;
    struct reader rows = reader_of(buffer_view(&from->rows));
    for (struct dump_row row; dump_row_next(&rows, &row);) {
        rename_row(t, set, from->name, &row);
        if (t->text.failed) return ERR_NOMEM;
        whole_budget_add(&t->budget, &row);
    }
    return whole_budget_end(&t->budget) ? ERR_OK : ERR_NOMEM;
}

void budget_tagger_release(struct budget_tagger *t)
{
    whole_budget_release(&t->budget);
    buffer_release(&t->name);
    buffer_release(&t->text);
}
