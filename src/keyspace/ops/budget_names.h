/* SPDX-License-Identifier: Apache-2.0 */
/* budget_names: reads the index of budgets and their open requests across the stripes. Any thread may call it.
 *
 * The index goes by the names of keys. It also has an ordinary collection with such a name, and a key that was deleted
 * or has expired until garbage collection drops it. So the caller reads each key. */
#ifndef QUIPU_KEYSPACE_OPS_BUDGET_NAMES_H
#define QUIPU_KEYSPACE_OPS_BUDGET_NAMES_H

#include "keyspace/budget_range.h"
#include "keyspace/keyspace.h"

/* Starts as zeroes. */
struct name_list {
    const struct bytes *names; /* in ascending order */
    uint32_t count;
    bool has_more;             /* the range has greater names; count is not 0 then */
    struct buffer text, views; /* private */
};

/* Replaces the list with the first names of the range, at most count_max, which is not 0. It may return fewer although
 * more follow, but skips no key that is stored throughout. It searches each stripe once, and copies about twice
 * count_max names. The range must not refer to the list. ERR_NOMEM. */
MUST_USE enum err keyspace_budget_names(struct keyspace *k, const struct budget_range *range, uint32_t count_max,
                                        struct name_list *list);
void name_list_release(struct name_list *list);

#endif
