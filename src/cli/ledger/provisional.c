/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/provisional.h"

#include "cli/ask.h"
#include "cli/ledger/driver.h"

static bool read_item(const json_t *item, uint32_t db, struct due_page *page)
{
    json_t *budget = json_pack("[o,i]", export_row_read_text(item, "budget"), (int)db);
    if (json_array_append_new(page->budgets, budget) != 0 || !json_is_string(json_array_get(budget, EXPORT_BUDGET)))
        return false;
    json_t *rows = json_array();
    if (json_array_append_new(page->rows, rows) != 0) return false;
    const json_t *sources = json_object_get(item, "rows");
    for (size_t i = 0; i < json_array_size(sources); i++) {
        json_t *row = export_row_from_node(json_array_get(sources, i));
        if (json_array_append_new(rows, row) != 0 || export_row_integer(row, EXPORT_DB) != db ||
            strcmp(export_row_text(row, EXPORT_BUDGET), export_row_text(budget, EXPORT_BUDGET)) != 0 ||
            strcmp(export_row_text(row, EXPORT_CHAIN), PROVISIONAL_CHAIN) != 0)
            return false;
    }
    return true;
}

bool due_page_read(const json_t *items, uint32_t db, int64_t survey_ms, struct due_page *ret_page)
{
    *ret_page = (struct due_page){ items, json_array(), json_array(), survey_ms };
    bool is_ok = json_is_array(items) && ret_page->budgets && ret_page->rows;
    for (size_t i = 0; is_ok && i < json_array_size(items); i++)
        is_ok = read_item(json_array_get(items, i), db, ret_page);
    return is_ok;
}

void due_page_release(struct due_page *page)
{
    json_decref(page->budgets);
    json_decref(page->rows);
}

static bool is_unlisted(const json_t *row)
{
    return strcmp(export_row_text(row, EXPORT_TYPE), "unlisted") == 0;
}

static const char *detail_of(const json_t *row, const char *name)
{
    return ask_text(json_array_get(row, EXPORT_DETAIL), name);
}

/* --- Changes that no step has made. A node dates them when it finds them, which is later each time. --- */

static bool is_difference(const json_t *row)
{
    const bool is_deletion = strcmp(export_row_text(row, EXPORT_TYPE), "delete") == 0;
    return is_deletion ? json_is_null(json_array_get(row, EXPORT_USER_NAME))
                       : is_unlisted(row) && !detail_of(row, "costs") && export_row_integer(row, EXPORT_SEQ) > 1;
}

/* False without memory. */
static bool keep_time(json_t *row, const json_t *stored)
{
    static const enum export_column columns[] = { EXPORT_SEQ, EXPORT_TYPE, EXPORT_CHANGE, EXPORT_BALANCE };
    if (!is_difference(row) || strcmp(export_row_text(stored, EXPORT_AT), export_row_text(row, EXPORT_AT)) >= 0)
        return true;
    for (size_t i = 0; i < sizeof columns / sizeof *columns; i++) {
        if (!json_equal(json_array_get(row, columns[i]), json_array_get(stored, columns[i]))) return true;
    }
    return json_array_set(row, EXPORT_AT, json_array_get(stored, EXPORT_AT)) == 0;
}

/* A row of 0 marks the time at which a chain began, so it keeps its own. */
bool provisional_keep_times(struct database *d, json_t *rows)
{
    json_t *differences = json_array();
    bool has_memory = differences != NULL;
    for (size_t i = 0; has_memory && i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        if (is_difference(row) && strcmp(export_row_text(row, EXPORT_CHANGE), "0") != 0)
            has_memory = json_array_append(differences, row) == 0;
    }
    json_t *stored = has_memory ? store_read_earlier_difference(d, differences) : NULL;
    for (size_t i = 0; has_memory && i < json_array_size(stored); i++)
        has_memory = keep_time(json_array_get(differences, i), json_array_get(json_array_get(stored, i), 0));
    const bool is_ok = has_memory ? stored != NULL : driver_fail(d, "%s", err_text(ERR_NOMEM));
    json_decref(differences);
    json_decref(stored);
    return is_ok;
}

/* --- A page of budgets --- */

/* New voters start a new chain although nothing was lost, as when a node was replaced. */
static bool says_nothing(const json_t *due, const json_t *latest)
{
    const json_t *row = json_array_get(due, 0);
    return json_array_size(due) == 1 && latest && is_unlisted(row) &&
           strcmp(export_row_text(row, EXPORT_CHANGE), "0") == 0 && !detail_of(row, "merged") &&
           json_equal(json_array_get(row, EXPORT_PARENT_CHAIN), json_array_get(latest, EXPORT_CHAIN)) &&
           json_equal(json_array_get(row, EXPORT_PARENT_SEQ), json_array_get(latest, EXPORT_SEQ));
}

