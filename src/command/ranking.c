/* SPDX-License-Identifier: Apache-2.0 */
#include "command/ranking.h"

#include "base/alloc.h"

static bool precedes(const struct ranked *a, const struct ranked *b)
{
    if (a->score != b->score) return a->score > b->score;
    return bytes_compare(a->name, b->name) < 0;
}

/* Both put the row where it belongs in the heap, which has a gap at its end or at its root. */
static void sift_up(struct ranked **rows, uint32_t gap, struct ranked *row)
{
    for (; gap > 0 && precedes(rows[(gap - 1) / 2], row); gap = (gap - 1) / 2) rows[gap] = rows[(gap - 1) / 2];
    rows[gap] = row;
}

static void sift_down(struct ranked **rows, uint32_t count, struct ranked *row)
{
    uint32_t gap = 0;
    for (uint32_t child = 1; child < count; gap = child, child = 2 * gap + 1) {
        if (child + 1 < count && precedes(rows[child], rows[child + 1])) child++;
        if (!precedes(row, rows[child])) break;
        rows[gap] = rows[child];
    }
    rows[gap] = row;
}

void ranking_offer(struct ranking *r, const struct ranked *row)
{
    REQUIRE(r->limit > 0 && r->limit <= RANKING_ROWS_MAX && row->name.len > 0);
    r->offered++;
    if (r->count == r->limit && !precedes(row, r->rows[0])) return;
    if (!r->rows) r->rows = mem_alloc_zero(r->limit, sizeof(struct ranked *));
    struct ranked *copy = r->rows ? mem_alloc(sizeof *copy + row->name.len) : NULL;
    if (!copy) {
        r->failed = true;
        return;
    }
    *copy = *row;
    copy->name.ptr = memcpy(copy + 1, row->name.ptr, row->name.len);
    if (r->count < r->limit) {
        sift_up(r->rows, r->count++, copy);
    } else {
        mem_free(r->rows[0]);
        sift_down(r->rows, r->count, copy);
    }
}

enum err ranking_sort(struct ranking *r)
{
    for (uint32_t left = r->count; left > 1; left--) {
        struct ranked *worst = r->rows[0];
        sift_down(r->rows, left - 1, r->rows[left - 1]);
        r->rows[left - 1] = worst;
    }
    return r->failed ? ERR_NOMEM : ERR_OK;
}

void ranking_release(struct ranking *r)
{
    for (uint32_t i = 0; i < r->count; i++) mem_free(r->rows[i]);
    mem_free(r->rows);
    *r = (struct ranking){ .limit = r->limit };
}
