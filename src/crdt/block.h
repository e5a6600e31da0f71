/* SPDX-License-Identifier: Apache-2.0 */
/* block: a run of one replica's entries, in the encoding that both the journal and the peer protocol use.
 *
 *   kind u8 | replica id 16 | incarnation id u64 | previous incarnation id u64 | finalized u64 | voted u64 |
 *   from u64 | to u64 | count u32 | entries
 *
 * BLOCK_DELTA holds every live entry with from < seq <= to, in seq order. It advances a version vector entry from
 * `from` to `to`, if the receiver has the same history (crdt/incarnations.h). One incarnation wrote all of (from, to],
 * and the previous incarnation ID names the writer of seq `from` (0: unknown, or from is 0). BLOCK_SNAPSHOT holds
 * entries in any order and advances nothing; its four history fields are 0.
 *
 *   entry: seq difference, signed varint (from the previous entry, or `from`) | name length varint, name |
 *          flags u8 | net, signed varint | generation u64 by flag | extras by flag | before-images by flag
 *
 * Before-images are the superseded versions that were current when a provisional incarnation (one that starts at or
 * above `finalized`) began. An entry that has them keeps all nets within NET_MAX / 2, so their differences are valid
 * nets.
 *
 * FORMATS.md has the extras and a worked example. Unknown flags count as corruption, so a new flag needs a link feature
 * bit and a new journal version. */
#ifndef QUIPU_CRDT_BLOCK_H
#define QUIPU_CRDT_BLOCK_H

#include "base/bytes.h"
#include "base/err.h"
#include "crdt/entry.h"
#include "crdt/name.h"

#include <stdint.h>

#define BLOCK_HEADER_BYTES (1 + 16 + 6 * 8 + 4)
#define BEFORE_IMAGES_MAX 32u /* one for each provisional incarnation */

enum block_kind { BLOCK_DELTA = 1, BLOCK_SNAPSHOT = 2 };

struct block_header {
    enum block_kind kind;
    struct id128 replica;
    /* finalized, voted: from the writer's history */
    uint64_t incarnation_id, prev_incarnation_id, finalized, voted, from, to;
    uint32_t count;
};

/* Whether the delta agrees with the history at `seq`, which is in [from, to] and which the history covers. */
bool block_matches_history(const struct block_header *header, const struct incarnation_history *history, uint64_t seq);

/* Writing: begin, put any number of entries, end. The buffer records any error. */
struct block_writer {
    struct buffer *out;
    size_t at;                  /* offset of the header */
    struct block_header header; /* its `to` and count are not used */
    uint64_t seq_last, seq_max;
    uint32_t count;
};

void block_begin(struct block_writer *w, struct buffer *out, const struct block_header *header);
/* Upper bounds for the encoded size of an entry, and of each before-image. With that much reserved, block_put cannot
 * fail. */
size_t block_put_bytes(struct bytes name, const struct entry *entry);
size_t block_version_bytes(const struct entry *version);
/* `replicas` supplies the IDs for the extras. Without memory, the buffer ends after the previous entry and is marked
 * failed. There are up to BEFORE_IMAGES_MAX before-images, newest first. */
void block_put_with_images(struct block_writer *w, const struct replicas *replicas, struct bytes name,
                           const struct entry *entry, const struct entry *images, uint32_t count);
/* The same for a plain entry (entry.h) without before-images. Its seq is less than 2^63 from the previous one. */
void block_put_plain(struct block_writer *w, struct bytes name, const struct entry *entry);
/* Adds the entries of a valid delta that continues this one in the same incarnation, without decoding them, and takes
 * its votes. seq_last is that of its last entry. */
void block_put_delta(struct block_writer *w, const struct block_header *header, struct bytes block, uint64_t seq_last);
/* Writes the count and `to` into the header. */
void block_end(struct block_writer *w, uint64_t to);

/* Reading. The header and all bounds are checked before anything is returned. Bytes that block_put could not have
 * written in this kind of block give ERR_CORRUPT, such as a seq that is out of order or outside (from, to]. */
struct block_reader {
    struct block_header header;
    struct reader rest;
    uint64_t seq_last;
    uint32_t left;
    struct reader images; /* of the last returned entry, still encoded */
    uint32_t image_count;
};

MUST_USE enum err block_open(struct block_reader *r, struct bytes block);
/* ERR_STALE at the end of a valid block. Adds the IDs in the extras to `replicas`. The caller owns ret_entry->extras;
 * the name points into the block. The call may be retried after ERR_NOMEM and ERR_TOO_LONG (too many replica IDs), but
 * ERR_CORRUPT is permanent. */
MUST_USE enum err block_next(struct block_reader *r, struct replicas *replicas, struct bytes *ret_name,
                             struct entry *ret_entry);
/* The before-images of the entry that block_next last returned, newest first. The caller owns their extras. After
 * ERR_NOMEM or ERR_TOO_LONG it returns none, and may be retried. */
MUST_USE enum err block_before_images(const struct block_reader *r, struct replicas *replicas,
                                      struct entry ret_images[BEFORE_IMAGES_MAX], uint32_t *ret_count);
/* Skips any valid plain entries without before-images that come next. */
void block_skip_plain(struct block_reader *r);
/* Validates the whole block, without allocating or adding replica IDs. */
MUST_USE enum err block_check(struct bytes block);

/* `versions` are newest first, and superseded by version `seq`. Moves those that a reassignment may need to the front,
 * and returns their number: each one that was current when a provisional incarnation began. */
uint32_t before_images_select(struct entry *versions, uint32_t count, uint64_t seq,
                              const struct incarnation_history *history);
/* Whether all nets of these versions are within half of NET_MAX, so that a reassignment can subtract them. Otherwise
 * the entry must go without before-images, and a reassignment moves it whole. */
bool before_images_are_in_range(const struct entry *entry, const struct entry *images, uint32_t count);

#endif
