/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/totals.h"

#include "cli/table/values.h"

#include <ctype.h>
#include <math.h>

#define SUM_TOLERANCE 0.01 /* a report rounds its rows and its totals separately */
/* What spreadsheets write in other languages. They need their capital, because a metric may be called "sum". */
#define OTHER_LABELS "sum summe summa suma somme gesamt gesamtsumme gesamtergebnis totaal eindtotaal totale totalt "

enum total_label totals_label(struct bytes text)
{
    bool has_total = false, has_other = false, has_space = false;
    if (text.len > 0 && isupper(text.ptr[0]) && text_is_listed(text, OTHER_LABELS)) return TOTAL_ALONE;
    if (text.len < strlen("total") || !(memmem(text.ptr, text.len, "ot", 2) || memmem(text.ptr, text.len, "OT", 2)))
        return TOTAL_NONE; /* most names, cheaply */
    for (size_t start = 0, end = 0; end <= text.len; end++) {
        if (end < text.len && (isalnum(text.ptr[end]) || !isascii(text.ptr[end]))) continue;
        const struct bytes word = bytes_of(end > start ? text.ptr + start : NULL, end - start);
        const bool is_total = word.len > 0 && text_is_listed(word, "total totals subtotal subtotals grandtotal ");
        has_total |= is_total;
        has_other = has_other || (word.len > 0 && !is_total && !text_is_listed(word, "sub grand "));
        has_space |= end < text.len && text.ptr[end] == ' ';
        start = end + 1;
    }
    if (has_total && !has_other) return TOTAL_ALONE;
    return has_total && has_space ? TOTAL_IN_NAME : TOTAL_NONE; /* not a key such as requests:total */
}

static uint64_t hash_label(const struct table *t, struct bytes text)
{
    return seen_hash(text, t->options.seed + 2);
}

void totals_offer_label(const struct table *t, struct total_candidate *row, struct bytes text)
{
    const enum total_label label = totals_label(text);
    if (label <= row->label || seen_get(&t->seen, hash_label(t, text)).line > 0) return;
    row->label = label;
    row->text = text;
}

static bool is_near(decimal amount, double sum)
{
    return fabs((double)amount - sum) < fabs((double)amount) * SUM_TOLERANCE;
}

bool totals_check(struct table *t, const struct total_candidate *row)
{
    bool is_total = false;
    for (size_t i = 0; i < TABLE_SUMS_MAX && row->label != TOTAL_NONE; i++)
        is_total |= is_near(row->amounts[i], t->sums[i]) || is_near(row->amounts[i], t->subtotals[i]);
    t->summed_rows += !is_total;
    for (size_t i = 0; i < TABLE_SUMS_MAX; i++) {
        const double amount = is_total || row->amounts[i] == 0 ? 0 : (double)row->amounts[i];
        t->sums[i] += amount;
        t->subtotals[i] = is_total ? 0 : t->subtotals[i] + amount;
    }
    if (row->label == TOTAL_NONE) return true;
    const bool is_bare_label = row->label == TOTAL_ALONE && !row->is_data;
    if (is_total && is_bare_label && t->summed_rows >= row->rows_min)
        return table_reject(t, "the row", row->text, TOTALS_REFUSAL "%s", row->remedy);
    if (is_total || (is_bare_label && !t->schema->takes_any_name))
        table_warn(t, WARN_TOTAL, "the row", row->text, "may be a sum of other rows, but is read as data");
    if (!is_total) seen_put(&t->seen, hash_label(t, row->text), t->line, 0);
    return true;
}

bool totals_explain(struct table *t, struct total_candidate *row, const struct bytes *amounts, size_t count)
{
    REQUIRE(count <= TABLE_SUMS_MAX);
    for (size_t i = 0; i < count && !row->is_data; i++) {
        struct cell_amount amount;
        if (t->sums[i] == 0) continue;
        if (row->label == TOTAL_ALONE) return table_reject(t, "the row", row->text, TOTALS_REFUSAL "%s", row->remedy);
        if (t->summed_rows > 1 && !amount_parse(amounts[i], values_number_style(t), &amount) &&
            is_near(amount.value, t->sums[i]))
            return table_reject(t, "the row with the amount", amounts[i], TOTALS_REFUSAL "%s", row->remedy);
    }
    return false;
}
