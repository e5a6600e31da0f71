/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/intake.h"

#include "base/alloc.h"
#include "cli/ledger/driver.h"
#include "cli/ledger/lineage_table.h"

struct page_budget {
    json_t *provisional; /* its stored rows, without those that are replaced */
    bool ends_provisional, has_late;
    int64_t next_ms; /* for rule (3) */
};

struct page_row {
    uint32_t budget;
    enum { ROW_NEW, ROW_STORED, ROW_LATE } state;
    bool precedes_other; /* a row of another chain at the same time, which a provisional row follows */
};

struct intake {
    struct database *database;
    json_t *rows;
    int64_t complete_ms;
    struct database_time complete;
    struct page_row *states;
    int64_t cutover_ms;
    struct lineage_table budgets;
    struct lineage_table late_rows; /* by chain and seq; a seq of 0 says that the chain was read */
    json_t *provisional;            /* of all budgets */
    json_t *replaced;               /* provisional rows, by rule (2) */
};

static bool has_memory(const struct intake *in, bool is_allocated)
{
    return is_allocated || driver_fail(in->database, "%s", err_text(ERR_NOMEM));
}

static struct row_digest budget_key(const json_t *row)
{
    const struct row_digest db = { .low = (uint64_t)export_row_integer(row, EXPORT_DB) };
    return row_digest_add(db, bytes_of_text(export_row_text(row, EXPORT_BUDGET)));
}

static struct page_budget *budget_at(const struct intake *in, size_t row_index)
{
    return lineage_table_at(&in->budgets, in->states[row_index].budget);
}

static bool read_provisional(struct intake *in)
{
    json_t *budgets = json_array(); /* the last row of each */
    bool is_ok = budgets != NULL;
    for (size_t i = 0; is_ok && i < json_array_size(in->rows); i++) {
        json_t *row = json_array_get(in->rows, i);
        const struct page_budget *budget = lineage_table_add(&in->budgets, budget_key(row));
        if (budget) in->states[i].budget = (uint32_t)(budget - (struct page_budget *)lineage_table_at(&in->budgets, 0));
        is_ok = budget &&
                (in->budgets.count == json_array_size(budgets) ? json_array_set(budgets, in->states[i].budget, row)
                                                               : json_array_append(budgets, row)) == 0;
    }
    if (has_memory(in, is_ok)) in->provisional = store_read_provisional(in->database, budgets);
    for (uint32_t i = 0; i < json_array_size(in->provisional); i++)
        *(struct page_budget *)lineage_table_at(&in->budgets, i) =
            (struct page_budget){ json_array_get(in->provisional, i), .next_ms = INT64_MAX };
    json_decref(budgets);
    return in->provisional != NULL;
}

static bool is_backdated(const struct intake *in, const json_t *row)
{
    return strcmp(export_row_text(row, EXPORT_AT), in->complete.text) < 0;
}

/* A change that no step has made. A node dates it when it finds it, which a survey may have done earlier. */
static bool is_found_change(const struct intake *in, size_t index)
{
    const json_t *row = json_array_get(in->rows, index);
    const char *type = export_row_text(row, EXPORT_TYPE);
    if (strcmp(type, "delete") == 0) return json_is_null(json_array_get(row, EXPORT_USER_NAME));
    return strcmp(type, "unlisted") == 0 && !export_row_detail(row, "costs") &&
           export_row_integer(row, EXPORT_SEQ) > 1 && strcmp(export_row_text(row, EXPORT_CHANGE), "0") != 0;
}

/* Inserting any other row again does nothing. */
static bool has_side_effects(const struct intake *in, size_t index)
{
    return json_array_size(budget_at(in, index)->provisional) > 0 || is_backdated(in, json_array_get(in->rows, index));
}

