/* SPDX-License-Identifier: Apache-2.0 */
#include "command/prefix_counts.h"

#include "base/alloc.h"

#include <stdlib.h>

static int compare(const struct prefix_count *p, struct bytes text)
{
    return p->len != text.len ? (p->len < text.len ? -1 : 1) : memcmp(p->text, text.ptr, text.len);
}

/* The index of the first prefix that is not below the text. */
static uint32_t find(const struct prefix_counts *c, struct bytes text)
{
    uint32_t low = 0;
    for (uint32_t high = c->count; low < high;) {
        const uint32_t middle = low + (high - low) / 2;
        if (compare(c->prefixes[middle], text) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void evict_rare(struct prefix_counts *c)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        if (--c->prefixes[i]->weight > 0)
            c->prefixes[kept++] = c->prefixes[i];
        else
            mem_free(c->prefixes[i]);
    }
    c->count = kept;
    c->has_evicted = true;
}

static enum err insert(struct prefix_counts *c, uint32_t at, struct bytes text)
{
    struct prefix_count *p = mem_alloc(sizeof *p + text.len);
    if (!p) return ERR_NOMEM;
    *p = (struct prefix_count){ .keys = 1, .weight = 1, .is_exact = !c->has_evicted, .len = text.len };
    memcpy(p->text, text.ptr, text.len);
    for (uint32_t i = c->count++; i > at; i--) c->prefixes[i] = c->prefixes[i - 1];
    c->prefixes[at] = p;
    return ERR_OK;
}

enum err prefix_counts_add(struct prefix_counts *c, struct bytes name)
{
    const size_t start = c->parent.len;
    if (name.len <= start || !bytes_equal(bytes_of(name.ptr, start), c->parent)) return ERR_OK;
    const uint8_t *colon = memchr(name.ptr + start, ':', name.len - start);
    if (!colon) return ERR_OK;
    const struct bytes text = bytes_of(name.ptr, (size_t)(colon - name.ptr) + 1);
    const uint32_t at = find(c, text);
    if (at < c->count && compare(c->prefixes[at], text) == 0) {
        c->prefixes[at]->keys++;
        c->prefixes[at]->weight++;
        return ERR_OK;
    }
    if (c->count < PREFIXES_TRACKED_MAX) return insert(c, at, text);
    evict_rare(c);
    return ERR_OK;
}

static int by_keys(const void *left, const void *right)
{
    const struct prefix_count *a = *(struct prefix_count *const *)left, *b = *(struct prefix_count *const *)right;
    return a->keys != b->keys ? (a->keys > b->keys ? -1 : 1) : compare(a, bytes_of(b->text, b->len));
}

void prefix_counts_sort(struct prefix_counts *c)
{
    qsort((void *)c->prefixes, c->count, sizeof(struct prefix_count *), by_keys);
}

void prefix_counts_release(struct prefix_counts *c)
{
    for (uint32_t i = 0; i < c->count; i++) mem_free(c->prefixes[i]);
    c->count = 0;
}
