/* SPDX-License-Identifier: Apache-2.0 */
/* fresh: frames of own entries that are ready to go, so that an entry is encoded once however many peers get it. There
 * are the blocks of commits, the very bytes that are in the journal, and merged ones: what was made for one peer of the
 * newest entries of several commits. Private to src/node.
 *  (1) To send one later is what a slow link would have done with it. So it may go only to a peer that was due to get
 *      it when it was made: all are dropped whenever a cursor is set by what a peer says.
 *  (2) Bounded: the oldest are dropped, and who comes for them gets a merged one that is made anew. */
#ifndef QUIPU_NODE_FRESH_H
#define QUIPU_NODE_FRESH_H

#include "cluster/link.h"

#include <stdbool.h>
#include <stdint.h>

#define FRESH_FRAMES_MAX 128u /* a power of two */
#define FRESH_BYTES_MAX (1u << 20)

struct fresh_frame {
    struct shared *frame;      /* FRAME_BLOCK */
    struct shared *compressed; /* what is sent of a merged frame, which may be no shorter; NULL until then */
    uint64_t from, to;
    bool is_merged;
};

struct fresh;

void fresh_clear(struct fresh *f);
/* Takes over one hold on the frame. What is returned is good until the next call that is not fresh_find. */
struct fresh_frame *fresh_add(struct fresh *f, struct shared *frame, uint64_t from, uint64_t to, bool is_merged);
/* The newest that begins there, or NULL. */
struct fresh_frame *fresh_find(struct fresh *f, uint64_t from);
/* Every peer was sent all up to this seq. */
void fresh_trim(struct fresh *f, uint64_t sent);
/* Whether merging them would save a good part of their size. */
bool fresh_frames_are_small(const struct fresh *f);

#endif
