/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/budget_set.h"

#include "command/budget/words.h"
#include "command/budget_guard.h"
#include "command/score_text.h"
#include "os/clock.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define REASON_BYTES 256

enum { NAME_OF_BUDGET = 0, NAME_OF_REQUEST = DATABASES }; /* with the database, the seeds of the table's hashes */
enum { HELD_HAS_DB = 1, HELD_IS_ITEM = 2 };

struct held_row {
    size_t offset;   /* in set->rows */
    uint32_t budget; /* its number; 0: none */
};

/* --- Names --- */

static uint32_t number_of(const struct budget_set *set, uint32_t seed, struct bytes name)
{
    return seen_get(&set->names, seen_hash(name, seed)).value;
}

/* Returns whether the name is new. */
static bool add_name(struct budget_set *set, uint32_t seed, struct bytes name, uint32_t number)
{
    return seen_add(&set->names, seen_hash(name, seed), 1, number).line == 0;
}

void budget_set_declare(struct budget_set *set, uint32_t db, struct bytes name)
{
    set->count += add_name(set, NAME_OF_BUDGET + db, name, set->count + 1);
}

bool budget_set_has(const struct budget_set *set, uint32_t db, struct bytes name)
{
    return number_of(set, NAME_OF_BUDGET + db, name) > 0;
}

/* Like budget_key_next, but only for the parts that have the row's type. */
static bool next_split(const struct row *row, struct budget_key *split)
{
    while (budget_key_next(row->name, split)) {
        if (budget_part_has_type(split->part, row->type)) return true;
    }
    return false;
}

bool budget_set_wants(const struct row *row)
{
    return budget_key_is_possible(row->name) && next_split(row, &(struct budget_key){ 0 });
}

struct bytes budget_set_owner(const struct budget_set *set, const struct row *row)
{
    struct bytes owner = { 0 };
    for (struct budget_key split = { 0 }; next_split(row, &split);) {
        const bool fits = split.part != PART_REQUEST || number_of(set, NAME_OF_REQUEST + row->db, row->name) > 0;
        if (fits && budget_set_has(set, row->db, split.name)) owner = split.name;
    }
    return owner;
}

/* --- Holding rows --- */

static void hold(struct budget_set *set, const struct row *row, enum row_choice choice)
{
    char digits[INT128_TEXT_BYTES];
    const struct held_row held = { set->rows.len, 0 };
    buffer_bytes(&set->index, bytes_of(&held, sizeof held));
    buffer_u8(&set->rows, (uint8_t)choice);
    buffer_u8(&set->rows, (uint8_t)row->type);
    buffer_u8(&set->rows, (uint8_t)row->db);
    buffer_u8(&set->rows, (row->has_db ? HELD_HAS_DB : 0) | (row->is_item ? HELD_IS_ITEM : 0));
    buffer_varint(&set->rows, row->line);
    buffer_varint(&set->rows, (uint64_t)row->expires_at_ms);
    buffer_varint(&set->rows, (uint64_t)row->ttl_ms);
    buffer_string(&set->rows, row->name);
    buffer_string(&set->rows, row->field);
    buffer_string(&set->rows, row_value(row, digits));
    if (set->first_line == 0 && choice != ROW_SKIPPED) set->first_line = row->line;
}

static enum row_choice read_held(const struct budget_set *set, const struct held_row *held, struct row *ret_row)
{
    struct reader r = reader_of(bytes_after(buffer_view(&set->rows), held->offset));
    const enum row_choice choice = reader_u8(&r);
    *ret_row = (struct row){ .type = reader_u8(&r) };
    ret_row->db = reader_u8(&r);
    const uint8_t flags = reader_u8(&r);
    ret_row->has_db = flags & HELD_HAS_DB;
    ret_row->is_item = flags & HELD_IS_ITEM;
    ret_row->line = reader_varint(&r);
    ret_row->expires_at_ms = (int64_t)reader_varint(&r);
    ret_row->ttl_ms = (int64_t)reader_varint(&r);
    ret_row->name = reader_string(&r, SIZE_MAX);
    ret_row->field = reader_string(&r, SIZE_MAX);
    row_set_value(ret_row, reader_string(&r, SIZE_MAX));
    REQUIRE(!r.failed);
    return choice;
}

void budget_set_add(struct budget_set *set, const struct row *row, enum row_choice choice)
{
    bool is_needed = choice == ROW_SELECTED;
    for (struct budget_key split = { 0 }; next_split(row, &split);) {
        is_needed |= budget_is_selected(set->match, set->types, split.name);
        if (split.part == PART_SUMS && (field_is_among(row->field, budget_marks) || row_counts_budget(row)))
            budget_set_declare(set, row->db, split.name);
        if (split.part == PART_REQUEST && field_is_among(row->field, budget_request_fields))
            (void)add_name(set, NAME_OF_REQUEST + row->db, row->name, 1);
    }
    if (is_needed) hold(set, row, choice);
}

/* --- Whole budgets --- */

struct assembly {
    struct whole_budget budget;
    uint64_t rows, skipped;
    bool has_row_count;
    int64_t row_count;        /* as the export has written it */
    int64_t credits, entries; /* as NAME:sums counts them, and as NAME:entries has them */
    char reason[REASON_BYTES];
};

/* Files of earlier releases lack the number of rows. But credits are never removed, so their number shows whether the
 * export has left out the sorted sets. */
static void count_credits(struct assembly *a, const struct dump_row *row)
{
    struct bytes words = row->value;
    double score;
    if (dump_row_is_sum(row, "credits") && !word_take_integer(&words, &a->credits)) a->credits = 0;
    if (dump_row_part(row) == PART_ENTRIES && score_parse(row->value, &score)) a->entries += score == INFINITY;
}

