/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/frame_cache.h"

#include "node/context.h"

#define AS_IS_BYTES_MIN 2048u /* average size of commit frames, at which headers take 4% */

struct frame_cache {
    struct cached_frame frames[FRAME_CACHE_FRAMES_MAX]; /* a ring, oldest first */
    uint32_t first, count;
    size_t bytes; /* excluding the compressed copies, which are smaller */
};

static struct cached_frame *frame_at(struct frame_cache *f, uint32_t index)
{
    return &f->frames[(f->first + index) % FRAME_CACHE_FRAMES_MAX];
}

static void drop_oldest(struct frame_cache *f)
{
    struct cached_frame *oldest = frame_at(f, 0);
    f->bytes -= oldest->frame->len;
    shared_drop(oldest->frame);
    shared_drop(oldest->compressed);
    f->first = (f->first + 1) % FRAME_CACHE_FRAMES_MAX;
    f->count--;
}

void frame_cache_clear(struct frame_cache *f)
{
    frame_cache_trim(f, UINT64_MAX);
}

struct cached_frame *frame_cache_add(struct frame_cache *f, struct shared *frame, uint64_t from, uint64_t to,
                                     bool is_merged)
{
    while (f->count == FRAME_CACHE_FRAMES_MAX || (f->count > 0 && f->bytes + frame->len > FRAME_CACHE_BYTES_MAX))
        drop_oldest(f);
    struct cached_frame *added = frame_at(f, f->count++);
    *added = (struct cached_frame){ .frame = frame, .from = from, .to = to, .is_merged = is_merged };
    f->bytes += frame->len;
    return added;
}

struct cached_frame *frame_cache_find(struct frame_cache *f, uint64_t from)
{
    for (uint32_t i = f->count; i-- > 0;) {
        if (frame_at(f, i)->from == from) return frame_at(f, i);
    }
    return NULL;
}

void frame_cache_trim(struct frame_cache *f, uint64_t sent)
{
    while (f->count > 0 && frame_at(f, 0)->to <= sent) drop_oldest(f);
}

bool frame_cache_has_small_frames(const struct frame_cache *f)
{
    return f->bytes < f->count * AS_IS_BYTES_MIN;
}

static void frame_cache_release(struct node *n)
{
    frame_cache_clear(n->frame_cache);
}

static const char *check_frame_cache(const struct node *n)
{
    const struct frame_cache *f = n->frame_cache;
    const uint64_t published = replicas_version(n->replicas, n->own)->known;
    if (f->count > FRAME_CACHE_FRAMES_MAX || (f->count > 1 && f->bytes > FRAME_CACHE_BYTES_MAX))
        return "frame_cache.h (2): the frame cache is bounded";
    size_t bytes = 0;
    for (uint32_t i = 0; i < f->count; i++) {
        const struct cached_frame *cached = &f->frames[(f->first + i) % FRAME_CACHE_FRAMES_MAX];
        if (cached->to > published) return "node.h (3): cached frames hold only published entries";
        bytes += cached->frame->len;
    }
    return bytes == f->bytes ? NULL : "the frame cache has the right size";
}

const struct node_part frame_cache_part = { .size = sizeof(struct frame_cache),
                                            .release = frame_cache_release,
                                            .check = check_frame_cache };
