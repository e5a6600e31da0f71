/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/lineage.h"

#include "base/alloc.h"
#include "command/meter/calendar.h"

/* The server keeps a deleted budget's head for 90 days. The last day allows for clocks that differ. */
#define FORGOTTEN_AFTER_MS (89 * SECONDS_PER_DAY * 1000)

struct chain_start {
    struct row_summary first;
    struct row_name parent;
    int64_t since_ms;
    struct buffer merged; /* struct row_name */
    uint32_t *spans;      /* in the order of their rows */
    uint32_t spans_count, spans_cap;
};

/* For rows of one chain. Their time comes first, because a damaged chain can repeat a seq. */
static bool precedes(const struct row_summary *a, const struct row_summary *b)
{
    return a->at_ms != b->at_ms ? a->at_ms < b->at_ms : a->name.seq < b->name.seq;
}

bool span_is_root(const struct span *span)
{
    return span->first.name.seq == 1 && span->parent.seq == 0;
}

bool lineage_is_on_line(const struct lineage *l, const struct span *span)
{
    return span < l->spans + l->line_count;
}

/* Chains */

static struct row_digest chain_key(const char *name)
{
    return row_digest_add((struct row_digest){ 0 }, bytes_of_text(name));
}

static struct chain_start *find_chain(const struct lineage *l, const char *name)
{
    return lineage_table_find(&l->chains, chain_key(name));
}

static bool add_chain(void *context, const struct lineage_row *row)
{
    struct lineage *l = context;
    struct chain_start *chain = rows_remember(l->source, &l->chains, chain_key(row->summary.name.chain));
    struct parsed_time since;
    if (!chain || chain->first.name.seq > 0) return true;
    chain->first = row->summary;
    chain->parent = row->parent;
    if (calendar_parse(bytes_of_text(lineage_row_detail(row, "since")), &since)) chain->since_ms = since.ms;
    struct bytes merged = bytes_of_text(lineage_row_detail(row, "merged"));
    for (struct row_name name; row_name_take(&merged, &name);)
        buffer_bytes(&chain->merged, bytes_of(&name, sizeof name));
    rows_fail(l->source, buffer_end(&chain->merged));
    return true;
}

/* If the chain's first row is missing, its earliest one stands in. NULL after a failure. */
static struct chain_start *chain_of(struct lineage *l, const struct row_summary *row)
{
    const struct row_filter earliest = { .chain = row->name.chain, .to_ms = LINEAGE_END_MS, .limit = 1 };
    if (!find_chain(l, row->name.chain)) rows_read(l->source, earliest, add_chain, l);
    struct chain_start *chain = find_chain(l, row->name.chain);
    if (!chain) rows_fail(l->source, ERR_CORRUPT);
    return l->source->err == ERR_OK ? chain : NULL;
}

const struct span *lineage_find_span(const struct lineage *l, const struct row_summary *row)
{
    const struct chain_start *chain = find_chain(l, row->name.chain);
    if (!chain || precedes(row, &chain->first)) return NULL;
    uint32_t low = 0;
    for (uint32_t high = chain->spans_count; low < high;) {
        const uint32_t middle = low + (high - low) / 2;
        if (precedes(&l->spans[chain->spans[middle]].last, row))
            low = middle + 1;
        else
            high = middle;
    }
    return low < chain->spans_count ? &l->spans[chain->spans[low]] : NULL;
}

/* Adds the rows up to `last` that are in no span yet. NULL if there are none. */
static struct span *add_span(struct lineage *l, struct chain_start *chain, const struct row_summary *last)
{
    struct span span = { .first = chain->first, .last = *last, .parent = chain->parent };
    if (chain->spans_count > 0) span.before = l->spans[chain->spans[chain->spans_count - 1]].last;
    if (precedes(last, &chain->first) || (chain->spans_count > 0 && !precedes(&span.before, last))) return NULL;
    rows_fail(l->source, mem_reserve(&l->spans, &l->spans_cap, l->spans_count + 1, sizeof span));
    rows_fail(l->source, mem_reserve(&chain->spans, &chain->spans_cap, chain->spans_count + 1, sizeof *chain->spans));
    if (l->source->err != ERR_OK) return NULL;
    chain->spans[chain->spans_count++] = l->spans_count;
    l->spans[l->spans_count] = span;
    return &l->spans[l->spans_count++];
}

/* The line */