/* Rule (4), for the selected rows. */
static bool find_stored(struct intake *in, bool (*selects)(const struct intake *in, size_t index),
                        json_t *(*read)(struct database *d, const json_t *rows))
{
    json_t *selected = json_array();
    bool is_ok = selected != NULL;
    for (size_t i = 0; is_ok && i < json_array_size(in->rows); i++)
        is_ok = !selects(in, i) || json_array_append(selected, json_array_get(in->rows, i)) == 0;
    json_t *stored = has_memory(in, is_ok) ? read(in->database, selected) : NULL;
    for (size_t i = 0, k = 0; k < json_array_size(stored); i++) {
        const json_t *row = json_array_get(in->rows, i);
        if (row != json_array_get(selected, k)) continue;
        const json_t *found = json_array_get(json_array_get(stored, k++), 0);
        if (found && !json_equal(json_array_get(found, EXPORT_CHAIN), json_array_get(row, EXPORT_CHAIN)))
            in->states[i].precedes_other = true;
        else if (json_equal(json_array_get(found, EXPORT_SEQ), json_array_get(row, EXPORT_SEQ)))
            in->states[i].state = ROW_STORED;
    }
    is_ok = stored != NULL;
    json_decref(selected);
    json_decref(stored);
    return is_ok;
}

static bool can_replace(const struct intake *in, size_t index, const json_t *provisional)
{
    static const enum export_column columns[] = { EXPORT_SEQ,    EXPORT_TYPE,    EXPORT_ID,        EXPORT_AMOUNT,
                                                  EXPORT_CHANGE, EXPORT_BALANCE, EXPORT_PURCHASED, EXPORT_USER_NAME };
    const json_t *row = json_array_get(in->rows, index);
    if (in->states[index].precedes_other && is_backdated(in, row)) return false;
    for (size_t i = 0; i < sizeof columns / sizeof *columns; i++) {
        if (!json_equal(json_array_get(row, columns[i]), json_array_get(provisional, columns[i]))) return false;
    }
    const int order = strcmp(export_row_text(provisional, EXPORT_AT), export_row_text(row, EXPORT_AT));
    return (order == 0 || (order < 0 && is_found_change(in, index))) &&
           export_row_has_detail(row, "merged", export_row_detail(provisional, "merged")) &&
           export_row_has_detail(row, "since", export_row_detail(provisional, "since"));
}

/* Rule (2). */
static bool replace_first(struct intake *in, json_t *row, json_t *provisional)
{
    json_t *first = json_array_get(provisional, 0);
    return has_memory(in, json_array_set(row, EXPORT_AT, json_array_get(first, EXPORT_AT)) == 0 &&
                              json_array_set(row, EXPORT_DETAIL, json_array_get(first, EXPORT_DETAIL)) == 0 &&
                              json_array_append(in->replaced, first) == 0 && json_array_remove(provisional, 0) == 0);
}

static struct row_digest late_key(const json_t *row, int64_t seq)
{
    const struct row_digest chain = row_digest_add(budget_key(row), bytes_of_text(export_row_text(row, EXPORT_CHAIN)));
    return row_digest_add(chain, bytes_of(&seq, sizeof seq));
}

static bool read_late_rows(struct intake *in, const json_t *row)
{
    if (lineage_table_find(&in->late_rows, late_key(row, 0))) return true;
    json_t *seqs = store_read_late_seqs(in->database, row);
    bool is_ok = seqs && has_memory(in, lineage_table_add(&in->late_rows, late_key(row, 0)));
    for (size_t i = 0; is_ok && i < json_array_size(seqs); i++)
        is_ok = has_memory(
            in, lineage_table_add(&in->late_rows, late_key(row, json_integer_value(json_array_get(seqs, i)))));
    json_decref(seqs);
    return is_ok;
}

/* Rules (3) and (4). */
static bool place_late(struct intake *in, size_t index)
{
    const json_t *row = json_array_get(in->rows, index);
    if (!read_late_rows(in, row)) return false;
    const bool is_stored = lineage_table_find(&in->late_rows, late_key(row, export_row_integer(row, EXPORT_SEQ)));
    in->states[index].state = is_stored ? ROW_STORED : ROW_LATE;
    budget_at(in, index)->has_late |= !is_stored;
    return true;
}

/* For a row without a parent: it follows all rows of earlier ledgers. */
static bool begin_life(const struct intake *in, json_t *row, const struct page_budget *budget)
{
    const char *since = export_row_detail(row, "since");
    char digits[INT128_TEXT_BYTES];
    int64_t since_ms;
    if (!since || bytes_to_int64(bytes_of_text(since), &since_ms) != ERR_OK) return true;
    if (in->cutover_ms > since_ms) since_ms = in->cutover_ms;
    return has_memory(in, export_row_set_detail(row, "since", int128_text(since_ms, digits))) &&
           (budget->ends_provisional || store_keep_earlier_ledger(in->database, budget->provisional, since_ms));
}

