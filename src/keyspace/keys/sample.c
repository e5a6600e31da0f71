/* SPDX-License-Identifier: Apache-2.0 */
/* A few members are drawn by rank; more take one pass over all. */
#include "keyspace/keys/sample.h"

#include "keyspace/keys/field_order.h"

#define DRAWS_PER_MEMBER 16u /* a draw may hit a deleted member, or one that was drawn before */
/* Further draws, for a set that SPOP has left mostly deleted; still cheaper than a pass. */
#define MEMBERS_PER_DRAW 8u
#define RUNS_PER_MEMBER 32u /* skipping so many runs of a cell set takes as long as reading a member */

/* One slice. The functions that fill it return whether the sample is complete. */
struct sampling {
    struct open_key key;
    struct member_sample *sample;
    struct member_page *page;
    struct key_slice slice;
    uint32_t length;
    uint64_t commit;
};

static bool member_exists(struct sampling *x, const struct key_member *m, struct read_result *ret_reading)
{
    x->slice.members++;
    key_member_read(&x->key, m, ret_reading);
    if (ret_reading->commit > x->commit) x->commit = ret_reading->commit;
    return ret_reading->exists && m->type == x->sample->type;
}

static void take(struct sampling *x, const struct key_member *m, const struct read_result *reading)
{
    if (!x->page->omits_values) x->slice.text_bytes += key_member_text_bytes(&x->key, m);
    member_page_add(x->page, &x->key, m, reading);
}

static bool needs_more(const struct sampling *x)
{
    return x->page->count < x->sample->wanted && x->page->bytes.len <= READ_BYTES_MAX;
}

static void begin_pass(struct sampling *x)
{
    member_page_clear(x->page);
    x->sample->stage = SAMPLE_IN_ONE_PASS;
    x->sample->left = x->length;
    if (x->sample->wanted > x->length) x->sample->wanted = x->length;
}

/* Selection sampling (Knuth, 3.4.2). */
static bool sample_in_one_pass(struct sampling *x)
{
    struct member_sample *sample = x->sample;
    for (struct key_member m; needs_more(x);) {
        struct read_result reading;
        if (slice_is_exceeded(&x->slice)) return false;
        if (!key_member_scan(&x->key, &x->page->cursor, &m)) break;
        if (!member_exists(x, &m, &reading)) continue;
        if (random_below(sample->random, sample->left--) < sample->wanted - x->page->count) take(x, &m, &reading);
    }
    return true;
}

static void draw(struct sampling *x)
{
    const struct cell_set *cells = &key_collection(&x->key)->members;
    uint32_t cursor = cell_set_at(cells, (uint32_t)random_below(x->sample->random, cell_set_count(cells))) - 1;
    struct key_member m;
    struct read_result reading;
    x->slice.members += cell_set_runs(cells) / RUNS_PER_MEMBER;
    bool is_new = key_member_next(&x->key, &cursor, &m) && member_exists(x, &m, &reading);
    for (uint32_t i = 0; i < x->page->count && is_new; i++) is_new = x->sample->drawn[i] != m.cell;
    if (!is_new) return;
    x->sample->drawn[x->page->count] = m.cell;
    take(x, &m, &reading);
}

static bool sample_by_rank(struct sampling *x)
{
    for (; needs_more(x) && x->sample->left > 0; x->sample->left--) {
        if (slice_is_exceeded(&x->slice)) return false;
        draw(x);
    }
    if (!needs_more(x)) return true;
    begin_pass(x);
    x->slice = (struct key_slice){ 0 }; /* so that a collection that fits in a slice is read atomically */
    return sample_in_one_pass(x);
}

static bool sample_slice(struct sampling *x, const struct read_result *key)
{
    struct member_sample *sample = x->sample;
    if (sample->stage == SAMPLE_NOT_BEGUN) {
        sample->wanted = sample->count_max < x->length ? (uint32_t)sample->count_max : x->length;
        begin_pass(x);
        if (sample->wanted == x->length && hash_is_ordered(&x->key, key) &&
            member_page_add_ordered(x->page, &x->key, &x->commit))
            return true;
        if (sample->wanted <= DRAWN_MEMBERS_MAX && sample->wanted <= x->length / 2) {
            sample->stage = SAMPLE_BY_RANK;
            sample->left = sample->wanted * DRAWS_PER_MEMBER +
                           cell_set_count(&key_collection(&x->key)->members) / MEMBERS_PER_DRAW;
        }
    }
    return sample->stage == SAMPLE_BY_RANK ? sample_by_rank(x) : sample_in_one_pass(x);
}

enum err keyspace_sample_members(struct keyspace *k, const struct key_ref *key, struct member_sample *sample,
                                 struct member_page *page, struct read_result *ret_key)
{
    struct sampling x = { .key = key_lock(k, key), .sample = sample, .page = page };
    key_read(&x.key, ret_key);
    const bool has_members = ret_key->exists && ret_key->type == sample->type;
    x.commit = ret_key->commit;
    x.length = has_members ? (uint32_t)ret_key->value : 0;
    const bool is_complete = !has_members || sample_slice(&x, ret_key);
    key_unlock(&x.key);
    ret_key->commit = x.commit;
    if (!has_members) member_page_clear(page);
    if (!has_members && ret_key->exists) return ERR_WRONG_TYPE;
    if (page->bytes.len > READ_BYTES_MAX) return ERR_READ_TOO_LONG;
    return is_complete || page->bytes.failed ? buffer_end(&page->bytes) : ERR_PARTIAL;
}
