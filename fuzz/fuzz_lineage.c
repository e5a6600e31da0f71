/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever rows a budget has, its statement ends, and the periods add up. Each line of the input is a row, with a |
 * between the columns of LINEAGE_COLUMNS. The books are closed at no row, and at the middle one. */
#include "cli/ledger/lineage.h"
#include "cli/ledger/period.h"
#include "cli/ledger/topups_left.h"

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
        [ROWS_CHAINS] = true,
        [ROWS_ALL] = true,
        [ROWS_FIRST] = s->name.seq == 1 || row->parent.seq > 0,
        [ROWS_UNTIMED] = !lineage_row_is_timed(row),
        [ROWS_DELETE] = s->type == ENTRY_DELETE,
        [ROWS_UNLISTED] = s->type == ENTRY_UNLISTED && s->name.seq > 1 && s->change != 0,
    };
    const bool is_of_chains = !row_is_of_chain(s, LINEAGE_CORRECTIONS) &&
                              (row->booking.marks & MARK_PROVISIONAL || !row_is_of_chain(s, LINEAGE_PROVISIONAL));
    return is_in_set[f->set] && (is_of_chains || f->set == ROWS_ALL) && s->at_ms >= f->from_ms && s->at_ms < f->to_ms &&
           s->name.seq >= f->seq_min && (f->seq_max == 0 || s->name.seq <= f->seq_max) &&
           (!f->chain || strcmp(f->chain, s->name.chain) == 0);
}

static void read_rows(struct row_source *source, const struct row_filter *filter, row_visitor *visit, void *context)
{
    const struct memory_rows *m = (struct memory_rows *)source;
    int visited = 0;
    for (size_t i = 0; i < m->count && (filter->limit == 0 || visited < filter->limit); i++) {
        const struct lineage_row *row = &m->rows[filter->is_newest_first ? m->count - 1 - i : i];
        if (!matches(row, filter)) continue;
        if (!visit(context, row) || source->err != ERR_OK) return;
        visited++;
    }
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

static void check_opening(void *context, decimal opening)
{
    REQUIRE(opening == *(decimal *)context);
}

static void add_entry(void *context, const struct lineage_row *row)
{
    decimal *balance = context;
    *balance += row->booking.change;
    REQUIRE(row->booking.balance == *balance);
}

static void check_break(void *context, const struct chain_break *found)
{
    (void)context;
    REQUIRE(found->kind != BREAK_NONE && found->row.name.seq > 0);
}

static decimal walk(struct row_source *source, int64_t closed_ms, int64_t from_ms, int64_t to_ms, decimal balance)
{
    struct period period = { source,        closed_ms, from_ms,     to_ms,
                             check_opening, add_entry, check_break, .context = &balance };
    period_walk(&period);
    REQUIRE(source->err == ERR_OK && period.closing.balance == balance);
    json_decref(topups_left_read(source, &period.closing.last, &(decimal){ 0 }));
    source->err = ERR_OK; /* a top-up's amount may be invalid */
    return balance;
}

static void check_periods(struct memory_rows *m, int64_t closed_ms)
{
    decimal balance = 0;
    for (size_t i = 0; i < m->count; i++) {
        const int64_t to_ms = i + 1 < m->count ? m->rows[i + 1].summary.at_ms : LINEAGE_END_MS;
        balance = walk(&m->source, closed_ms, m->rows[i].summary.at_ms, to_ms, balance);
    }
    REQUIRE(walk(&m->source, closed_ms, 0, LINEAGE_END_MS, 0) == balance);
    struct lineage l;
    lineage_init(&l, &m->source);
    REQUIRE(l.line_count == 0 || balance == l.spans[l.line_count - 1].last.balance);
    lineage_release(&l);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct memory_rows m = { .source.read = read_rows };
    struct buffer text = { 0 };
    buffer_bytes(&text, bytes_of(data, size));
    buffer_u8(&text, '\0');
    REQUIRE(buffer_end(&text) == ERR_OK);
    for (char *line = (char *)text.ptr, *end; m.count < ROWS_MAX && (end = strchr(line, '\n')); line = end + 1) {
        *end = '\0';
        add_row(&m, line);
    }
    check_periods(&m, 0);
    check_periods(&m, m.rows[m.count / 2].summary.at_ms);
    for (size_t i = 0; i < m.count; i++) lineage_row_release(&m.rows[i]);
    buffer_release(&text);
    return 0;
}
