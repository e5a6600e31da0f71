/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/fresh.h"

static struct fresh_frame *fresh_at(struct fresh *f, uint32_t index)
{
    return &f->frames[(f->first + index) % FRESH_FRAMES_MAX];
}

static void drop_oldest(struct fresh *f)
{
    struct fresh_frame *oldest = fresh_at(f, 0);
    f->bytes -= oldest->frame->len;
    shared_drop(oldest->frame);
    shared_drop(oldest->compressed);
    f->first = (f->first + 1) % FRESH_FRAMES_MAX;
    f->count--;
}

void fresh_clear(struct fresh *f)
{
    fresh_trim(f, UINT64_MAX);
}

struct fresh_frame *fresh_add(struct fresh *f, struct shared *frame, uint64_t from, uint64_t to, bool is_merged)
{
    while (f->count == FRESH_FRAMES_MAX || (f->count > 0 && f->bytes + frame->len > FRESH_BYTES_MAX)) drop_oldest(f);
    struct fresh_frame *added = fresh_at(f, f->count++);
    *added = (struct fresh_frame){ .frame = frame, .from = from, .to = to, .is_merged = is_merged };
    f->bytes += frame->len;
    return added;
}

struct fresh_frame *fresh_find(struct fresh *f, uint64_t from)
{
    for (uint32_t i = f->count; i-- > 0;) {
        if (fresh_at(f, i)->from == from) return fresh_at(f, i);
    }
    return NULL;
}

void fresh_trim(struct fresh *f, uint64_t sent)
{
    while (f->count > 0 && fresh_at(f, 0)->to <= sent) drop_oldest(f);
}
