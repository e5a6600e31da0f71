/* SPDX-License-Identifier: Apache-2.0 */
/* arena: a stripe's long names and serialized counters, packed without headers or alignment. malloc would add about
 * half to strings this short. Used under the stripe's lock.
 *
 * Each group of consecutive cells appends to its own list of pages. Freed bytes are only counted. Once they exceed an
 * eighth of the live bytes, the group is compacted: its cells' strings are copied to new pages.
 *  (1) A string moves only in arena_compact.
 *  (2) Short strings share pages of one size, so compaction does not fragment the heap. */
#ifndef QUIPU_KEYSPACE_STORE_ARENA_H
#define QUIPU_KEYSPACE_STORE_ARENA_H

#include "base/err.h"

#include <stddef.h>
#include <stdint.h>

#define ARENA_PAGE_BYTES 2048u
#define ARENA_GROUP_CELLS 1024u

/* The page's number, from 1, times ARENA_PAGE_BYTES, plus the offset. */
typedef uint32_t arena_ref;

struct arena_page {
    uint8_t *bytes;
    uint32_t next; /* in its group, or among the unused numbers */
};

/* Zero-initialized is empty. */
struct arena {
    struct arena_page *pages;
    struct arena_group *groups;
    uint32_t pages_cap, groups_cap;
    uint32_t unused;     /* list of page numbers */
    uint32_t fragmented; /* list of groups to compact, by index + 1 */
};

void arena_release(struct arena *a);
/* Room for a string of that cell; len is above 0. ERR_NOMEM. */
MUST_USE enum err arena_alloc(struct arena *a, uint32_t cell, size_t len, arena_ref *ret_ref);
/* The cell no longer uses that many bytes: a whole string, or the end of one. */
void arena_free(struct arena *a, uint32_t cell, size_t len);

/* Copies each string of these cells to a new arena_alloc, and calls arena_free for the old one. */
typedef enum err arena_mover(void *context, uint32_t cell_first, uint32_t cell_last);
/* Compacts one fragmented group, if there is one. If `move` fails, all strings stay valid. */
MUST_USE enum err arena_compact(struct arena *a, arena_mover *move, void *context);

static inline uint8_t *arena_at(const struct arena *a, arena_ref ref)
{
    return a->pages[ref / ARENA_PAGE_BYTES].bytes + ref % ARENA_PAGE_BYTES;
}

#endif