static bool place_row(struct intake *in, size_t index)
{
    json_t *row = json_array_get(in->rows, index);
    struct page_budget *budget = budget_at(in, index);
    if (in->states[index].state == ROW_STORED) return true;
    if (!begin_life(in, row, budget)) return false;
    const json_t *first = json_array_get(budget->provisional, 0);
    const bool is_ancestor =
        json_equal(json_array_get(first, EXPORT_PARENT_CHAIN), json_array_get(row, EXPORT_CHAIN)) &&
        export_row_integer(first, EXPORT_PARENT_SEQ) >= export_row_integer(row, EXPORT_SEQ);
    const bool replaces = first && !budget->has_late && can_replace(in, index, first);
    const bool is_placed = replaces                ? replace_first(in, row, budget->provisional)
                           : is_backdated(in, row) ? place_late(in, index)
                                                   : has_memory(in, export_row_note_checked(row, in->complete_ms));
    budget->ends_provisional |= in->states[index].state != ROW_STORED && !is_ancestor; /* rule (1) */
    return is_placed;
}

/* Rule (3). It also removes the rows that are stored. */
static bool date_late_rows(struct intake *in, const json_t *sources)
{
    bool is_ok = true;
    for (size_t i = json_array_size(in->rows); is_ok && i-- > 0;) {
        json_t *row = json_array_get(in->rows, i);
        struct page_budget *budget = budget_at(in, i);
        if (in->states[i].state == ROW_STORED) {
            is_ok = json_array_remove(in->rows, i) == 0;
        } else if (budget->has_late) {
            int64_t at_ms = export_row_ms(row);
            if (in->states[i].state == ROW_LATE) {
                at_ms = json_integer_value(json_object_get(json_array_get(sources, i), "written_ms"));
                if (at_ms > budget->next_ms) at_ms = budget->next_ms;
                if (at_ms < in->complete_ms) at_ms = in->complete_ms;
                is_ok = export_row_set_detail(row, "occurred_at", export_row_text(row, EXPORT_AT)) &&
                        json_array_set_new(row, EXPORT_AT, json_string(database_time(at_ms).text)) == 0;
            }
            if (at_ms < budget->next_ms) budget->next_ms = at_ms;
        }
    }
    return has_memory(in, is_ok);
}

static bool end_provisional(const struct intake *in)
{
    json_t *ended = json_array();
    bool is_ok = ended != NULL;
    for (uint32_t i = 0; is_ok && i < in->budgets.count; i++) {
        const struct page_budget *budget = lineage_table_at(&in->budgets, i);
        json_t *first = json_array_get(budget->provisional, 0);
        is_ok = !budget->ends_provisional || !first || json_array_append(ended, first) == 0;
    }
    is_ok = has_memory(in, is_ok) && store_delete_rows(in->database, in->replaced) &&
            store_end_provisional(in->database, ended, in->complete_ms);
    json_decref(ended);
    return is_ok;
}

bool intake_store(struct database *d, json_t *rows, const json_t *sources, const struct ledger_times *times,
                  uint64_t *ret_added)
{
    struct intake in = { d,
                         rows,
                         times->complete_ms,
                         database_time(times->complete_ms),
                         mem_alloc_zero(json_array_size(rows), sizeof *in.states),
                         .budgets.value_bytes = sizeof(struct page_budget),
                         .cutover_ms = times->cutover_ms,
                         .late_rows.value_bytes = 1,
                         .replaced = json_array() };
    bool is_ok = has_memory(&in, in.states && in.replaced) && in.states && read_provisional(&in) &&
                 find_stored(&in, has_side_effects, store_read_same) &&
                 find_stored(&in, is_found_change, store_read_same_event);
    for (size_t i = 0; is_ok && i < json_array_size(rows); i++) is_ok = place_row(&in, i);
    is_ok = is_ok && date_late_rows(&in, sources) && end_provisional(&in) && store_add_rows(d, rows, ret_added);
    mem_free(in.states);
    lineage_table_release(&in.budgets);
    lineage_table_release(&in.late_rows);
    json_decref(in.provisional);
    json_decref(in.replaced);
    return is_ok;
}
