/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/topup_index.h"

#define SHORT_WALK_MAX 2u        /* credits; a budget that needs no more gets no memo */
#define EXTENSION_MEMBERS 8u     /* that are read at once */
#define EXTENDED_BYTES_MAX 8192u /* of spans; each further one would copy them all */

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

static void add_span(struct buffer *spans, const struct topup_span *span)
{
    buffer_u64(spans, (uint64_t)span->hash);
    buffer_u32(spans, span->rank);
    buffer_u32(spans, span->revoked_rank);
    buffer_signed(spans, span->size);
    buffer_string(spans, span->id);
}

/* Replaces *span with the one that follows it. False after the last. */
static bool next_span(struct reader *spans, struct topup_span *span)
{
    if (reader_left(spans) == 0) return false;
    span->start += span->size;
    span->hash = (int64_t)reader_u64(spans);
    span->rank = reader_u32(spans);
    span->revoked_rank = reader_u32(spans);
    span->size = reader_signed(spans);
    span->id = reader_string(spans, SIZE_MAX);
    return !spans->failed;
}

static void drop_spans(struct topup_index *index)
{
    buffer_clear(&index->spans);
    index->low = index->high = 0;
}

/* Replaces the spans with those from 0. */
static void walk_spans(struct topup_index *index, decimal high)
{
    struct topup_walk walk = { .balance = index->balance };
    struct topup_span span = { .revoked_rank = RANK_NONE };
    drop_spans(index);
    for (struct credit topup; index->high < high && topup_walk_next_lasting(&walk, &topup, &span.size);) {
        span.hash = topup.hash;
        span.id = topup.request;
        span.rank = topup_walk_rank(&walk);
        if (span.size > 0) add_span(&index->spans, &span);
        if (span.size < topup.amount) span.revoked_rank = span.rank;
        index->high += span.size;
    }
    if (index->high < high) index->high = high; /* the keys are damaged, or only partly merged */
    index->must_store |= walk.members_read > SHORT_WALK_MAX;
    topup_walk_release(&walk);
    (void)run_note(run_of(index), buffer_end(&index->spans));
}

struct extension {
    struct topup_index *index;
    uint32_t rank, revoked_rank; /* the first is that of the member that was read last */
};

static void prepend_span(void *context, struct member_value member)
{
    struct extension *e = context;
    struct topup_index *index = e->index;
    struct credit topup;
    e->rank++;
    if (!history_parse_credit(member.name, &topup) || !credit_is_purchase(&topup)) return;
    struct buffer spans = { 0 };
    add_span(&spans, &(struct topup_span){ topup.hash, topup.request, 0, topup.amount, e->rank, e->revoked_rank });
    buffer_bytes(&spans, buffer_view(&index->spans));
    (void)run_note(run_of(index), buffer_end(&spans));
    buffer_release(&index->spans);
    index->spans = spans;
    index->low -= topup.amount;
    index->must_store = true;
}

/* Adds newer spans. It may stop before it has reached `low`. */
static void extend_spans(struct topup_index *index, decimal low)
{
    struct budget_run *r = run_of(index);
    struct reader spans = reader_of(buffer_view(&index->spans));
    struct topup_span newest = { 0 };
    if (!next_span(&spans, &newest) || newest.rank == RANK_NONE) return;
    struct extension e = { index, newest.rank, newest.revoked_rank };
    while (index->low > low && index->spans.len < EXTENDED_BYTES_MAX && e.rank + 1 < e.revoked_rank) {
        const uint32_t first = e.rank + 1, end = (uint32_t)lesser((uint64_t)first + EXTENSION_MEMBERS, e.revoked_rank);
        const struct sorted_range range = { RANGE_BY_RANK, .low.rank = first, .high.rank = end - 1 };
        run_visit(r, run_key(r, index->balance->name, PART_HISTORY), &range, prepend_span, &e);
        if (e.rank + 1 < end) return;
    }
}

void topup_index_cover(struct topup_index *index, decimal low, decimal high)
{
    if (low >= high) return;
    topup_index_load(index);
    if (index->low > low && high <= index->high) extend_spans(index, low);
    if (index->low > low || high > index->high) walk_spans(index, high);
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
        if (index->must_store) walk_spans(index, balance_purchased(index->balance)); /* so that no charge has to */
    } else if (is_topup && credit->end_ms > 0) {
        add_id(index, request_key_hash(credit->request), request_key_id(credit->request));
    } else if (is_topup && credit->amount > 0) {
        index->low += credit->amount;
        index->high += credit->amount;
    }
}

/* Keeps the spans that will pay next, and the one that a refund would restore first. */
static void store_spans(const struct topup_index *index, struct memo *memo)
{
    const decimal purchased = balance_purchased(index->balance);
    struct bytes kept = buffer_view(&index->spans);
    struct reader spans = reader_of(kept);
    struct topup_span span = { .start = index->low };
    while (next_span(&spans, &span) && span.start + span.size <= purchased) continue;
    kept.len -= reader_left(&spans);
    memo->high = reader_left(&spans) > 0 ? span.start + span.size : index->high;

    spans = reader_of(kept);
    span = (struct topup_span){ .start = index->low };
    while (reader_left(&spans) > sizeof memo->spans) REQUIRE(next_span(&spans, &span));
    memo->low = span.start + span.size;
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
