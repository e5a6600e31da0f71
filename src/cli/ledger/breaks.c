/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/breaks.h"

#include "os/text.h"

#include <inttypes.h>
#include <stdio.h>

/* NULL if the list is full. */
static struct listed_break *add(struct breaks *b, const struct row_summary *row)
{
    if (b->count++ >= LISTED_BREAKS_MAX) return NULL;
    struct listed_break *listed = &b->listed[b->count - 1];
    listed->row = *row;
    if (b->budget) snprintf(listed->budget, sizeof listed->budget, " in \"%.72s\"", text_brief(b->budget).text);
    return listed;
}

void breaks_add(struct breaks *b, const struct chain_break *found)
{
    struct listed_break *listed = add(b, &found->row);
    if (!listed) return;
    char *text = listed->reason;
    const size_t size = sizeof listed->reason;
    const int64_t other = found->other.seq, previous = found->row.name.seq - 1;
    if (found->kind == BREAK_MISSING_ROWS && other == 0)
        snprintf(text, size, "the earlier rows of its chain are missing");
    else if (found->kind == BREAK_MISSING_ROWS && other + 1 == previous)
        snprintf(text, size, "the row with seq %" PRId64 " is missing", previous);
    else if (found->kind == BREAK_MISSING_ROWS)
        snprintf(text, size, "the rows with seq %" PRId64 " to %" PRId64 " are missing", other + 1, previous);
    else if (found->kind == BREAK_MISSING_PARENT || found->kind == BREAK_MISSING_MERGED)
        snprintf(text, size, "%s %s:%" PRId64 " is missing",
                 found->kind == BREAK_MISSING_PARENT ? "its parent" : "the merged row", found->other.chain, other);
    else if (found->kind == BREAK_SEQ)
        snprintf(text, size, "its seq is repeated: it follows seq %" PRId64, other);
    else
        snprintf(text, size, "its balance is %s, but the previous one plus its change is %s",
                 ledger_amount_text(found->row.balance).text, ledger_amount_text(found->expected).text);
}

void breaks_add_loss(struct breaks *b, const struct loss *loss, const struct row_summary *row)
{
    struct listed_break *listed = add(b, row);
    if (listed)
        snprintf(listed->reason, sizeof listed->reason, "the database has lost rows from between %s and %s%s",
                 ledger_report_time(b->report, loss->from_ms).text, ledger_report_time(b->report, loss->to_ms).text,
                 row->name.seq > 0 ? ", which may include some of this budget" : "");
}

void breaks_print_json(const struct breaks *b)
{
    struct buffer *text = &b->report->out->text;
    buffer_text(text, ",\"breaks\":[");
    for (const struct listed_break *l = b->listed; l < b->listed + lesser(b->count, LISTED_BREAKS_MAX); l++)
        buffer_printf(text, "%s{\"at\":\"%s\",\"chain\":\"%s\",\"seq\":%" PRId64 ",\"reason\":\"%s\"}",
                      l > b->listed ? "," : "", ledger_report_time(b->report, l->row.at_ms).text, l->row.name.chain,
                      l->row.name.seq, l->reason);
    buffer_printf(text, "],\"breaks_count\":%" PRIu64, b->count);
}

int breaks_report(const struct breaks *b, int status)
{
    const struct output *out = b->report->out;
    const uint64_t listed = lesser(b->count, LISTED_BREAKS_MAX), others = b->count - listed;
    for (const struct listed_break *l = b->listed; l < b->listed + listed; l++) {
        if (l->row.name.seq == 0)
            (void)output_error(out, "break: %s", l->reason);
        else
            (void)output_error(out, "break%s at the row %s:%" PRId64 " of %s: %s", l->budget, l->row.name.chain,
                               l->row.name.seq, ledger_report_time(b->report, l->row.at_ms).text, l->reason);
    }
    if (others > 0) (void)output_error(out, "and %" PRIu64 " more break%s", others, output_plural(others));
    return b->count > 0 ? EXIT_BREAK : status;
}