static bool descends_from(const struct chain_start *chain, const struct row_summary *row)
{
    const struct row_name *merged = (const void *)chain->merged.ptr;
    for (size_t i = 0; i < chain->merged.len / sizeof *merged; i++) {
        if (row_name_equal(&row->name, &merged[i])) return true;
    }
    return row_name_equal(&row->name, &chain->parent);
}

static const struct chain_start *latest_child(const struct lineage *l, const struct row_summary *row)
{
    for (uint32_t i = l->chains.count; i > 0; i--) {
        const struct chain_start *chain = lineage_table_at(&l->chains, i - 1);
        if (descends_from(chain, row)) return chain;
    }
    return NULL;
}

/* Rule (1). */
static struct row_summary find_tip(struct lineage *l)
{
    struct row_summary tip = rows_latest(l->source, ROWS_CHAINS, LINEAGE_END_MS);
    const struct chain_start *chain = find_chain(l, LINEAGE_PROVISIONAL);
    if (!chain && tip.name.seq > 0) chain = latest_child(l, &tip);
    /* The bound ends a cycle of damaged rows. */
    for (uint32_t i = 0; chain && i < l->chains.count && l->source->err == ERR_OK; i++, chain = latest_child(l, &tip))
        tip = rows_read_one(l->source, (struct row_filter){ .chain = chain->first.name.chain,
                                                            .from_ms = chain->first.at_ms,
                                                            .to_ms = LINEAGE_END_MS,
                                                            .is_newest_first = true });
    return tip;
}

/* An opening balance is dated at the enabling, so the row after it tells when its life began. */
static int64_t find_birth_ms(struct lineage *l, const struct span *root)
{
    if (root->first.type != ENTRY_UNLISTED) return root->first.at_ms;
    if (row_is_same(&root->first, &root->last)) return root > l->spans ? root[-1].first.at_ms : root->first.at_ms;
    const struct row_filter second = {
        .chain = root->first.name.chain, .seq_min = 2, .from_ms = root->first.at_ms, .to_ms = LINEAGE_END_MS
    };
    return rows_read_one(l->source, second).at_ms;
}

/* None if a survey has found the budget without that deletion before the server could have forgotten it. */
static struct row_summary find_forgotten_deletion(struct lineage *l, const struct span *root)
{
    const struct row_summary deleted = rows_latest(l->source, ROWS_DELETE, find_birth_ms(l, root) - FORGOTTEN_AFTER_MS);
    const struct row_filter undone = { ROWS_ALL, deleted.at_ms + 1, deleted.at_ms + FORGOTTEN_AFTER_MS,
                                       LINEAGE_PROVISIONAL, .seq_max = deleted.name.seq };
    return deleted.name.seq > 0 && rows_read_one(l->source, undone).name.seq == 0 ? deleted : (struct row_summary){ 0 };
}

/* Rules (2) and (6). */
static struct row_summary find_predecessor(struct lineage *l, const struct span *span, int64_t since_ms)
{
    if (!span_is_root(span)) {
        const struct row_summary parent = rows_find(l->source, &span->parent, span->first.at_ms);
        return parent.name.seq > 0 ? parent : rows_latest(l->source, ROWS_CHAINS, span->first.at_ms);
    }
    const struct row_summary discarded = rows_latest(l->source, ROWS_CHAINS, since_ms);
    const struct row_summary deleted = find_forgotten_deletion(l, span);
    return deleted.name.seq > 0 && deleted.at_ms >= discarded.at_ms ? deleted : discarded;
}

static void find_line(struct lineage *l, struct row_summary last)
{
    while (last.name.seq > 0) {
        struct chain_start *chain = chain_of(l, &last);
        const struct span *span = chain && chain->spans_count == 0 ? add_span(l, chain, &last) : NULL;
        if (!span) break;
        last = find_predecessor(l, span, chain->since_ms);
    }
    l->line_count = l->spans_count;
    for (uint32_t i = 0; i < l->line_count / 2; i++) {
        const struct span later = l->spans[i];
        l->spans[i] = l->spans[l->line_count - 1 - i];
        l->spans[l->line_count - 1 - i] = later;
    }
    for (uint32_t i = 0; i < l->line_count; i++) {
        struct span *span = &l->spans[i];
        span->owner = find_chain(l, span->first.name.chain)->spans[0] = i;
        if (i > 0) span->before = span[-1].last;
    }
}

/* Merged rows */

static void widen_merge(struct span *owner, int64_t from_ms, int64_t last_ms)
{
    if (!owner->has_merged || from_ms < owner->merged_from_ms) owner->merged_from_ms = from_ms;
    if (!owner->has_merged || last_ms > owner->merged_last_ms) owner->merged_last_ms = last_ms;
    owner->has_merged = true;
}

