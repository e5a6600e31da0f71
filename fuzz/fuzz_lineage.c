/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever rows a budget has, its statement ends, and the periods add up. Each line of the input is a row, with a |
 * between the columns of LINEAGE_COLUMNS. */
#include "cli/ledger/lineage_period.h"

#include "fuzz/harness.h"

#include <stdlib.h>

#define ROWS_MAX 40

struct memory_rows {
    struct row_source source;
    struct lineage_row rows[ROWS_MAX];
    size_t count;
};

static int by_key(const void *left, const void *right)
{
    const struct row_summary *a = &((const struct lineage_row *)left)->summary;
    const struct row_summary *b = &((const struct lineage_row *)right)->summary;
    const int chain_order = strcmp(a->name.chain, b->name.chain);
    if (a->at_ms != b->at_ms) return a->at_ms < b->at_ms ? -1 : 1;
    return chain_order != 0 ? chain_order : (a->name.seq > b->name.seq) - (a->name.seq < b->name.seq);
}

static bool matches(const struct lineage_row *row, const struct row_filter *f)
{
    const struct row_summary *s = &row->summary;
    const bool is_in_set[] = {
        [ROWS_ALL] = true,
        [ROWS_FIRST] = s->name.seq == 1 || row->parent.seq > 0,
        [ROWS_UNTIMED] = !lineage_row_is_timed(row),
        [ROWS_DELETE] = s->type == ENTRY_DELETE,
        [ROWS_UNLISTED] = s->type == ENTRY_UNLISTED && s->name.seq > 1 && s->change != 0,
    };
    return is_in_set[f->set] && s->at_ms >= f->from_ms && s->at_ms < f->to_ms && s->name.seq >= f->seq_min &&
           (f->seq_max == 0 || s->name.seq <= f->seq_max) && (!f->chain || strcmp(f->chain, s->name.chain) == 0);
}

static enum err read_rows(struct row_source *source, const struct row_filter *filter, row_visitor *visit, void *context)
{
    const struct memory_rows *m = (struct memory_rows *)source;
    int visited = 0;
    for (size_t i = 0; i < m->count && (filter->limit == 0 || visited < filter->limit); i++) {
        const struct lineage_row *row = &m->rows[filter->is_newest_first ? m->count - 1 - i : i];
        if (!matches(row, filter)) continue;
        visit(context, row);
        visited++;
    }
    return ERR_OK;
}

static void add_row(struct memory_rows *m, char *line)
{
    const char *columns[LINEAGE_COLUMNS_COUNT] = { 0 };
    struct lineage_row row;
    for (int i = 0; line && i < LINEAGE_COLUMNS_COUNT; i++) {
        char *end = strchr(line, '|');
        if (end) *end = '\0';
        if (*line) columns[i] = line;
        line = end ? end + 1 : NULL;
    }
    if (lineage_row_parse(columns, &row)) return;
    decimal again;
    REQUIRE(ledger_amount_parse(bytes_of_text(ledger_amount_text(row.summary.change).text), &again));
    REQUIRE(again == row.summary.change);
    if (bsearch(&row, m->rows, m->count, sizeof row, by_key)) {
        lineage_row_release(&row);
        return;
    }
    m->rows[m->count++] = row;
    qsort(m->rows, m->count, sizeof row, by_key);
}

static void add_entry(void *context, const struct period_entry *entry)
{
    decimal *balance = context;
    *balance += entry->change;
    REQUIRE(entry->balance == *balance && (entry->is_counted || entry->change == 0));
}

static void check_break(void *context, const struct chain_break *found)
{
    (void)context;
    REQUIRE(found->kind != BREAK_NONE && found->row.name.seq > 0);
}

static decimal walk(struct lineage *l, int64_t from_ms, int64_t to_ms, decimal balance)
{
    struct period period;
    REQUIRE(period_init(&period, l, from_ms, to_ms) == ERR_OK && period.balance == balance);
    REQUIRE(period_walk(&period, &(struct period_visitor){ add_entry, check_break, &balance }) == ERR_OK);
    period_release(&period);
    return balance;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct memory_rows m = { .source = { read_rows } };
    struct buffer text = { 0 };
    struct lineage l;
    buffer_bytes(&text, bytes_of(data, size));
    buffer_u8(&text, '\0');
    REQUIRE(buffer_end(&text) == ERR_OK);
    for (char *line = (char *)text.ptr, *end; m.count < ROWS_MAX && (end = strchr(line, '\n')); line = end + 1) {
        *end = '\0';
        add_row(&m, line);
    }
    REQUIRE(lineage_init(&l, &m.source) == (m.count > 0 ? ERR_OK : ERR_NOT_FOUND));
    decimal balance = 0;
    for (size_t i = 0; i < m.count; i++)
        balance =
            walk(&l, m.rows[i].summary.at_ms, i + 1 < m.count ? m.rows[i + 1].summary.at_ms : LINEAGE_END_MS, balance);
    REQUIRE(m.count == 0 ||
            (walk(&l, 0, LINEAGE_END_MS, 0) == balance && balance == l.spans[l.line_count - 1].last.balance));
    lineage_release(&l);
    for (size_t i = 0; i < m.count; i++) lineage_row_release(&m.rows[i]);
    buffer_release(&text);
    return 0;
}
