/* SPDX-License-Identifier: Apache-2.0 */
/* Locating, reading and removing ranges of a sorted set. */
#include "base/alloc.h"
#include "keyspace/keys/admission.h"
#include "keyspace/sorted_set/open_set.h"
#include "keyspace/sorted_set/range_snapshot.h"

#define SORT_STEP_MEMBERS 1024u

/* Locating */

static enum err sort_step(const struct open_key *o)
{
    const uint32_t members_max = key_is_large(o) ? SORT_STEP_MEMBERS : UINT32_MAX;
    return score_index_repair(o->s, key_collection(o), o->by, members_max);
}

bool keyspace_sort_step(struct keyspace *k, const struct key_ref *key)
{
    const struct open_key o = key_lock(k, key);
    const bool is_done = o.collection == 0 || sort_step(&o) != ERR_PARTIAL;
    key_unlock(&o);
    return is_done;
}

/* After ERR_OK, a set that exists is in order. */
static enum err read_in_order(struct open_key *o, bool defers, struct read_result *ret_set)
{
    for (;; key_yield(o)) {
        enum err err = key_read_as(o, KEY_SORTED_SET, ret_set);
        if (err == ERR_OK && ret_set->exists) err = sort_step(o);
        if (err != ERR_PARTIAL || defers) return err;
    }
}

static struct rank_span span_of_ranks(const struct sorted_range *range, uint32_t length)
{
    int64_t first = range->low.rank < 0 ? range->low.rank + length : range->low.rank;
    int64_t last = range->high.rank < 0 ? range->high.rank + length : range->high.rank;
    if (first < 0) first = 0;
    if (last >= length) last = (int64_t)length - 1;
    if (first > last) return (struct rank_span){ 0 };
    return (struct rank_span){ (uint32_t)(range->is_reversed ? length - 1 - last : first),
                               .count = (uint32_t)(last - first + 1) };
}

/* How many members come before the range begins, or with is_high before it ends. */
static uint32_t rank_of_bound(const struct open_key *o, const struct order_tree *tree, const struct sorted_range *range,
                              bool is_high)
{
    const struct range_bound *bound = is_high ? &range->high : &range->low;
    if (bound->kind == BOUND_BELOW_ALL) return 0;
    if (bound->kind == BOUND_ABOVE_ALL) return tree->count;
    const enum order_by by = range->kind == RANGE_BY_SCORE ? ORDER_BY_SCORE : ORDER_BY_NAME;
    const struct order_key key = score_index_key(o->s, by, bound->score, bound->name);
    return order_tree_rank(tree, &key, is_high == (bound->kind == BOUND_INCLUSIVE));
}

static struct rank_span span_of_member(const struct open_key *o, const struct order_tree *tree, struct bytes name)
{
    double score;
    const struct key_member m = key_member_find(o, KEY_SORTED_SET, name);
    if (m.cell == 0 || !member_score(o->s, m.cell, o->by, &score, &(uint64_t){ 0 })) return (struct rank_span){ 0 };
    const struct order_key key = score_index_key(o->s, ORDER_BY_SCORE_AND_NAME, score, name);
    const uint32_t rank = order_tree_rank(tree, &key, false);
    return (struct rank_span){ rank, rank < tree->count, score };
}

static struct rank_span span_of(const struct open_key *o, const struct sorted_range *range)
{
    const struct order_tree *tree = score_index_tree(o->s, key_collection(o));
    if (range->kind == RANGE_BY_RANK) return span_of_ranks(range, tree->count);
    if (range->kind == RANGE_OF_MEMBER) return span_of_member(o, tree, range->low.name);
    const uint32_t first = rank_of_bound(o, tree, range, false), end = rank_of_bound(o, tree, range, true);
    return (struct rank_span){ first, .count = end > first ? end - first : 0 };
}

static struct rank_span apply_limit(struct rank_span span, const struct sorted_range *range)
{
    if (range->offset >= span.count) return (struct rank_span){ 0 };
    const uint32_t offset = (uint32_t)range->offset, left = span.count - offset;
    const uint32_t count = range->limit < left ? (uint32_t)range->limit : left;
    return (struct rank_span){ span.first + (range->is_reversed ? left - count : offset), .count = count };
}

static enum err locate(struct open_key *o, const struct sorted_range *range, struct rank_span *ret_span,
                       struct read_result *ret_set)
{
    const enum err err = read_in_order(o, range->defers, ret_set);
    *ret_span = err == ERR_OK && ret_set->exists ? span_of(o, range) : (struct rank_span){ 0 };
    if (range->is_limited) *ret_span = apply_limit(*ret_span, range);
    return err;
}

