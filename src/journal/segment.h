/* SPDX-License-Identifier: Apache-2.0 */
/* segment: the byte format of journal and snapshot files, without any I/O. Private to src/journal/.
 *
 *     file:  header 72 bytes | block | block | ... | zeros up to the preallocated size
 *     block: header 40 bytes | record
 *
 * A block header has its own checksum, which also covers its position and its record's checksum. A header can thus be
 * verified alone, and searching a segment for one hashes a few 64-byte candidates and no records. The random journal ID
 * is in every checksum, so a key cannot be crafted to look like a block. docs/internals/FORMATS.md has the details and
 * an example. */
#ifndef QUIPU_JOURNAL_SEGMENT_H
#define QUIPU_JOURNAL_SEGMENT_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

#define SEGMENT_HEADER_BYTES 72u
#define SEGMENT_ID_AT 16u                   /* in the file header */
#define SEGMENT_BLOCK_BYTES 40u             /* size of a block header */
#define SEGMENT_NUMBER_MAX (UINT64_MAX / 2) /* of segments and blocks: adding one never wraps */
/* The highest number accepted from disk, which leaves room to keep counting. */
#define SEGMENT_FOUND_MAX (SEGMENT_NUMBER_MAX / 2)

#define SEGMENT_MAGIC UINT64_C(0x4c4e4a5550495551)          /* "QUIPUJNL" */
#define SEGMENT_SNAPSHOT_MAGIC UINT64_C(0x504e535550495551) /* "QUIPUSNP" */

/* The caller's kinds are 1 to 127. A snapshot ends with this one, an empty record. */
#define SEGMENT_KIND_MAX 127u
#define SEGMENT_KIND_FOOTER 128u

/* Identifies a file. Together with an offset, it gives a block's position. */
struct file_id {
    uint64_t magic;
    struct id128 id;
    uint64_t number;
};

struct segment_header {
    struct file_id file_id;
    uint64_t first_block;
    uint64_t replaces; /* the segments from this number up to its own are obsolete; 0: none */
    uint64_t synced;   /* the last synced block when the file was named */
};

void segment_put_header(uint8_t *into, const struct segment_header *header);
/* ERR_CORRUPT, also for the header of another kind of file; ERR_NEWER for a valid one of a later version. */
MUST_USE enum err segment_get_header(struct bytes file, uint64_t magic, struct segment_header *ret_header);

/* A decoded block header. */
struct segment_block {
    uint64_t number;
    uint64_t synced; /* the last block known to be synced when this one was written */
    uint64_t record_sum;
    uint32_t record_bytes;
    uint8_t kind;
};

/* Appends a block whose position is not yet set. ERR_NOMEM leaves out unchanged. */
MUST_USE enum err segment_append(struct buffer *out, uint8_t kind, struct bytes record);
/* Numbers and checksums the consecutive blocks in `blocks` for writing at `offset`. May be repeated for another
 * position. Returns the next block number. */
uint64_t segment_seal(uint8_t *blocks, size_t len, const struct file_id *file_id, uint64_t offset,
                      uint64_t number_first, uint64_t synced);

/* here: the file's bytes from `offset`. False if no valid header is there. The record is not checked. */
bool segment_get_block(struct bytes here, const struct file_id *file_id, uint64_t offset,
                       struct segment_block *ret_block);
/* Returns the record that follows a decoded header. False if it is truncated or corrupt. */
bool segment_get_record(struct bytes here, const struct segment_block *block, struct bytes *ret_record);
/* Finds the first header with at least this block number in `here`, the file's bytes from `offset`. The checksum covers
 * the position, so a match was written there, whatever surrounds it. */
bool segment_find_header(struct bytes here, uint64_t offset, const struct file_id *file_id, uint64_t number_min,
                         size_t *ret_skip, struct segment_block *ret_block);
/* The highest block number that any header in file[from..] declares synced, or 0. */
uint64_t segment_synced(struct bytes file, size_t from, const struct file_id *file_id);

#endif