/* As after the column `text` was emptied. Other fields of NAME:sums may be empty. */
static bool lacks_text(const struct dump_row *row)
{
    return row->value.len == 0 &&
           (dump_row_part(row) >= PART_ENDED || dump_row_is_sum(row, "credits") || dump_row_is_sum(row, "terms"));
}

static void assemble_row(struct assembly *a, const struct row *row)
{
    char digits[INT128_TEXT_BYTES];
    if (row_counts_budget(row)) {
        a->has_row_count = true;
        a->row_count = row->value;
        return;
    }
    const struct dump_row part = { bytes_after(row->name, a->budget.name.len), row->field, row_value(row, digits),
                                   row->ttl_ms > 0 ? (int64_t)(clock_wall_us() / 1000) + row->ttl_ms
                                                   : row->expires_at_ms };
    const char *reason = lacks_text(&part) ? "the text is missing" : dump_row_check(&part, a->budget.name);
    if (reason && row->line == 0) snprintf(a->reason, sizeof a->reason, "%s", reason);
    if (reason && row->line > 0)
        snprintf(a->reason, sizeof a->reason, "in %s %" PRIu64 ", %s", table_unit(row->is_item), row->line, reason);
    count_credits(a, &part);
    whole_budget_add(&a->budget, &part);
}

static bool is_complete(struct assembly *a)
{
    if (a->has_row_count && (uint64_t)a->row_count != a->budget.count)
        snprintf(a->reason, sizeof a->reason,
                 "the input has %" PRIu64 " of its rows, but the export wrote %" PRId64 "; import one unchanged export",
                 a->budget.count, a->row_count);
    else if (a->entries < a->credits)
        snprintf(a->reason, sizeof a->reason,
                 "the input lacks its top-ups or refunds; export it again, with hash and zset among any --types");
    return a->reason[0] == '\0';
}

static enum err visit_budget(const struct budget_set *set, const struct held_row *begin, const struct held_row *end,
                             struct assembly *a, const struct budget_visitor *v)
{
    struct row row;
    (void)read_held(set, begin, &row);
    *a = (struct assembly){ .budget = a->budget, .rows = (uint64_t)(end - begin) };
    whole_budget_begin(&a->budget, row.db, budget_set_owner(set, &row));
    bool has_selected_row = false;
    for (const struct held_row *held = begin; held < end; held++) {
        const enum row_choice choice = read_held(set, held, &row);
        has_selected_row |= choice == ROW_SELECTED;
        a->skipped += choice == ROW_SKIPPED;
        assemble_row(a, &row);
    }
    if (!whole_budget_end(&a->budget)) return ERR_NOMEM;
    const struct bytes name = a->budget.name;
    bool ok = true;
    if (!budget_is_selected(set->match, set->types, name))
        ok = !has_selected_row || v->defective(v->context, name, BUDGET_PARTLY_SELECTED,
                                               "the options select only some of its keys; " BUDGET_SELECTION_ADVICE);
    else if (a->skipped > 0)
        ok = a->skipped == a->rows ||
             v->defective(v->context, name, BUDGET_PARTLY_SELECTED, "--skip omits some of its rows");
    else
        ok = is_complete(a) ? v->whole(v->context, &a->budget)
                            : v->defective(v->context, name, BUDGET_INCOMPLETE, a->reason);
    return ok ? ERR_OK : ERR_CLOSED;
}

static int compare_held(const void *left, const void *right)
{
    const struct held_row *a = left, *b = right;
    if (a->budget != b->budget) return a->budget < b->budget ? -1 : 1;
    return (a->offset > b->offset) - (a->offset < b->offset);
}

/* Returns the first line of a budget, or 0. */
static uint64_t sort_by_budget(const struct budget_set *set, struct held_row *index, size_t count)
{
    uint64_t first_line = 0;
    for (struct held_row *held = index; held < index + count; held++) {
        struct row row;
        const bool is_skipped = read_held(set, held, &row) == ROW_SKIPPED;
        const struct bytes owner = budget_set_owner(set, &row);
        held->budget = owner.len > 0 ? number_of(set, NAME_OF_BUDGET + row.db, owner) : 0;
        if (owner.len > 0 && !is_skipped && (first_line == 0 || row.line < first_line)) first_line = row.line;
    }
    qsort(index, count, sizeof *index, compare_held);
    return first_line;
}

enum err budget_set_visit(struct budget_set *set, const struct budget_visitor *v)
{
    if (set->rows.failed || set->index.failed) return ERR_NOMEM;
    if (set->index.len == 0) return ERR_OK;
    struct held_row *held = (void *)set->index.ptr, *const end = held + set->index.len / sizeof *held;
    const uint64_t first_line = sort_by_budget(set, held, (size_t)(end - held));
    for (struct row row; held < end && held->budget == 0; held++) {
        if (v->ordinary && read_held(set, held, &row) == ROW_SELECTED && !v->ordinary(v->context, &row))
            return ERR_CLOSED;
    }
    struct assembly a = { 0 };
    enum err err = ERR_OK;
    for (struct held_row *next = held; held < end && err == ERR_OK; held = next) {
        while (next < end && next->budget == held->budget) next++;
        err = visit_budget(set, held, next, &a, v);
    }
    whole_budget_release(&a.budget);
    if (err == ERR_OK) set->first_line = first_line;
    return err;
}

void budget_set_release(struct budget_set *set)
{
    seen_release(&set->names);
    buffer_release(&set->rows);
    buffer_release(&set->index);
    *set = (struct budget_set){ .match = set->match, .types = set->types };
}