enum err keyspace_range_locate(struct keyspace *k, const struct key_ref *key, const struct sorted_range *range,
                               struct rank_span *ret_span, struct read_result *ret_set)
{
    struct open_key o = key_lock(k, key);
    const enum err err = locate(&o, range, ret_span, ret_set);
    key_unlock(&o);
    return err;
}

/* Memos */

void keyspace_memo_read(struct keyspace *k, const struct key_ref *key, void *ret_memo, size_t size)
{
    REQUIRE(size <= SET_MEMO_BYTES);
    const struct open_key o = key_lock(k, key);
    const void *stored = o.collection > 0 ? score_index_memo(o.s, key_collection(&o), false) : NULL;
    if (stored)
        memcpy(ret_memo, stored, size);
    else
        memset(ret_memo, 0, size);
    key_unlock(&o);
}

void keyspace_memo_write(struct keyspace *k, const struct key_ref *key, const void *memo, size_t size)
{
    REQUIRE(size <= SET_MEMO_BYTES);
    const struct open_key o = key_lock(k, key);
    void *stored = o.collection > 0 ? score_index_memo(o.s, key_collection(&o), true) : NULL;
    if (stored) memcpy(stored, memo, size);
    key_unlock(&o);
}

/* Pages */

struct page_record {
    double score;
    size_t name_len;
};

static void page_put(struct scored_page *page, const struct stripe *s, struct order_item item)
{
    const struct bytes name = cell_stored_bytes(stripe_cell(s, item.id));
    const struct page_record record = { item.score, name.len };
    uint8_t *room = buffer_reserve(&page->bytes, sizeof record + name.len);
    if (!room) return;
    memcpy(room, &record, sizeof record);
    memcpy(room + sizeof record, name.ptr, name.len);
    page->bytes.len += sizeof record + name.len;
}

bool scored_page_next(struct scored_page *page, struct member_value *ret_member)
{
    if (page->read == page->bytes.len) {
        page->read = page->bytes.len = 0;
        return false;
    }
    struct page_record record;
    const uint8_t *at = page->bytes.ptr + page->read;
    memcpy(&record, at, sizeof record);
    *ret_member =
        (struct member_value){ bytes_of(at + sizeof record, record.name_len), .score = record.score, .exists = true };
    page->read += sizeof record + record.name_len;
    return true;
}

static struct range_snapshot *snapshot_of(const struct open_key *o, struct rank_span span,
                                          const struct sorted_range *range)
{
    return range_snapshot_new(o, score_index_tree(o->s, key_collection(o)), span, range->is_reversed);
}

enum err sorted_set_snapshot(struct open_key *o, const struct sorted_range *range, uint64_t *commit,
                             struct range_snapshot **ret_snapshot)
{
    struct sorted_range deferring = *range;
    struct rank_span span;
    struct read_result set;
    deferring.defers = true;
    const enum err err = locate(o, &deferring, &span, &set);
    if (set.commit > *commit) *commit = set.commit;
    *ret_snapshot = span.count > 0 ? snapshot_of(o, span, range) : NULL;
    return span.count > 0 && !*ret_snapshot ? ERR_NOMEM : err;
}

void scored_page_release(struct scored_page *page)
{
    if (page->rest) range_snapshot_discard(page->rest);
    buffer_release(&page->bytes);
    *page = (struct scored_page){ 0 };
}

/* Reading */

static enum err fill_page(struct scored_page *page, const struct stripe *s)
{
    struct range_snapshot *rest = page->rest;
    if (rest->has_failed) return ERR_NOMEM;
    for (uint32_t i = 0; i < KEY_ATOMIC_MEMBERS_MAX && range_snapshot_has_more(rest); i++) {
        struct order_item item;
        if (!range_snapshot_take(rest, &item)) continue;
        page_put(page, s, item);
        page->count++;
    }
    if (!range_snapshot_has_more(rest)) {
        range_snapshot_free(rest);
        page->rest = NULL;
    }
    return buffer_end(&page->bytes);
}

enum err keyspace_range_read(struct keyspace *k, const struct key_ref *key, const struct sorted_range *range,
                             struct scored_page *page, struct read_result *ret_set)
{
    struct rank_span span;
    struct open_key o = key_lock(k, key);
    enum err err = locate(&o, range, &span, ret_set);
    if (span.count > 0) {
        page->rest = snapshot_of(&o, span, range);
        err = page->rest ? fill_page(page, o.s) : ERR_NOMEM;
    }
    key_unlock(&o);
    return err;
}

