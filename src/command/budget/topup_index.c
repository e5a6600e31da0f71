/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/topup_index.h"

#define SHORT_WALK_MAX 2u /* credits; a budget that needs no more gets no memo */

/* Zeroes are an empty memo. Each list has room for the longest id of a client. */
struct memo {
    decimal topups; /* balance.topups, which also changes with a top-up that the history lacks */
    decimal low, high;
    uint16_t spans_len, ids_len;
    uint8_t spans[680];
    uint8_t ids[280]; /* a hash and an id for each */
};
_Static_assert(sizeof(struct memo) <= SET_MEMO_BYTES, "a set's memo holds the lists");

static struct budget_run *run_of(const struct topup_index *index)
{
    return index->balance->run;
}

static struct key_ref history_key(const struct topup_index *index)
{
    return command_key_ref(run_of(index)->context, run_key(run_of(index), index->balance->name, PART_HISTORY));
}

/* --- Top-ups without a TTL --- */

static void add_span(struct buffer *spans, int64_t hash, decimal size, struct bytes id)
{
    buffer_u64(spans, (uint64_t)hash);
    buffer_signed(spans, size);
    buffer_string(spans, id);
}

/* Replaces *span with the one that follows it. False after the last. */
static bool next_span(struct reader *spans, struct topup_span *span)
{
    if (reader_left(spans) == 0) return false;
    span->start += span->size;
    span->hash = (int64_t)reader_u64(spans);
    span->size = reader_signed(spans);
    span->id = reader_string(spans, SIZE_MAX);
    return !spans->failed;
}

static void drop_spans(struct topup_index *index)
{
    buffer_clear(&index->spans);
    index->low = index->high = 0;
}

void topup_index_cover(struct topup_index *index, decimal low, decimal high)
{
    if (low >= high) return;
    topup_index_load(index);
    if (index->low <= low && high <= index->high) return;
    struct topup_walk walk = { .balance = index->balance };
    struct credit topup;
    drop_spans(index);
    for (decimal size; index->high < high && topup_walk_next_lasting(&walk, &topup, &size); index->high += size) {
        if (size > 0) add_span(&index->spans, topup.hash, size, topup.request);
    }
    if (index->high < high) index->high = high; /* the keys are damaged, or only partly merged */
    index->must_store |= walk.members_read > SHORT_WALK_MAX;
    topup_walk_release(&walk);
    (void)run_note(run_of(index), buffer_end(&index->spans));
}

void topup_index_visit(struct topup_index *index, decimal low, decimal high, span_visitor *visit, void *context)
{
    topup_index_cover(index, low, high);
    if (low >= high || run_of(index)->err != ERR_OK) return;
    struct reader spans = reader_of(buffer_view(&index->spans));
    for (struct topup_span span = { .start = index->low }; next_span(&spans, &span) && span.start < high;) {
        if (span.start + span.size > low) visit(context, &span);
    }
}

/* --- Top-ups with a TTL --- */

static void add_id(struct topup_index *index, int64_t hash, struct bytes id)
{
    if (revoked_sums_get(&index->id_offsets, hash) > 0) return;
    revoked_sums_add(&index->id_offsets, run_of(index), hash, (decimal)index->ids.len + 1);
    buffer_string(&index->ids, id);
    (void)run_note(run_of(index), buffer_end(&index->ids));
}

/* False if the index has not met this top-up. */
static bool get_id(const struct topup_index *index, int64_t hash, struct bytes *ret_id)
{
    const decimal offset = revoked_sums_get(&index->id_offsets, hash);
    *ret_id = bytes_of(NULL, 0);
    if (offset == 0 || run_of(index)->err != ERR_OK) return false;
    struct reader r = reader_of(bytes_after(buffer_view(&index->ids), (size_t)offset - 1));
    *ret_id = reader_string(&r, SIZE_MAX);
    return true;
}

