/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/provisional.h"

#include "cli/ask.h"
#include "cli/ledger/driver.h"
#include "cli/ledger/lineage_row.h"
#include "cli/ledger/provisional_chain.h"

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

bool due_page_read(const json_t *items, uint32_t db, struct due_page *ret_page)
{
    *ret_page = (struct due_page){ items, json_array(), json_array() };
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

/* --- Comparing a budget with the database --- */

struct update {
    struct database *database;
    struct due_context context;
    json_t *ended, *added; /* budgets, and provisional rows */
};

struct comparison {
    const json_t *item, *due;
    const json_t *latest; /* the database's latest row of a step */
    json_t *stored;       /* and the ends of its provisional chain */
    const char *chain;    /* these three are of the node's latest row */
    int64_t seq, at_ms;
};

static bool follows_latest(const struct comparison *c)
{
    return strcmp(c->chain ? c->chain : "", export_row_text(c->latest, EXPORT_CHAIN)) == 0 &&
           c->seq == export_row_integer(c->latest, EXPORT_SEQ);
}

static const char *detail_of_first(const struct comparison *c, const char *name)
{
    return export_row_detail(json_array_get(c->due, 0), name);
}

static bool merges_latest(const struct comparison *c)
{
    const char *merged = detail_of_first(c, "merged");
    struct bytes names = bytes_of_text(merged ? merged : "");
    for (struct row_name name; row_name_take(&names, &name);) {
        if (strcmp(name.chain, export_row_text(c->latest, EXPORT_CHAIN)) == 0)
            return name.seq >= export_row_integer(c->latest, EXPORT_SEQ);
    }
    return false;
}

/* Whether the database has later rows that are still in effect, although the item's region has not received them. */
static bool check_outdated(const struct update *u, const struct comparison *c, bool *ret_is_outdated)
{
    if (!c->latest || !u->context.has_other_regions || json_is_true(json_object_get(c->item, "reset")) ||
        merges_latest(c) || export_row_ms(c->latest) < u->context.forgotten_ms)
        *ret_is_outdated = false;
    else if (!c->chain)
        *ret_is_outdated = export_row_ms(c->latest) >= u->context.since_ms;
    else if (strcmp(c->chain, export_row_text(c->latest, EXPORT_CHAIN)) == 0)
        *ret_is_outdated = export_row_integer(c->latest, EXPORT_SEQ) > c->seq;
    else
        return store_has_row(u->database, c->latest, c->chain, c->seq, ret_is_outdated);
    return true;
}

/* Whether a step has run since the survey began, so that its rows may still wait. Those may be only the due ones. */
static bool has_waiting_rows(const struct update *u, const struct comparison *c)
{
    const json_t *last = json_array_get(c->stored, json_array_size(c->stored) - 1);
    return !follows_latest(c) && (c->at_ms >= u->context.survey_ms ||
                                  (last && json_array_size(c->due) == 0 && c->at_ms == export_row_ms(last) &&
                                   c->seq == export_row_integer(last, EXPORT_SEQ)));
}

static bool plan_item(struct update *u, const struct comparison *c, const json_t *budget)
{
    const struct due_context *context = &u->context;
    char since[INT128_TEXT_BYTES];
    struct provisional_chain chain = { budget,
                                       c->item,
                                       c->due,
                                       .since = int128_text(context->since_ms, since),
                                       .complete_ms = context->complete_ms,
                                       .found_ms = context->now_ms };
    bool is_outdated;
    if (json_object_get(c->item, "error") || has_waiting_rows(u, c)) return true;
    if (!check_outdated(u, c, &is_outdated)) return false;
    if (is_outdated) return true;
    const bool had_rows = json_array_size(c->stored) > 0;
    if (!c->chain && !store_keep_earlier_ledger(u->database, c->stored, context->since_ms)) return false;
    const json_t *first = json_array_get(c->stored, 0);
    const bool continues = first && provisional_chain_has_origin(&chain, first);
    if (continues) chain.last = json_array_get(c->stored, json_array_size(c->stored) - 1);
    /* If the database has lost the latest rows, the mark names them as missing, and restores the balance. */
    if (json_array_size(c->due) == 0 && !continues && c->seq > export_row_integer(c->latest, EXPORT_SEQ))
        chain.found_ms = c->at_ms;
    const json_t *last = continues ? chain.last : c->latest;
    const bool lacks_topups = last && !export_row_detail(last, "expiring") && detail_of_first(c, "topups_listed");
    const bool changes_line =
        !follows_latest(c) || detail_of_first(c, "merged") || (had_rows && export_row_ms(first) < context->complete_ms);
    chain.needs_mark = lacks_topups || (!continues && changes_line);
    return ((continues || !first || json_array_append(u->ended, (json_t *)budget) == 0) &&
            provisional_chain_extend(&chain, u->added)) ||
           driver_fail(u->database, "cannot store a budget's balance: it is malformed, or memory is short");
}

bool provisional_apply(struct database *d, const struct due_page *page, struct due_context context)
{
    if (json_array_size(page->items) == 0) return true;
    struct update u = { d, context, .ended = json_array(), .added = json_array() };
    json_t *stored = store_read_provisional(d, page->budgets);
    json_t *latest = stored ? store_read_latest(d, page->budgets) : NULL;
    bool is_ok = latest != NULL;
    for (size_t i = 0; is_ok && i < json_array_size(page->items); i++) {
        const json_t *item = json_array_get(page->items, i);
        const struct comparison c = { item,
                                      json_array_get(page->rows, i),
                                      json_array_get(json_array_get(latest, i), 0),
                                      json_array_get(stored, i),
                                      ask_text(item, "chain"),
                                      json_integer_value(json_object_get(item, "seq")),
                                      json_integer_value(json_object_get(item, "at_ms")) };
        is_ok = plan_item(&u, &c, json_array_get(page->budgets, i));
    }
    is_ok =
        is_ok && store_end_provisional(d, u.ended, context.complete_ms) && store_add_rows(d, u.added, &(uint64_t){ 0 });
    json_decref(stored);
    json_decref(latest);
    json_decref(u.ended);
    json_decref(u.added);
    return is_ok;
}
