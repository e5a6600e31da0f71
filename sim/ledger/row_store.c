/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/ledger/row_store.h"

#include "command/budget/words.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define ROWS_SHOWN 12u

const char *const stored_type_names[STORED_TYPES] = { "charge", "settle", "topup",   "refund", "revoke",
                                                      "plan",   "delete", "renewal", "expiry", "unlisted" };

/* --- Rows --- */

enum stored_type stored_type_named(const char *name)
{
    enum stored_type type = 0;
    while (type < STORED_TYPES && strcmp(stored_type_names[type], name) != 0) type++;
    return type;
}

const char *stored_row_detail(const struct stored_row *row, const char *name)
{
    const size_t len = strlen(name);
    for (const char *at = row->detail; (at = strstr(at, name)); at++) {
        if ((at == row->detail || at[-1] == ' ') && at[len] == '=') return at + len + 1;
    }
    return NULL;
}

uint32_t stored_row_costs(const struct stored_row *row)
{
    const char *costs = row->type == STORED_UNLISTED ? stored_row_detail(row, "costs") : NULL;
    return costs ? (uint32_t)strtoul(costs, NULL, 10) : 0;
}

static bool is_same_position(struct row_position a, struct row_position b)
{
    return a.chain == b.chain && a.seq == b.seq;
}

static bool is_identical(const struct stored_row *a, const struct stored_row *b)
{
    return is_same_position(a->parent, b->parent) && a->at_ms == b->at_ms && a->type == b->type &&
           a->amount == b->amount && a->change == b->change && a->balance == b->balance &&
           a->purchased == b->purchased && strcmp(a->id, b->id) == 0 && strcmp(a->meters, b->meters) == 0 &&
           strcmp(a->detail, b->detail) == 0 && a->payers.digest == b->payers.digest;
}

static void print_row(const struct stored_row *row)
{
    fprintf(stderr, "%016" PRIx64 ":%" PRIu64 " at %" PRId64 " %s %s amount %s change %s balance %s purchased %s %s%s",
            row->position.chain, row->position.seq, row->at_ms, stored_type_names[row->type], row->id,
            word_of_amount(row->amount).text, word_of_amount(row->change).text, word_of_amount(row->balance).text,
            word_of_amount(row->purchased).text, row->meters, row->detail);
    row_payers_print(&row->payers);
    if (row->parent.seq > 0) fprintf(stderr, "parent %016" PRIx64 ":%" PRIu64, row->parent.chain, row->parent.seq);
    fputc('\n', stderr);
}

void row_store_print(const struct row_store *store, const struct stored_row *row)
{
    const struct budget_rows *rows = &store->budgets[row->budget];
    for (const struct stored_row *other = rows->items; other && other < rows->items + rows->count; other++) {
        if (other->position.seq + ROWS_SHOWN > row->position.seq && other->position.seq <= row->position.seq + 2)
            print_row(other);
    }
    fputs("the row: ", stderr);
    print_row(row);
}

void row_store_fail(const struct row_store *store, const struct stored_row *row, const char *check, const char *problem)
{
    row_store_print(store, row);
    oracle_fail(store->sim, 0, check, "budget %u, row %" PRIu64 ": %s", row->budget, row->position.seq, problem);
}

/* --- Storing --- */

