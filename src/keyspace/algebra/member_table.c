/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/algebra/member_table.h"

#define NO_ROW UINT32_MAX

/* There are as many buckets as members, so each row also holds the bucket with its number. */
struct row {
    double score;
    size_t name_at;
    uint32_t name_len, hash;
    uint32_t next;   /* in the member's bucket */
    uint32_t bucket; /* its first row */
};

static struct row *row_at(const struct member_table *t, uint32_t index)
{
    return (struct row *)(void *)t->rows.ptr + index;
}

static struct bytes row_name(const void *table, uint32_t index)
{
    const struct member_table *t = table;
    const struct row *row = row_at(t, index);
    return row->name_len > 0 ? bytes_of(t->names.ptr + row->name_at, row->name_len) : bytes_of_text("");
}

/* The highest power of two in a number above 0. */
static uint32_t top_bit(uint32_t number)
{
    return UINT32_C(1) << (31 - __builtin_clz(number));
}

/* The low bits of the hash select it, with one bit less if that bucket does not exist yet. The table is not empty. */
static uint32_t *bucket_of(const struct member_table *t, uint32_t hash)
{
    const uint32_t top = top_bit(t->count), number = hash & (2 * top - 1);
    return &row_at(t, number < t->count ? number : number - top)->bucket;
}

static struct row *find_row(const struct member_table *t, struct bytes name, uint32_t hash)
{
    for (uint32_t at = t->count > 0 ? *bucket_of(t, hash) : NO_ROW; at != NO_ROW; at = row_at(t, at)->next) {
        if (row_at(t, at)->hash == hash && bytes_equal(row_name(t, at), name)) return row_at(t, at);
    }
    return NULL;
}

static void link_row(struct member_table *t, uint32_t index)
{
    uint32_t *bucket = bucket_of(t, row_at(t, index)->hash);
    row_at(t, index)->next = *bucket;
    *bucket = index;
}

/* Distributes the rows of the bucket that the newest one splits. */
static void split_bucket(struct member_table *t, uint32_t newest)
{
    uint32_t *old = &row_at(t, newest - top_bit(newest))->bucket, at = *old;
    *old = NO_ROW;
    while (at != NO_ROW) {
        const uint32_t next = row_at(t, at)->next;
        link_row(t, at);
        at = next;
    }
}

void member_table_release(struct member_table *t)
{
    order_tree_release(&t->by_score);
    buffer_release(&t->rows);
    buffer_release(&t->names);
}

bool member_table_has(const struct member_table *t, struct bytes name)
{
    return t->count > 0 && find_row(t, name, (uint32_t)keyspace_hash_key(t->k, name));
}

enum err member_table_add(struct member_table *t, struct bytes name, double score, double **ret_existing)
{
    REQUIRE(t->by_score.count == 0);
    const uint32_t hash = (uint32_t)keyspace_hash_key(t->k, name);
    struct row *existing = find_row(t, name, hash);
    *ret_existing = existing ? &existing->score : NULL;
    if (existing) return ERR_OK;
    const struct row row = { score, t->names.len, (uint32_t)name.len, hash, .bucket = NO_ROW };
    buffer_bytes(&t->rows, bytes_of(&row, sizeof row));
    buffer_bytes(&t->names, name);
    if (t->rows.failed || t->names.failed || t->count == NO_ROW) return ERR_NOMEM;
    const uint32_t index = t->count++;
    if (index > 0) split_bucket(t, index);
    link_row(t, index);
    return ERR_OK;
}

enum err member_table_sort(struct member_table *t, uint32_t members_max)
{
    for (uint32_t i = t->by_score.count; i < member_table_count(t); i++) {
        if (members_max-- == 0) return ERR_PARTIAL;
        const struct order_key key = {
            ORDER_BY_SCORE_AND_NAME, { row_at(t, i)->score, i }, row_name(t, i), row_name, t
        };
        if (order_tree_insert(&t->by_score, &key) != ERR_OK) return ERR_NOMEM;
    }
    return ERR_OK;
}

struct member_value member_table_at(const struct member_table *t, uint32_t index)
{
    REQUIRE(index < member_table_count(t));
    if (t->by_score.count > 0) index = order_tree_at(&t->by_score, index, &(uint32_t){ 0 })->id;
    return (struct member_value){ row_name(t, index), .score = row_at(t, index)->score, .exists = true };
}
