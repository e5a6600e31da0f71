/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/fresh.h"

#include "node/context.h"

#define AS_IS_BYTES_MIN 2048u /* of commits' frames on average: their heads are 4 % then */

struct fresh {
    struct fresh_frame frames[FRESH_FRAMES_MAX]; /* a ring, oldest first */
    uint32_t first, count;
    size_t bytes; /* without the compressed ones, which are less */
};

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

bool fresh_frames_are_small(const struct fresh *f)
{
    return f->bytes < f->count * AS_IS_BYTES_MIN;
}

static void fresh_release(struct node *n)
{
    fresh_clear(n->fresh);
}

static const char *check_frame_cache(const struct node *n)
{
    const struct fresh *f = n->fresh;
    const uint64_t durable = replicas_version(n->replicas, n->own)->durable;
    if (f->count > FRESH_FRAMES_MAX || (f->count > 1 && f->bytes > FRESH_BYTES_MAX))
        return "fresh.h (2): the frame cache is bounded";
    size_t bytes = 0;
    for (uint32_t i = 0; i < f->count; i++) {
        const struct fresh_frame *cached = &f->frames[(f->first + i) % FRESH_FRAMES_MAX];
        if (cached->to > durable) return "node.h (3): cached frames hold only synced entries";
        bytes += cached->frame->len;
    }
    return bytes == f->bytes ? NULL : "the frame cache has the right size";
}

const struct node_part fresh_part = { .size = sizeof(struct fresh),
                                      .release = fresh_release,
                                      .check = check_frame_cache };