enum err scored_page_advance(struct scored_page *page)
{
    struct stripe *s = keyspace_stripe(page->rest->k, page->rest->key.hash);
    page->read = page->bytes.len = 0;
    spinlock_take(&s->lock);
    const enum err err = fill_page(page, s);
    spinlock_give(&s->lock);
    return err;
}

/* Removing */

struct removal {
    struct range_snapshot *snapshot;
    struct scored_page *page;
    enum range_removal kind;
};

static enum err remove_item(const struct removal *r, struct open_key *o, struct order_item item, uint64_t *commit)
{
    double score;
    if (!member_score(o->s, item.id, o->by, &score, commit) || score != item.score) return ERR_OK;
    if (r->kind != RANGE_REMOVE) page_put(r->page, o->s, item);
    if (r->page->bytes.failed) return ERR_NOMEM;
    r->page->count++;
    struct key_member member = { .type = KEY_SORTED_SET, .cell = item.id };
    return r->kind == RANGE_POP_LIVE ? key_member_delete_live(o, &member) : key_member_delete(o, &member);
}

static enum err remove_some(const struct removal *r, struct open_key *o, uint32_t members_max, uint64_t *commit)
{
    enum err err = r->snapshot->has_failed ? ERR_NOMEM : ERR_OK;
    for (; err == ERR_OK && members_max > 0 && range_snapshot_has_more(r->snapshot); members_max--) {
        struct order_item item;
        if (range_snapshot_take(r->snapshot, &item)) err = remove_item(r, o, item, commit);
    }
    if (o->collection > 0 && key_collection(o)->commit > *commit) *commit = key_collection(o)->commit;
    return err == ERR_OK && range_snapshot_has_more(r->snapshot) ? ERR_PARTIAL : err;
}

static enum err removal_step(void *state, uint32_t members_max, uint64_t *commit)
{
    const struct removal *r = state;
    struct open_key o = key_lock(r->snapshot->k, &r->snapshot->key);
    const enum err err = remove_some(r, &o, members_max, commit);
    key_unlock(&o);
    return err;
}

static void removal_free(void *state)
{
    struct removal *r = state;
    range_snapshot_discard(r->snapshot);
    mem_free(r);
}

static bool has_room_to_pop(const struct removal *r, const struct stripe *s)
{
    if (r->kind == RANGE_REMOVE || !keyspace_is_capped(s->keyspace)) return true;
    size_t bytes = 0;
    for (uint32_t i = 0; i < r->snapshot->count; i++)
        bytes += sizeof(struct page_record) + cell_stored_bytes(stripe_cell(s, r->snapshot->items[i].id)).len;
    return key_admit_pop(r->snapshot->k, &r->page->bytes, r->snapshot->count, bytes) == ERR_OK;
}

/* Takes ownership of the snapshot. */
static enum err start_removal(const struct removal *r, struct open_key *o, uint64_t *commit, struct key_job **ret_job)
{
    static const struct job_work work = { removal_step, removal_free, NULL };
    enum err err = ERR_NOMEM;
    const bool has_room = has_room_to_pop(r, o->s);
    if (has_room && r->snapshot->count <= KEY_ATOMIC_MEMBERS_MAX) {
        err = remove_some(r, o, UINT32_MAX, commit);
    } else if (has_room) {
        struct removal *state = mem_alloc(sizeof *state);
        if (state) *ret_job = key_job_new(o->k, &r->snapshot->key, &work, memcpy(state, r, sizeof *state));
        if (*ret_job) return ERR_OK;
        mem_free(state);
    }
    range_snapshot_free(r->snapshot);
    return err;
}

enum err keyspace_range_remove(struct keyspace *k, const struct key_ref *key, const struct sorted_range *range,
                               enum range_removal kind, struct scored_page *page, uint64_t *ret_commit,
                               struct key_job **ret_job)
{
    struct read_result set;
    struct rank_span span;
    struct key_job *job = NULL;
    struct open_key o = key_lock(k, key);
    enum err err = locate(&o, range, &span, &set);
    *ret_commit = set.commit;
    if (err == ERR_OK) err = keyspace_may_write(k);
    if (err == ERR_OK) err = key_admit_removal(&o, span.count);
    if (err == ERR_OK && span.count > 0) {
        const struct removal r = { snapshot_of(&o, span, range), page, kind };
        err = r.snapshot ? start_removal(&r, &o, ret_commit, &job) : ERR_NOMEM;
    }
    key_unlock(&o);
    if (ret_job) *ret_job = job;
    return err != ERR_OK || ret_job ? err : key_job_finish(job, ret_commit);
}
