/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/ops/budget_names.h"

#include "keyspace/store/budget_index.h"

#include <stdlib.h>

#define SPARE_NAMES 4u /* of each stripe, beyond its average share */

/* A stripe that has more than its quota limits the list to the last name that it gave. */
struct limit {
    size_t len; /* 0: none yet */
    uint8_t name[NAME_BYTES_MAX];
};

static bool is_beyond(const struct limit *limit, struct bytes name)
{
    return limit->len > 0 && bytes_compare(name, bytes_of(limit->name, limit->len)) > 0;
}

static void copy_names(const struct stripe *s, const struct budget_range *range, uint32_t quota, struct limit *limit,
                       struct buffer *text)
{
    struct budget_index_scan scan = budget_index_seek(s, range);
    for (struct bytes last = { 0 }, name; (name = budget_index_next(&scan)).len > 0; last = name) {
        if (quota-- == 0) {
            REQUIRE(last.len > 0);
            limit->len = last.len;
            memcpy(limit->name, last.ptr, last.len);
        }
        if (is_beyond(limit, name)) return;
        buffer_string(text, name);
    }
}

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

enum err keyspace_budget_names(struct keyspace *k, const struct budget_range *range, uint32_t count_max,
                               struct name_list *list)
{
    REQUIRE(count_max > 0);
    const uint32_t quota = (uint32_t)lesser(count_max, count_max / k->count * 3 / 2 + SPARE_NAMES);
    struct limit limit;
    limit.len = 0;
    *list = (struct name_list){ .text = list->text, .views = list->views };
    buffer_clear(&list->text);
    buffer_clear(&list->views);
    for (struct stripe *s = k->stripes; s < k->stripes + k->count; s++) {
        spinlock_take(&s->lock);
        copy_names(s, range, quota, &limit, &list->text);
        spinlock_give(&s->lock);
    }
    if (list->text.failed) return ERR_NOMEM;
    for (struct reader r = reader_of(buffer_view(&list->text)); reader_left(&r) > 0;) {
        const struct bytes name = reader_string(&r, NAME_BYTES_MAX);
        if (!is_beyond(&limit, name)) buffer_bytes(&list->views, bytes_of(&name, sizeof name));
    }
    if (list->views.failed) return ERR_NOMEM;
    const size_t count = list->views.len / sizeof *list->names;
    if (count > 1) qsort(list->views.ptr, count, sizeof *list->names, compare_names);
    list->names = (const void *)list->views.ptr;
    list->count = (uint32_t)lesser(count, count_max);
    list->has_more = limit.len > 0 || count > count_max;
    return ERR_OK;
}

void name_list_release(struct name_list *list)
{
    buffer_release(&list->text);
    buffer_release(&list->views);
    *list = (struct name_list){ 0 };
}
