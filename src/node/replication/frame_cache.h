/* SPDX-License-Identifier: Apache-2.0 */
/* frame_cache: encoded frames of own entries, so that an entry is encoded once for all peers. It holds the blocks of
 * commits, exactly as journaled, and merged frames with the newest entries of several commits. Private to src/node.
 *  (1) Sending a cached frame later is equivalent to a slow link, but only for a peer that was due to get it when it
 *      was made. So the cache is cleared whenever a peer's message sets a cursor.
 *  (2) It is bounded: the oldest frames are dropped, and a peer that needs them gets a new merged frame. */
#ifndef QUIPU_NODE_REPLICATION_FRAME_CACHE_H
#define QUIPU_NODE_REPLICATION_FRAME_CACHE_H

#include "cluster/link.h"

#include <stdbool.h>
#include <stdint.h>

#define FRAME_CACHE_FRAMES_MAX 128u /* a power of two */
#define FRAME_CACHE_BYTES_MAX (1u << 20)

struct cached_frame {
    struct shared *frame;      /* FRAME_BLOCK */
    struct shared *compressed; /* a merged frame as sent, which may be no shorter; NULL until then */
    uint64_t from, to;
    bool is_merged;
};

struct frame_cache;

void frame_cache_clear(struct frame_cache *f);
/* Takes over one reference to the frame. The result is valid until the next call other than frame_cache_find. */
struct cached_frame *frame_cache_add(struct frame_cache *f, struct shared *frame, uint64_t from, uint64_t to,
                                     bool is_merged);
/* The newest frame that starts at `from`, or NULL. */
struct cached_frame *frame_cache_find(struct frame_cache *f, uint64_t from);
/* Drops the frames up to `sent`, which every peer has been sent. */
void frame_cache_trim(struct frame_cache *f, uint64_t sent);
/* Whether merging them would save a good part of their size. */
bool frame_cache_has_small_frames(const struct frame_cache *f);

#endif