/* The number of rows whose seq is at most this. */
static uint32_t count_up_to(const struct budget_rows *rows, uint64_t seq)
{
    uint32_t low = 0, high = rows->count;
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (rows->items[middle].position.seq <= seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static const struct stored_row *find_row(const struct budget_rows *rows, struct row_position position)
{
    for (uint32_t i = count_up_to(rows, position.seq); i-- > 0 && rows->items[i].position.seq == position.seq;) {
        if (rows->items[i].position.chain == position.chain) return &rows->items[i];
    }
    return NULL;
}

void row_store_add(struct row_store *store, const struct stored_row *row, const struct named_topups *topups)
{
    REQUIRE(row->budget < STORED_BUDGETS_MAX);
    struct budget_rows *rows = &store->budgets[row->budget];
    const struct stored_row *stored = find_row(rows, row->position);
    if (stored && !is_identical(stored, row))
        row_store_fail(store, row, "LEDGER_AGAIN", "another row was delivered with the same chain and seq");
    store->sim->tally->checks[CHECK_LEDGER_AGAIN] += stored != NULL;
    if (stored) return;
    const uint32_t at = count_up_to(rows, row->position.seq);
    rows->items = sim_grow(rows->items, &rows->cap, rows->count, sizeof *row);
    memmove(&rows->items[at + 1], &rows->items[at], (rows->count++ - at) * sizeof *row);
    rows->items[at] = *row;
    rows->items[at].payers.first = store->topups.count;
    for (uint32_t i = 0; i < row->payers.count; i++)
        named_topups_add(&store->topups, topups->items[row->payers.first + i]);
}

void row_store_drop_due(struct row_store *store)
{
    for (struct budget_rows *rows = store->budgets; rows < store->budgets + STORED_BUDGETS_MAX; rows++) {
        uint32_t kept = 0;
        for (uint32_t i = 0; i < rows->count; i++) {
            if (rows->items[i].position.chain != DUE_CHAIN) rows->items[kept++] = rows->items[i];
        }
        rows->count = kept;
    }
}

const struct stored_row *row_store_latest(const struct row_store *store, uint32_t budget)
{
    const struct budget_rows *rows = &store->budgets[budget];
    const struct stored_row *latest = NULL;
    for (uint32_t i = 0; i < rows->count; i++) {
        const struct stored_row *row = &rows->items[i];
        const bool is_due = row->position.chain == DUE_CHAIN;
        if (!latest || is_due || (latest->position.chain != DUE_CHAIN && row->at_ms >= latest->at_ms)) latest = row;
    }
    return latest;
}

bool row_store_is_unexplained(const struct row_store *store, const struct stored_row *row)
{
    if (row->type != STORED_UNLISTED || stored_row_costs(row) > 0) return false;
    for (const struct stored_row *earlier = store->budgets[row->budget].items; earlier < row; earlier++) {
        if (earlier->position.chain == row->position.chain && stored_type_is_step(earlier->type)) return true;
    }
    return row->change != 0;
}

void row_store_release(struct row_store *store)
{
    for (uint32_t i = 0; i < STORED_BUDGETS_MAX; i++) free(store->budgets[i].items);
    free(store->topups.items);
}

/* --- Chains --- */

static void check_merged(const struct row_store *store, const struct stored_row *row)
{
    const char *text = stored_row_detail(row, "merged");
    for (char *end; text; text = end + 1) {
        struct row_position merged = { .chain = strtoull(text, &end, 16) };
        if (*end != ':') return;
        merged.seq = strtoull(end + 1, &end, 10);
        if (!find_row(&store->budgets[row->budget], merged))
            row_store_fail(store, row, "LEDGER_CHAIN", "a row that it merges is missing");
        store->sim->tally->checks[CHECK_LEDGER_MERGED]++;
    }
}

static void check_link(const struct row_store *store, const struct stored_row *row)
{
    static const struct stored_row nothing;
    const struct budget_rows *rows = &store->budgets[row->budget];
    const struct row_position before = { row->position.chain, row->position.seq - 1 };
    const bool has_parent = row->parent.seq > 0;
    const struct stored_row *previous = before.seq == 0 ? &nothing : find_row(rows, has_parent ? row->parent : before);
    if (has_parent && (row->parent.seq != before.seq || find_row(rows, before)))
        row_store_fail(store, row, "LEDGER_CHAIN", "it does not begin a chain just after its parent");
    if (!previous)
        row_store_fail(store, row, "LEDGER_CHAIN",
                       has_parent ? "its parent is missing" : "the previous row is missing");
    if (row->balance != previous->balance + row->change)
        row_store_fail(store, row, "LEDGER_CHAIN", "its balance is not the previous one plus its change");
    if (!has_parent && row->at_ms < previous->at_ms)
        row_store_fail(store, row, "LEDGER_CHAIN", "its time is before that of the previous row");
    store->sim->tally->checks[CHECK_LEDGER_CHAIN] += has_parent && row->position.chain != DUE_CHAIN;
}

static void check_payers(const struct row_store *store, const struct stored_row *row)
{
    const char *problem = row_payers_check(row, &store->topups, row->parent.seq > 0 || row->position.seq == 1);
    if (problem) row_store_fail(store, row, "LEDGER_PAYERS", problem);
}

void row_store_check_chains(const struct row_store *store)
{
    for (const struct budget_rows *rows = store->budgets; rows < store->budgets + STORED_BUDGETS_MAX; rows++) {
        for (uint32_t i = 0; i < rows->count; i++) {
            check_link(store, &rows->items[i]);
            check_merged(store, &rows->items[i]);
            check_payers(store, &rows->items[i]);
        }
    }
}

static bool is_continued(const struct budget_rows *rows, struct row_position position)
{
    char name[40];
    snprintf(name, sizeof name, "%016" PRIx64 ":%" PRIu64 " ", position.chain, position.seq);
    for (uint32_t i = 0; i < rows->count; i++) {
        if (is_same_position(rows->items[i].parent, position) || strstr(rows->items[i].detail, name)) return true;
    }
    return find_row(rows, (struct row_position){ position.chain, position.seq + 1 }) != NULL;
}

void row_store_check_joined(const struct row_store *store, uint32_t budget)
{
    const struct budget_rows *rows = &store->budgets[budget];
    const struct stored_row *latest = row_store_latest(store, budget);
    for (uint32_t i = 0; i < rows->count; i++) {
        if (&rows->items[i] != latest && !is_continued(rows, rows->items[i].position))
            row_store_fail(store, &rows->items[i], "LEDGER_MERGED", "no later row continues or merges it");
    }
}
