/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/shared_steps.h"

#include "cli/ledger/database.h"

#include <stdlib.h>
#include <xxhash.h>

#define ID_LIFETIME_MS INT64_C(86400000)

struct item {
    XXH128_hash_t step;
    uint64_t type;
    int64_t at_ms;
};

static struct item item_of(const struct shared_step *step)
{
    const char *const texts[] = { step->db, step->first_budget, step->id };
    XXH128_hash_t hashes[sizeof texts / sizeof *texts];
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) hashes[i] = XXH3_128bits(texts[i], strlen(texts[i]));
    struct item item = { XXH3_128bits(hashes, sizeof hashes), .type = XXH3_64bits(step->type, strlen(step->type)) };
    if (!database_time_read(step->at, &item.at_ms)) item.at_ms = 0; /* only an edit by hand stores such a time */
    return item;
}

static int compare_items(const void *a, const void *b)
{
    return XXH128_cmp(&((const struct item *)a)->step, &((const struct item *)b)->step);
}

size_t shared_steps_count(const struct shared_steps *s)
{
    return s->items.len / sizeof(struct item);
}

bool shared_steps_add(struct shared_steps *s, const struct shared_step *step)
{
    REQUIRE(shared_steps_count(s) < SHARED_STEPS_MAX);
    const struct item item = item_of(step);
    buffer_bytes(&s->items, bytes_of(&item, sizeof item));
    s->is_sorted = false;
    return !s->items.failed;
}

bool shared_steps_contain(struct shared_steps *s, const struct shared_step *step)
{
    struct item *items = (void *)s->items.ptr;
    const size_t count = shared_steps_count(s);
    if (count == 0) return false;
    if (!s->is_sorted) qsort(items, count, sizeof *items, compare_items);
    s->is_sorted = true;
    const struct item wanted = item_of(step), *item = bsearch(&wanted, items, count, sizeof *items, compare_items);
    if (!item) return false;
    while (item > items && compare_items(item - 1, &wanted) == 0) item--;
    for (; item < items + count && compare_items(item, &wanted) == 0; item++) {
        if (item->type == wanted.type && llabs(item->at_ms - wanted.at_ms) < ID_LIFETIME_MS) return true;
    }
    return false;
}

void shared_steps_release(struct shared_steps *s)
{
    buffer_release(&s->items);
    *s = (struct shared_steps){ 0 };
}