static bool predates_ledger(const json_t *latest, const json_t *due)
{
    const char *since = detail_of(json_array_get(due, 0), "since");
    int64_t since_ms, at_ms;
    return since && bytes_to_int64(bytes_of_text(since), &since_ms) == ERR_OK &&
           database_time_read(export_row_text(latest, EXPORT_AT), &at_ms) && at_ms < since_ms;
}

struct comparison {
    const json_t *item, *due, *latest;
    bool has_other_regions;
};

/* Whether the database has later rows that are still in effect, although the item's region has not received them. */
static bool check_outdated(struct database *d, const struct comparison *c, bool *ret_is_outdated)
{
    const char *chain = ask_text(c->item, "chain");
    const int64_t seq = json_integer_value(json_object_get(c->item, "seq"));
    if (!c->latest || json_is_true(json_object_get(c->item, "reset")))
        *ret_is_outdated = false;
    else if (!chain)
        *ret_is_outdated = c->has_other_regions && !predates_ledger(c->latest, c->due);
    else if (strcmp(chain, export_row_text(c->latest, EXPORT_CHAIN)) == 0)
        *ret_is_outdated = export_row_integer(c->latest, EXPORT_SEQ) > seq;
    else
        return store_has_row(d, c->latest, chain, seq, ret_is_outdated);
    return true;
}

/* A row of 0 that follows the item's latest one. A statement then names the missing rows, and has the right balance. */
static bool add_checkpoint(json_t *due, const json_t *item, const json_t *budget)
{
    const json_int_t seq = json_integer_value(json_object_get(item, "seq"));
    json_t *source = json_pack(
        "{s:s,s:O,s:s,s:I,s:O,s:s,s:s,s:O,s:O,s:O,s:I}", "budget", "", "db", json_array_get(budget, EXPORT_DB), "chain",
        PROVISIONAL_CHAIN, "seq", seq + (seq < INT64_MAX), "at_ms", json_object_get(item, "at_ms"), "type", "unlisted",
        "change", "0", "balance", json_object_get(item, "balance"), "purchased", json_object_get(item, "purchased"),
        "parent_chain", json_object_get(item, "chain"), "parent_seq", seq);
    json_t *row = source ? export_row_from_node(source) : NULL;
    json_decref(source);
    return json_array_append_new(due, row) == 0 &&
           json_array_set(row, EXPORT_BUDGET, json_array_get(budget, EXPORT_BUDGET)) == 0;
}

/* Whether the database has lost the budget's latest rows, as in a restore. Those since the survey began may still wait.
 */
static bool lacks_rows(const json_t *item, const json_t *latest, int64_t survey_ms)
{
    int64_t at_ms;
    return ask_integer(item, "at_ms", &at_ms) && at_ms < survey_ms &&
           export_row_integer(latest, EXPORT_SEQ) < json_integer_value(json_object_get(item, "seq"));
}

struct update {
    json_t *stored, *latest; /* of the page's budgets, as store.h returns them */
    json_t *budgets, *rows;  /* what is to be replaced */
};

static bool plan_item(struct database *d, const struct due_page *page, size_t index, bool has_other_regions,
                      struct update *u)
{
    json_t *due = json_array_get(page->rows, index);
    const json_t *item = json_array_get(page->items, index), *stored = json_array_get(u->stored, index);
    const struct comparison c = { item, due, json_array_get(json_array_get(u->latest, index), 0), has_other_regions };
    if (json_array_size(due) == 0 && lacks_rows(item, c.latest, page->survey_ms) &&
        !add_checkpoint(due, item, json_array_get(page->budgets, index)))
        return driver_fail(d, "cannot store a budget's balance: it is malformed, or memory is short");
    for (size_t i = 0; i < json_array_size(due); i++) {
        if (!keep_time(json_array_get(due, i), json_array_get(stored, i)))
            return driver_fail(d, "%s", err_text(ERR_NOMEM));
    }
    if (json_object_get(item, "error") || json_equal(stored, due)) return true;
    bool is_outdated;
    if (!check_outdated(d, &c, &is_outdated)) return false;
    const bool is_empty = says_nothing(due, c.latest);
    if (is_outdated || (is_empty && json_array_size(stored) == 0)) return true;
    return (json_array_append(u->budgets, json_array_get(page->budgets, index)) == 0 &&
            (is_empty || json_array_extend(u->rows, due) == 0)) ||
           driver_fail(d, "%s", err_text(ERR_NOMEM));
}

bool provisional_apply(struct database *d, const struct due_page *page, bool has_other_regions)
{
    struct update u = { store_read_provisional(d, page->budgets), NULL, json_array(), json_array() };
    if (u.stored) u.latest = store_read_latest(d, page->budgets);
    bool is_ok = u.latest != NULL;
    for (size_t i = 0; is_ok && i < json_array_size(page->items); i++)
        is_ok = plan_item(d, page, i, has_other_regions, &u);
    is_ok = is_ok && store_replace_provisional(d, u.budgets, u.rows);
    json_decref(u.stored);
    json_decref(u.latest);
    json_decref(u.budgets);
    json_decref(u.rows);
    return is_ok;
}