/* One walk serves all calls. */
struct bytes topup_index_find_id(struct topup_index *index, int64_t hash)
{
    struct bytes id;
    topup_index_load(index);
    index->id_walk.balance = index->balance;
    while (!get_id(index, hash, &id) && run_of(index)->err == ERR_OK) {
        struct credit topup;
        if (!topup_walk_next_expiring(&index->id_walk, &topup))
            add_id(index, hash, bytes_of(NULL, 0));
        else if (topup.end_ms >= index->earliest_end_ms || topup.hash == hash)
            add_id(index, topup.hash, topup.request);
    }
    index->must_store |= index->id_walk.members_read > SHORT_WALK_MAX;
    return id;
}

/* --- The memo --- */

void topup_index_load(struct topup_index *index)
{
    struct budget_run *r = run_of(index);
    if (index->is_loaded || r->err != ERR_OK) return;
    const struct key_ref key = history_key(index);
    struct memo memo;
    keyspace_memo_read(r->context->service->keyspace, &key, &memo, sizeof memo);
    index->is_loaded = true;
    index->has_memo = memo.topups == index->balance->topups && memo.spans_len + memo.ids_len > 0;
    if (!index->has_memo) return;
    index->low = memo.low;
    index->high = memo.high;
    buffer_bytes(&index->spans, bytes_of(memo.spans, memo.spans_len));
    (void)run_note(r, buffer_end(&index->spans));
    for (struct reader ids = reader_of(bytes_of(memo.ids, memo.ids_len)); reader_left(&ids) > 0;) {
        const int64_t hash = (int64_t)reader_u64(&ids);
        add_id(index, hash, reader_string(&ids, SIZE_MAX));
    }
}

void topup_index_add(struct topup_index *index, const struct credit *credit)
{
    const bool is_topup = strcmp(credit->kind, "topup") == 0;
    index->must_store |= index->has_memo;
    if (strcmp(credit->kind, "revoke") == 0) {
        drop_spans(index);
    } else if (is_topup && credit->end_ms > 0) {
        add_id(index, request_key_hash(credit->request), request_key_id(credit->request));
    } else if (is_topup && credit->amount > 0) {
        index->low += credit->amount;
        index->high += credit->amount;
    }
}

/* Keeps the oldest, which pay first. */
static void store_spans(const struct topup_index *index, struct memo *memo)
{
    struct reader spans = reader_of(buffer_view(&index->spans));
    struct topup_span span = { .start = index->low };
    while (reader_left(&spans) > sizeof memo->spans) REQUIRE(next_span(&spans, &span));
    memo->low = span.start + span.size;
    memo->high = index->high;
    memo->spans_len = (uint16_t)reader_left(&spans);
    if (memo->spans_len > 0) memcpy(memo->spans, reader_take(&spans, memo->spans_len), memo->spans_len);
}

/* In the order in which they pay. */
static void store_ids(const struct topup_index *index, struct memo *memo)
{
    const struct credits *credits = &index->balance->terms.credits;
    struct buffer *text = run_text(run_of(index));
    for (const struct grant *g = credits->grants; g && g < credits->grants + credits->count; g++) {
        struct bytes id;
        if (g->id == 0 || grant_left(credits, g) == 0 || !get_id(index, g->id, &id)) continue;
        buffer_u64(text, (uint64_t)g->id);
        buffer_string(text, id);
        if (!run_note(run_of(index), buffer_end(text)) || text->len > sizeof memo->ids) return;
        memcpy(memo->ids, text->ptr, text->len);
        memo->ids_len = (uint16_t)text->len;
    }
}

void topup_index_store(struct topup_index *index)
{
    struct budget_run *r = run_of(index);
    if (!index->must_store || r->err != ERR_OK) return;
    struct memo memo = { .topups = index->balance->topups };
    store_spans(index, &memo);
    store_ids(index, &memo);
    const struct key_ref key = history_key(index);
    keyspace_memo_write(r->context->service->keyspace, &key, &memo, sizeof memo);
}

void topup_index_release(struct topup_index *index)
{
    buffer_release(&index->spans);
    buffer_release(&index->ids);
    revoked_sums_release(&index->id_offsets);
    topup_walk_release(&index->id_walk);
}
