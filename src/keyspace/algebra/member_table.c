/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/algebra/member_table.h"

struct row {
    double score;
    size_t name_at, name_len;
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

static struct order_key name_key(const struct member_table *t, struct bytes name)
{
    const struct order_item item = { (double)(keyspace_hash_key(t->k, name) >> 11), member_table_count(t) };
    return (struct order_key){ ORDER_BY_SCORE_AND_NAME, item, name, row_name, t };
}

void member_table_release(struct member_table *t)
{
    order_tree_release(&t->by_name);
    order_tree_release(&t->by_score);
    buffer_release(&t->rows);
    buffer_release(&t->names);
}

double *member_table_find(const struct member_table *t, struct bytes name)
{
    const struct order_key key = name_key(t, name);
    const struct order_item *item = order_tree_find(&t->by_name, &key);
    return item ? &row_at(t, item->id)->score : NULL;
}

enum err member_table_add(struct member_table *t, struct bytes name, double score)
{
    REQUIRE(t->by_score.count == 0);
    const struct order_key key = name_key(t, name);
    const struct row row = { score, t->names.len, name.len };
    buffer_bytes(&t->rows, bytes_of(&row, sizeof row));
    buffer_bytes(&t->names, name);
    return t->rows.failed || t->names.failed ? ERR_NOMEM : order_tree_insert(&t->by_name, &key);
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