/* Appends the rows that this leads to to `waiting`. */
static void merge_up_to(struct lineage *l, uint32_t owner, const struct row_name *name, struct buffer *waiting)
{
    const struct chain_start *known = find_chain(l, name->chain);
    if (known && known->spans_count > 0 && l->spans[known->spans[known->spans_count - 1]].last.name.seq >= name->seq)
        return;
    const struct row_summary last = rows_find(l->source, name, l->spans[owner].first.at_ms);
    struct chain_start *chain = last.name.seq > 0 ? chain_of(l, &last) : NULL;
    struct span *span = chain ? add_span(l, chain, &last) : NULL;
    if (!span) return;
    span->owner = owner;
    widen_merge(&l->spans[owner], span->before.name.seq > 0 ? span->before.at_ms : span->first.at_ms, last.at_ms);
    if (chain->spans_count > 1) return;
    buffer_bytes(waiting, buffer_view(&chain->merged));
    if (chain->parent.seq > 0) buffer_bytes(waiting, bytes_of(&chain->parent, sizeof chain->parent));
}

/* Rule (3). */
static void find_merged(struct lineage *l, uint32_t owner)
{
    struct buffer waiting = { 0 };
    buffer_bytes(&waiting, buffer_view(&find_chain(l, l->spans[owner].first.name.chain)->merged));
    for (struct row_name name; waiting.len > 0 && !waiting.failed && l->source->err == ERR_OK;) {
        waiting.len -= sizeof name;
        memcpy(&name, waiting.ptr + waiting.len, sizeof name);
        merge_up_to(l, owner, &name, &waiting);
    }
    rows_fail(l->source, buffer_end(&waiting));
    buffer_release(&waiting);
}

static bool keep_first_unsummarized(void *context, const struct lineage_row *row)
{
    struct row_summary *found = context;
    if (row->summary.type != ENTRY_UNLISTED || lineage_row_is_difference(row)) *found = row->summary;
    return found->name.seq == 0;
}

/* Rule (5). A chain begins with at most one row of summarized costs. */
static void find_carrier(struct lineage *l, struct span *span)
{
    struct row_summary row = { 0 };
    const struct row_filter filter = { ROWS_UNTIMED, span->first.at_ms, span->last.at_ms + 1, span->first.name.chain,
                                       .limit = 2 };
    rows_read(l->source, filter, keep_first_unsummarized, &row);
    span->adds_carrier = row.type != ENTRY_UNLISTED || lineage_find_span(l, &row) != span;
    span->carrier = span->adds_carrier ? span->first : row;
    if (span->has_merged) widen_merge(span, span->carrier.at_ms, span->carrier.at_ms);
}

void lineage_init(struct lineage *l, struct row_source *source)
{
    *l = (struct lineage){ .source = source, .chains.value_bytes = sizeof(struct chain_start) };
    rows_read(l->source, (struct row_filter){ ROWS_FIRST, .to_ms = LINEAGE_END_MS }, add_chain, l);
    find_line(l, find_tip(l));
    for (uint32_t i = 0; i < l->line_count && l->source->err == ERR_OK; i++) {
        find_merged(l, i);
        if (l->spans[i].has_merged || (i > 0 && span_is_root(&l->spans[i]))) find_carrier(l, &l->spans[i]);
    }
}

int64_t lineage_undone_merges_ms(const struct lineage *l, int64_t from_ms)
{
    int64_t earliest_ms = LINEAGE_END_MS;
    for (uint32_t i = 0; i < l->chains.count; i++) {
        const struct chain_start *chain = lineage_table_at(&l->chains, i);
        const struct row_name *names = (const void *)chain->merged.ptr;
        const bool is_undone = chain->first.at_ms >= from_ms && !lineage_find_span(l, &chain->first);
        for (size_t k = 0; is_undone && k < chain->merged.len / sizeof *names; k++) {
            const struct chain_start *merged = find_chain(l, names[k].chain);
            if (merged && merged->first.at_ms < earliest_ms) earliest_ms = merged->first.at_ms;
        }
    }
    return earliest_ms;
}

void lineage_release(struct lineage *l)
{
    for (uint32_t i = 0; i < l->chains.count; i++) {
        struct chain_start *chain = lineage_table_at(&l->chains, i);
        buffer_release(&chain->merged);
        mem_free(chain->spans);
    }
    lineage_table_release(&l->chains);
    mem_free(l->spans);
}
